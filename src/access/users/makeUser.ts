// Makes a user from a password: the hash, and the keys for each SCRAM mechanism that is offered. The CPU time is spent
// beside the event loop, and the password is neither stored nor passed on.
import { Effect } from "effect"
import { type AuthenticatorFailure, authenticatorFailure } from "../authentication/Authenticator.ts"
import type { GeneratedPassword } from "../authentication/passwords/generatePassword.ts"
import { hashPassword } from "../authentication/passwords/verifyPassword.ts"
import type { ScramSettings } from "../scram/Scram.ts"
import { makeScramKeys } from "../scram/ScramKeys.ts"
import { nameError } from "./nameError.ts"
import type { User } from "./User.ts"

/**
 * OWASP recommends more iterations for PBKDF2-SHA256. This lower number lets thousands of clients reconnect at once.
 */
export const iterations = 100_000

/** The limit in bytes of UTF-8. A check has to process every byte. */
const longestPassword = 1_024

const passwordError = (password: string): string | undefined => {
  if (password === "") return "an empty password"
  return Buffer.byteLength(password) > longestPassword ? "a password has at most 1,024 bytes" : undefined
}

/** Returns the error of the name or the password, or undefined if both are valid. */
export const userError = (name: string, password: string): string | undefined =>
  nameError(name) ?? passwordError(password)

/** A string is a password that somebody has chosen. */
export type NewPassword = string | GeneratedPassword

/** The SCRAM keys of a generated password have the usual iterations, because every client can ask for that number. */
export const makeUser = Effect.fnUntraced(function* (
  name: string,
  given: NewPassword,
  superuser: boolean,
  scram: ScramSettings
): Effect.fn.Return<User, AuthenticatorFailure> {
  const { hash: passwordHash, password } = typeof given === "string"
    ? { password: given, hash: yield* hashPassword("pbkdf2-sha256", new TextEncoder().encode(given), iterations) }
    : given
  const keys = yield* Effect.forEach(
    scram.mechanisms,
    (mechanism) =>
      Effect.map(makeScramKeys(mechanism, password, scram.iterations), (made) => [mechanism, made] as const)
  ).pipe(Effect.catchDefect((defect) => Effect.fail(authenticatorFailure(String(defect)))))
  return { name, passwordHash, superuser, scram: new Map(keys) }
})
