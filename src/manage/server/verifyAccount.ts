// Checks the name and password of an account, for a login and for a change of the password.
// An unknown name has the same result, cost and limits as a wrong password.
import { Effect } from "effect"
import { type Account, decoyHash, passwordBytes } from "../../access/accounts/Account.ts"
import { chainFor, credentialsKey } from "../../access/authentication/Authentication.ts"
import { type Credentials, wrongPassword } from "../../access/authentication/Authenticator.ts"
import { formatPasswordHash } from "../../access/authentication/passwords/PasswordHash.ts"
import { applicantOf, CurrentApplicant, loginWaitMillis } from "../../access/whenAdmitted.ts"
import type { Parts } from "./NodeParts.ts"

export const verifyAccount = Effect.fnUntraced(function* (
  { authentication, builtIn: { accounts, passwords, settings } }: Parts<"authentication" | "builtIn">,
  { name, password }: { readonly name: string; readonly password: string },
  address: string
): Effect.fn.Return<Account | "paused" | "busy" | "unknown account" | "wrong password"> {
  const bytes = passwordBytes(password)
  const account = accounts.find(name)
  const refusal = account === undefined ? "unknown account" : "wrong password"
  // Guesses count for the address, together with those over MQTT. They also count for the name, from any address.
  const credentials: Credentials = {
    // No MQTT client can have U+0000 in its id. No account has a longer name.
    clientId: `account\0${name.slice(0, 129)}`,
    userName: name,
    password: bytes,
    address,
    listener: "",
    certificateName: undefined,
    certificateSubject: undefined,
    storedHash: account && formatPasswordHash(account.passwordHash),
    protocolVersion: 5
  }
  const chain = chainFor(authentication, "")
  if (chain.pauseOf(credentials) !== undefined) return "paused"
  if (chain.recall(credentials)?._tag === "Deny") return refusal
  const applicant = applicantOf(credentials, loginWaitMillis(settings().authentication.timeoutMillis))
  const isRight = yield* passwords.check(account?.passwordHash ?? decoyHash(), bytes).pipe(
    Effect.provideService(CurrentApplicant, applicant),
    Effect.orDie
  )
  if (typeof isRight === "string") return "busy"
  // Guesses that were sent at the same time have all passed the first check.
  if (chain.pauseOf(credentials) !== undefined) return "paused"
  if (isRight && account !== undefined) return account
  chain.countGuess(credentials, credentialsKey(credentials))
  chain.rememberRefusal(credentials, { ...wrongPassword, by: "" })
  return refusal
})
