// Turns the result of a login into the client's tenant and user name. MQTT and HTTP both decide it here.
import { qualifiedUserName } from "../../config/tenantNames.ts"
import { ReasonCode, type Refusal } from "../../mqtt/ReasonCode.ts"
import type { Allow } from "../authentication/Authenticator.ts"
import type { Subject } from "../rules/Rule.ts"
import type { Tenants } from "./Tenants.ts"

/** `userName` is the checked name. */
export const identityOf = (
  { tenants }: { readonly tenants: Tenants },
  userName: string | undefined,
  { tenant: name, tenantKey }: Allow
): Pick<Subject, "tenant" | "userName"> | Refusal => {
  if (name === undefined) return { userName }
  const tenant = tenants.keyOf(name)
  if (tenant === undefined || (tenantKey ?? tenant) !== tenant) {
    return { reasonCode: ReasonCode.NotAuthorized, reason: "its tenant does not exist" }
  }
  return { tenant, userName: userName === undefined ? undefined : qualifiedUserName(name, userName) }
}
