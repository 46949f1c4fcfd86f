// Adds the pages of tenants and of their usage, and tells the core's widgets which tenants exist.
import { tenantSearch } from "../../../dashboard/slots.ts"
import { ask, isOpen, withQuery } from "../../../dashboard/state/api.ts"
import { isInUse, optionalFeatures } from "../../../dashboard/state/inUse.ts"
import { addPart } from "../../../dashboard/state/parts.ts"
import { go } from "../../../dashboard/state/route.ts"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import type { TenantsPage } from "../api.ts"

declare module "../../../dashboard/state/parts.ts" {
  interface PartNames {
    readonly tenants: true
  }
}

const t = { tenants: "Tenants", usage: "Usage", manage: "Add and manage tenants" } as const

addPart("tenants", onDemand(async () => (await import("./Tenants.tsx")).Tenants), {
  title: t.tenants,
  place: ["setUp", 0],
  icon: "M3 20h18M5 20V5h8v15M13 10h6v10M8 9h2M8 13h2",
  manual: "docs/reference/tenants.md",
  isListed: () => isInUse("tenants")
})

// A tenant's own usage. The operator finds it on the page of tenants.
addPart("usage", onDemand(async () => (await import("./Usage.tsx")).OwnUsage), {
  title: t.usage,
  place: ["traffic", 9],
  icon: "M5 20v-7M12 20V4M19 20V9",
  manual: "docs/reference/tenants.md#usage",
  reads: "usage",
  isListed: () => !isOpen("tenants")
})

optionalFeatures.add({
  name: "tenants",
  signs: [{ path: "tenants?limit=0", isIn: ({ total }: TenantsPage) => total > 0 }],
  settings: /^(?:tenants|tenant_quotas|usage)\.|[._]tenants?(?:_\w+)?$/,
  alertKinds: /^tenants?_/,
  link: { words: /tenant/i, text: t.manage, open: () => go("tenants") }
}, 10)

tenantSearch.add(async (search) => {
  const { tenants } = await ask<TenantsPage>(withQuery("tenants", { search, limit: 20 }))
  return tenants.map(({ name }) => name)
})
