// The operator's page of tenants. The navigation lists it only while there is a tenant.
import { isInUse } from "../state/inUse.ts"
import { addPart } from "../state/parts.ts"
import { texts } from "../texts.ts"
import { onDemand } from "../widgets/onDemand.tsx"

addPart("tenants", onDemand(async () => (await import("./Tenants.tsx")).Tenants), {
  title: texts.parts.tenants,
  place: ["setUp", 0],
  icon: "M3 20h18M5 20V5h8v15M13 10h6v10M8 9h2M8 13h2",
  manual: "docs/reference/tenants.md",
  isListed: () => isInUse("tenants")
})
