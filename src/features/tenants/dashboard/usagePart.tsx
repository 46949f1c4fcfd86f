// A tenant's own usage. The operator finds it on the page of tenants.
import { isOpen } from "../../../dashboard/state/api.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { texts } from "../../../dashboard/texts.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"

addPart("usage", onDemand(async () => (await import("./Usage.tsx")).OwnUsage), {
  title: texts.parts.usage,
  place: ["traffic", 9],
  icon: "M5 20v-7M12 20V4M19 20V9",
  manual: "docs/reference/tenants.md#usage",
  reads: "usage",
  isListed: () => !isOpen("tenants")
})
