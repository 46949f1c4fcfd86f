// The public keys that verify tokens (JWKS), from a file or a URL. The token's header chooses one. Only public keys of
// the types RSA, EC and OKP are used. There are no shared secrets here, so a public key cannot be used as one.
import { Data, Deferred, Effect, Predicate } from "effect"
import { createLocalJWKSet, errors, type JSONWebKeySet, type JWK, type JWSHeaderParameters } from "jose"
import { createPublicKey } from "node:crypto"
import { monotonicMillis } from "../../../otp/monotonicMillis.ts"
import { readRoundedJson } from "../../../platform/json/readJson.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../../authentication/Authenticator.ts"

/** The keys that jose accepts to verify with. */
export type VerifyingKey = Awaited<ReturnType<ReturnType<typeof createLocalJWKSet>>>

/** None of the keys fits, so the token is not valid. */
export class NoKey extends Data.TaggedError("NoKey")<{ readonly reason: string }> {}

export interface KeySet {
  keyFor(header: JWSHeaderParameters): Effect.Effect<VerifyingKey, NoKey | AuthenticatorFailure>
}

/** The highest number of keys in a document. */
const atMost = 100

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

  constructor(set: JSONWebKeySet) {
    this.find = createLocalJWKSet(set)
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

/** Without keys nobody can log in, so the pause between two requests is at most this long, in ms. */
const keylessPauseMillis = 1_000

interface RemoteKeySetOptions {
  /** Gives the document, or fails with the reason in a few words. */
  readonly fetch: Effect.Effect<string, string>
  readonly refreshMillis: number
  readonly cooldownMillis: number
  readonly maxAgeMillis: number
  readonly onFetched: (keys: number) => void
  readonly onFailure: (message: string) => void
}

/**
 * The public keys of a URL, kept for a while. Each JWT authenticator has its own. A known key is used at once, even
 * while the set is fetched again (stale-while-revalidate). An unknown key causes a new fetch, at most once in
 * `cooldownMillis`, however often clients ask. There is one request at a time, and keys older than `maxAgeMillis`
 * verify nothing.
 */
export class RemoteKeySet implements KeySet {
  private readonly options: RemoteKeySetOptions
  private keys: FixedKeySet | undefined
  private fetchedAt = -Infinity
  private triedAt = -Infinity
  private failure = ""
  private isEmpty = false
  private fetching: Deferred.Deferred<void> | undefined

  constructor(options: RemoteKeySetOptions) {
    this.options = options
  }

  keyFor(header: JWSHeaderParameters): Effect.Effect<VerifyingKey, NoKey | AuthenticatorFailure> {
    return Effect.gen({ self: this }, function* () {
      const { maxAgeMillis, refreshMillis } = this.options
      const now = yield* monotonicMillis
      if (now - this.fetchedAt > maxAgeMillis) this.keys = undefined
      const mayTry = this.fetching !== undefined || now - this.triedAt >= this.pauseMillis
      const { keys } = this
      if (keys !== undefined) {
        if (mayTry && now - this.fetchedAt >= refreshMillis) yield* Effect.forkDetach(this.refresh(now))
        const known = yield* Effect.result(keys.keyFor(header))
        if (known._tag === "Success") return known.success
        // The key may be new or may not exist. Only a new fetch can tell.
        if (!mayTry) return yield* known.failure
      }
      if (mayTry) yield* this.refresh(now)
      if (this.keys === undefined) {
        return yield* Effect.fail(authenticatorFailure(`no keys from jwks_url: ${this.failure}`))
      }
      return yield* this.keys.keyFor(header)
    })
  }

  private get pauseMillis(): number {
    const { cooldownMillis } = this.options
    return this.keys === undefined || this.isEmpty ? Math.min(cooldownMillis, keylessPauseMillis) : cooldownMillis
  }

  /** Waits for the request under way, or makes one. The request continues if nobody waits for it any more. */
  private refresh(now: number): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.fetching !== undefined) return Deferred.await(this.fetching)
      // The request that the caller saw may have ended in the meantime.
      if (now - this.triedAt < this.pauseMillis) return Effect.void
      const fetching = this.fetching = Deferred.makeUnsafe<void>()
      this.triedAt = now
      const done = Effect.suspend(() => {
        this.fetching = undefined
        return Deferred.succeed(fetching, undefined)
      })
      return Effect.andThen(Effect.forkDetach(Effect.ensuring(this.fetch(now), done)), Deferred.await(fetching))
    })
  }

  private fetch(now: number): Effect.Effect<void> {
    const { fetch, onFailure, onFetched } = this.options
    const failed = (message: string) => {
      this.failure = message
      onFailure(message)
    }
    return Effect.match(fetch, {
      onFailure: failed,
      onSuccess: (text) => {
        const set = parseKeySet(text)
        if (set === undefined) return failed("the response is not a JWKS")
        this.keys = new FixedKeySet(set)
        this.isEmpty = set.keys.length === 0
        this.fetchedAt = now
        this.failure = ""
        onFetched(set.keys.length)
      }
    })
  }
}
