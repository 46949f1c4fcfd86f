// The keys that a server stores for a password with SCRAM (RFC 5802 section 3). They are enough to check a proof, but
// not to make one.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { prepared } from "../../base/platform/saslprep.ts"
import { deriveKeys, hashOf, hmac } from "../../base/platform/scram.ts"
import type { ScramMechanism } from "../../config/sections/scramMechanisms.ts"

export { type ScramMechanism, scramMechanisms } from "../../config/sections/scramMechanisms.ts"

export interface ScramKeys {
  readonly salt: Uint8Array
  readonly iterations: number
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export const saltSize = 16

/** Tests give the `salt`. Otherwise it is new. */
export const makeScramKeys = Effect.fnUntraced(function* (
  mechanism: ScramMechanism,
  password: string,
  iterations: number,
  salt: Uint8Array = new Uint8Array(randomBytes(saltSize))
): Effect.fn.Return<ScramKeys> {
  const { serverKey, storedKey } = yield* Effect.promise(() =>
    deriveKeys(mechanism, prepared(password), salt, iterations)
  )
  return { salt, iterations, storedKey, serverKey }
})

/**
 * Returns fake keys for an unknown user. No password fits them. The salt is the same each time, so asking twice reveals
 * nothing. `secret` belongs to this node and stays the same after a restart.
 */
export const keysOfNobody = (
  mechanism: ScramMechanism,
  userName: string,
  iterations: number,
  secret: Uint8Array
): ScramKeys => {
  const { size } = hashOf[mechanism]
  return {
    salt: hmac("sha256", secret, `${mechanism} ${userName}`).subarray(0, saltSize),
    iterations,
    storedKey: new Uint8Array(randomBytes(size)),
    serverKey: new Uint8Array(randomBytes(size))
  }
}

export const newNonce = (): string => randomBytes(18).toString("base64")
