// Claims as people type them into a flag or a form: NAME=VALUE. A name that is repeated has a list of values.
import { getOrInsert } from "../../base/std/collections.ts"
import { InputError } from "../../base/std/InputError.ts"

type ClaimTable = { readonly [name: string]: string | ReadonlyArray<string> }

/** Returns the condition `claims` of an access rule. */
export const claimsOfPairs = (pairs: ReadonlyArray<string>): ClaimTable | InputError => {
  const claims = new Map<string, Array<string>>()
  for (const pair of pairs) {
    const at = pair.indexOf("=")
    if (at < 1) return new InputError("expected a claim as NAME=VALUE, such as realm_access.roles=operator")
    getOrInsert(claims, pair.slice(0, at).trim(), () => []).push(pair.slice(at + 1).trim())
  }
  return Object.fromEntries([...claims].map(([name, all]) => [name, all.length > 1 ? all : all[0] ?? ""]))
}

export const pairsOfClaims = (claims: unknown): ReadonlyArray<string> =>
  Object.entries(claims ?? {}).flatMap(([name, values]) => [values].flat().map((value) => `${name}=${value}`))

/** Returns the claims of a token for a test of the access rules. A path such as "/a/b" becomes nested objects. */
export const tokenOfPairs = (pairs: ReadonlyArray<string>): { readonly [name: string]: unknown } | InputError => {
  const claims = claimsOfPairs(pairs)
  if (claims instanceof InputError) return claims
  const token = Object.create(null)
  for (const [name, value] of Object.entries(claims)) {
    const path = name.startsWith("/") ? name.slice(1).split("/") : [name]
    let at = token
    for (const key of path.slice(0, -1)) at = at[key] = Object.assign(Object.create(null), at[key])
    at[path.at(-1) ?? ""] = value
  }
  return token
}
