// Makes the host program's function `authenticate` the first authenticator of each chain.
// Invariant: only true, or an object with a user name and no unknown key, lets a client in.
import { Effect, Predicate } from "effect"
import { Buffer } from "node:buffer"
import {
  allow,
  type Authenticator,
  type AuthResult,
  type Credentials as Claims,
  type Deny,
  ignore
} from "../access/authentication/Authenticator.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { Calls } from "./Calls.ts"
import type { Credentials } from "./LibraryApi.ts"

const name = "authenticate"

export const functionAuthenticator = (
  authenticate: (credentials: Credentials) => unknown,
  calls: Calls
): Authenticator => ({
  name,
  cacheable: false,
  check: (claims) => {
    const result = calls.ask({
      name,
      call: () => authenticate(credentialsOf(claims)),
      read: (result) => resultOf(result, claims),
      otherwise: deny(ReasonCode.ServerUnavailable, "authenticate has failed")
    })
    return result instanceof Promise ? Effect.promise(() => result) : result
  }
})

const deny = (reasonCode: number, reason: string): Deny => ({ _tag: "Deny", reasonCode, reason })

const credentialsOf = ({ address, certificateName, clientId, listener, password, userName }: Claims): Credentials => {
  const passwordBytes = password === undefined ? undefined : Buffer.from(password)
  return {
    clientId,
    userName,
    // Without a text here, `password === passwords.get(userName)` would be true for an unknown user without one.
    password: passwordBytes?.toString() ?? "",
    passwordBytes,
    address,
    listener,
    certificateName
  }
}

const resultOf = (result: unknown, claims: Claims): AuthResult => {
  if (result === undefined) return ignore
  if (result === true) return { ...allow, userName: claims.userName }
  if (result === false) {
    const reasonCode = claims.userName === undefined ? ReasonCode.NotAuthorized : ReasonCode.BadUserNameOrPassword
    return deny(reasonCode, "authenticate has returned false")
  }
  const { superuser = false, userName, ...others } = Predicate.isObject(result) ? result : {}
  if (typeof userName === "string" && typeof superuser === "boolean" && Object.keys(others).length === 0) {
    return { ...allow, userName, superuser }
  }
  throw new TypeError(`it has returned ${kindOf(result)} instead of true, false, undefined or { userName, superuser }`)
}

/** A value could be the password, as after `return isKnown && password`. */
const kindOf = (result: unknown): string =>
  Predicate.isObject(result)
    ? `{ ${Object.entries(result).map(([key, value]) => `${key}: ${typeof value}`).join(", ")} }`
    : result === null
    ? "null"
    : `a ${typeof result}`
