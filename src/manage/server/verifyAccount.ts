// Checks the name and password of an account, for a login and for a change of the password.
// An unknown name has the same result, cost and limits as a wrong password.
import { Effect } from "effect"
import { type Account, decoyHash, passwordBytes } from "../../access/accounts/Account.ts"
import { chainFor, credentialsKey } from "../../access/authentication/Authentication.ts"
import type { Credentials } from "../../access/authentication/Authenticator.ts"
import type { ManagedNode } from "./ManagedNode.ts"

export const verifyAccount = Effect.fnUntraced(function* (
  { builtIn: { accounts, passwords }, services: { authentication } }: ManagedNode,
  { name, password }: { readonly name: string; readonly password: string },
  address: string
): Effect.fn.Return<Account | "paused" | "busy" | "unknown account" | "wrong password"> {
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
  const chain = chainFor(authentication, "")
  if (chain.pauseOf(credentials) !== undefined) return "paused"
  const account = accounts.find(name)
  const isRight = yield* Effect.orDie(passwords.check(account?.passwordHash ?? decoyHash(), bytes, address))
  if (typeof isRight === "string") return "busy"
  // Guesses that were sent at the same time have all passed the first check.
  if (chain.pauseOf(credentials) !== undefined) return "paused"
  if (isRight && account !== undefined) return account
  chain.countGuess(credentials, credentialsKey(credentials))
  return account === undefined ? "unknown account" : "wrong password"
})
