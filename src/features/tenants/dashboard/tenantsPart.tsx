// The operator's page of tenants. The navigation lists it only while there is a tenant.
import { isInUse } from "../../../dashboard/state/inUse.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { texts } from "../../../dashboard/texts.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"

addPart("tenants", onDemand(async () => (await import("./Tenants.tsx")).Tenants), {
  title: texts.parts.tenants,
  place: ["setUp", 0],
  icon: "M3 20h18M5 20V5h8v15M13 10h6v10M8 9h2M8 13h2",
  manual: "docs/reference/tenants.md",
  isListed: () => isInUse("tenants")
})
