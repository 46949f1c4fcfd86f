// Lists who reaches the data of tenants without being a stored login of one.
import { declaredSource, type ListedSource, listSources } from "../../../access/tenants/listSources.ts"
import { byLibrary, grantOf } from "../../../access/tenants/sourceGrants.ts"
import { operator } from "../../../config/grants.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"

export const listAccess = (
  { authentication, builtIn, currentSettings, features }: Parts<
    "authentication" | "builtIn" | "currentSettings" | "features"
  >
): ReadonlyArray<ListedSource> => {
  const sources = [...listSources(currentSettings, builtIn.clientCas, features)]
  if (authentication.chain.has(byLibrary)) {
    sources.push(declaredSource("the library's authenticate", grantOf(currentSettings, { by: byLibrary })))
  }
  for (const [kind, all] of [["account", builtIn.accounts.all()], ["key", builtIn.keys.all()]] as const) {
    for (const { name, role, tenant } of all) {
      if (tenant === undefined) sources.push({ who: `${kind} ${name}`, reaches: [operator], why: `your own ${role}` })
    }
  }
  return sources
}
