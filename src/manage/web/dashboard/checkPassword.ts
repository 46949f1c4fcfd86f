// Checks the name and password of a login. An unknown name has the same response as a wrong password.
import { Effect } from "effect"
import type { Account } from "../../../access/accounts/Account.ts"
import { strangersCauseIt } from "../../../metrics/generalAlerts.ts"
import { verifyAccount } from "../../server/verifyAccount.ts"
import { refuseBannedAccount, refuseTenant, tooManyFailures } from "../identifyPrincipal.ts"
import { errorResponse } from "../responses.ts"
import type { SiteRequest, SiteServices } from "../SiteRequest.ts"

export const checkPassword = async (
  { log, node, settings }: SiteServices,
  given: { readonly name: string; readonly password: string },
  { remote: { address }, request: { signal } }: SiteRequest
): Promise<Account | Response> => {
  const banned = refuseBannedAccount(node.bans, address)
  if (banned !== undefined) return banned
  // A browser that has gone leaves the queue.
  const result = await Effect.runPromise(verifyAccount(node, given, address), { signal })
  if (typeof result !== "string") return (result.tenant && refuseTenant(node.builtIn.tenants, result.tenant)) ?? result
  if (result === "paused") return tooManyFailures(settings(), "from this address or for this name")
  if (result === "busy") {
    return errorResponse(503, "Busy", "Too many passwords wait to be checked. Try again.", { "retry-after": "1" })
  }
  // An unknown name may be a password in the wrong field.
  const account = result === "wrong password" ? given.name : undefined
  log.warning("login refused", { reason: result, account, peer: address }, strangersCauseIt)
  return errorResponse(401, "Unauthorized", "The name or the password is wrong.")
}
