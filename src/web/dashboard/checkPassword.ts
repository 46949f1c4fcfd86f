// Checks the name and password of an account. An unknown name has the same response, cost and limits as a wrong password.
import { Effect } from "effect"
import { type Account, decoyHash, passwordBytes } from "../../access/accounts/Account.ts"
import { chainFor, credentialsKey } from "../../access/authentication/Authentication.ts"
import type { Credentials } from "../../access/authentication/Authenticator.ts"
import { refuseBannedAccount, tooManyFailures } from "../identifyPrincipal.ts"
import { errorResponse } from "../responses.ts"
import type { SiteServices } from "../SiteRequest.ts"

export const checkPassword = async (
  { log, node: { builtIn: { accounts, passwords }, services: { authentication, bans } }, settings }: SiteServices,
  { name, password }: { readonly name: string; readonly password: string },
  address: string
): Promise<Account | Response> => {
  const banned = refuseBannedAccount(bans, address)
  if (banned !== undefined) return banned
  const bytes = passwordBytes(password)
  // Guesses count for the address, together with those over MQTT. They also count for the name, from any address.
  const credentials: Credentials = {
    // No MQTT client can have U+0000 in its id. No account has a longer name.
    clientId: `account\0${name.slice(0, 65)}`,
    userName: name,
    password: bytes,
    address,
    listener: "",
    certificateName: undefined,
    certificateSubject: undefined,
    protocolVersion: 5
  }
  const paused = () => tooManyFailures(settings(), "from this address or for this name")
  const chain = chainFor(authentication, "")
  if (chain.pauseOf(credentials) !== undefined) return paused()
  const account = accounts.find(name)
  const isRight = await Effect.runPromise(passwords.check(account?.passwordHash ?? decoyHash(), bytes, address))
  if (typeof isRight === "string") {
    return errorResponse(503, "Busy", "Too many passwords wait to be checked. Try again.", { "retry-after": "1" })
  }
  // Guesses that were sent at the same time have all passed the first check.
  if (chain.pauseOf(credentials) !== undefined) return paused()
  if (isRight && account !== undefined) return account
  chain.countGuess(credentials, credentialsKey(credentials))
  // An unknown name may be a password in the wrong field.
  const reason = account === undefined ? "unknown account" : "wrong password"
  log.warning("login refused", { reason, account: account?.name, peer: address })
  return errorResponse(401, "Unauthorized", "The name or the password is wrong.")
}
