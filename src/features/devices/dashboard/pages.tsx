// Turns the page of clients into the page of devices.
import { clientRecords, clientsAdditions } from "../../../dashboard/slots.ts"
import { changePart } from "../../../dashboard/state/parts.ts"

changePart("clients", {
  title: "Devices",
  manual: "docs/guides/devices.md",
  reads: "devices",
  filters: ["status", "tag", "sort", "order", "one_time"]
})
clientsAdditions.add(async () => (await import("./clientsAddition.tsx")).clientsAddition)
clientRecords.add(async () => (await import("./DeviceSummary.tsx")).useDeviceRecord)
