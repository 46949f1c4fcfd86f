// Reads the tenant from the response of a back end or from a claim.
import { parseName } from "../../config/tenantNames.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { type Allow, type Deny, deny } from "../authentication/Authenticator.ts"

/** Returns the only name among the values, or says what is wrong. A whole number counts as its digits. */
export const onlyTenant = (values: ReadonlyArray<unknown>): { readonly name: string } | { readonly error: string } => {
  const [first, ...others] = new Set(values.map((one) => Number.isSafeInteger(one) ? String(one) : one ?? ""))
  if (others.length > 0) return { error: "names several tenants" }
  return typeof first === "string" && first !== "" ? { name: first } : { error: "names no tenant" }
}

/**
 * Adds the tenant to the result of a back end whose `setting` asks for one. A table may have "acme/dev1" as the name of
 * that tenant's dev1. `tenantSource` is that of the authenticator.
 */
export const withTenant = (
  allow: Allow,
  values: ReadonlyArray<unknown>,
  setting: string,
  tenantSource: string | undefined
): Allow | Deny => {
  const found = onlyTenant(values)
  if ("error" in found) return { ...deny(ReasonCode.NotAuthorized, `${setting} ${found.error}`), isNoGuess: true }
  const userName = allow.userName && parseName(allow.userName, found.name).short
  return { ...allow, userName, tenant: found.name, tenantSource }
}
