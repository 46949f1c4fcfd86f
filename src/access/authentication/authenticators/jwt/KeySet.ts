// The public keys that verify tokens, chosen by the token's header. Keys of a file are fixed. RemoteKeySet.ts has the
// keys of a URL. Only public keys of the types RSA, EC and OKP are used. There are no shared secrets here, so a public
// key cannot be used as one.
import { createPublicKey } from "node:crypto"
import { Data, Effect, Predicate } from "effect"
import { createLocalJWKSet, errors, type JSONWebKeySet, type JWK, type JWSHeaderParameters } from "jose"
import { readRoundedJson } from "../../../../platform/json/readRoundedJson.ts"
import type { AuthenticatorFailure } from "../../Authenticator.ts"

/** The keys that jose accepts to verify with. */
export type VerifyingKey = Awaited<ReturnType<ReturnType<typeof createLocalJWKSet>>>

/** None of the keys fits, so the token is not valid. */
export class NoKey extends Data.TaggedError("NoKey")<{ readonly reason: string }> {}

export interface KeySet {
  keyFor(header: JWSHeaderParameters): Effect.Effect<VerifyingKey, NoKey | AuthenticatorFailure>
}

/** The highest number of keys in a document. */
const atMost = 100

/** Returns undefined if the text is not a set of public keys. */
export const parseKeySet = (text: string): JSONWebKeySet | undefined => {
  const document = readRoundedJson(text)
  if (!Predicate.isObject(document) || !("keys" in document) || !Array.isArray(document.keys)) return undefined
  const given: ReadonlyArray<unknown> = document.keys
  if (given.length > atMost || !given.every(isKey)) return undefined
  // Other published keys are skipped, such as encryption keys and unknown types. Secrets do not belong here.
  return { keys: given.filter((key) => publicKinds.has(key.kty) && key["d"] === undefined) }
}

const publicKinds: ReadonlySet<string> = new Set(["RSA", "EC", "OKP"])

const isKey = (value: unknown): value is JWK & { readonly kty: string } =>
  Predicate.isObject(value) && "kty" in value && typeof value.kty === "string"

/**
 * Reads a public key or a certificate in PEM as a set with one key. Returns undefined for anything else, also for a
 * private key.
 */
export const keySetOfPem = (pem: string): JSONWebKeySet | undefined => {
  if (pem.includes("PRIVATE KEY")) return undefined
  try {
    const { crv, e, kty, n, x, y } = createPublicKey(pem).export({ format: "jwk" })
    if (kty === undefined || !publicKinds.has(kty)) return undefined
    return {
      keys: [Object.fromEntries(
        Object.entries({ kty, crv, e, n, x, y }).filter(([, value]) => value !== undefined)
      ) as JWK]
    } // the fields of a public key
  } catch {
    return undefined
  }
}

export class FixedKeySet implements KeySet {
  private readonly find: ReturnType<typeof createLocalJWKSet>
  readonly size: number

  constructor(set: JSONWebKeySet) {
    this.find = createLocalJWKSet(set)
    this.size = set.keys.length
  }

  keyFor(header: JWSHeaderParameters): Effect.Effect<VerifyingKey, NoKey> {
    return Effect.tryPromise({ try: () => this.find(header), catch: noKeyFor })
  }
}

const noKeyFor = (error: unknown): NoKey =>
  new NoKey({
    reason: error instanceof errors.JWKSMultipleMatchingKeys
      ? "several keys fit and the token names none (kid)"
      : error instanceof errors.JWKSNoMatchingKey
      ? "no key for this token (kid, alg)"
      : "the key for this token cannot be used"
  })
