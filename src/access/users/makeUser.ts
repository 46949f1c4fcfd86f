// Makes a user from a password: the hash, and the keys for each SCRAM mechanism that is offered. The CPU time is spent
// beside the event loop, and the password is neither stored nor passed on.
import { Effect } from "effect"
import { isDotName } from "../../platform/isDotName.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../authentication/Authenticator.ts"
import { hashPassword } from "../authentication/passwords/verifyPassword.ts"
import type { ScramSettings } from "../scram/Scram.ts"
import { makeScramKeys } from "../scram/ScramKeys.ts"
import type { User } from "./User.ts"

/**
 * OWASP recommends more iterations for PBKDF2-SHA256. This lower number lets thousands of clients reconnect at once.
 */
export const iterations = 100_000

/** The limit in bytes of UTF-8. MQTT allows no longer text, and a check has to process every byte. */
const longestName = 65_535
const longestPassword = 1_024

/** Returns the error of the name or the password, or undefined if both are valid. */
export const userError = (name: string, password: string): string | undefined => {
  if (name === "") return "an empty name"
  if (isDotName(name)) return `a name cannot be "." or ".."`
  if (Buffer.byteLength(name) > longestName) return "a name has at most 65,535 bytes"
  // A CONNECT cannot contain U+0000 or invalid Unicode.
  if (name.includes("\0") || !name.isWellFormed()) return "a name is text without U+0000"
  if (password === "") return "an empty password"
  return Buffer.byteLength(password) > longestPassword ? "a password has at most 1,024 bytes" : undefined
}

export const makeUser = Effect.fnUntraced(function* (
  name: string,
  password: string,
  superuser: boolean,
  scram: ScramSettings
): Effect.fn.Return<User, AuthenticatorFailure> {
  const passwordHash = yield* hashPassword("pbkdf2-sha256", new TextEncoder().encode(password), iterations)
  const keys = yield* Effect.forEach(
    scram.mechanisms,
    (mechanism) =>
      Effect.map(makeScramKeys(mechanism, password, scram.iterations), (made) => [mechanism, made] as const)
  ).pipe(Effect.catchDefect((defect) => Effect.fail(authenticatorFailure(String(defect)))))
  return { name, passwordHash, superuser, scram: new Map(keys) }
})
