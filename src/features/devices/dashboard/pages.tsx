// Turns the page of clients into the page of devices.
import { chartActions, clientRecords, clientsAdditions, clientSections } from "../../../dashboard/slots.ts"
import { changePart } from "../../../dashboard/state/parts.ts"
import { AlertMeWhen } from "./AlertMeWhen.tsx"

changePart("clients", {
  title: "Devices",
  manual: "docs/guides/devices.md",
  reads: "devices",
  filters: ["status", "tag", "sort", "order", "one_time", "period"]
})
clientsAdditions.add(async () => (await import("./clientsAddition.tsx")).clientsAddition)
clientRecords.add(async () => (await import("./DeviceSummary.tsx")).useDeviceRecord)
clientSections.add(async () => (await import("./Traffic.tsx")).TrafficOfDevice)
chartActions.add(AlertMeWhen)
