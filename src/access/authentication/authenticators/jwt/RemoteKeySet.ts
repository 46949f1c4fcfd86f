// The public keys of a URL, kept for a while. Each JWT authenticator has its own. A known key is used at once, even
// while the set is fetched again (stale-while-revalidate). An unknown key causes a new fetch, at most once in
// `cooldownMillis`, however often clients ask. There is one request at a time, and keys older than `maxAgeMillis`
// verify nothing.
import { Deferred, Effect } from "effect"
import type { JWSHeaderParameters } from "jose"
import { monotonicMillis } from "../../../../otp/monotonicMillis.ts"
import { type AuthenticatorFailure, authenticatorFailure } from "../../Authenticator.ts"
import { FixedKeySet, type KeySet, NoKey, parseKeySet, type VerifyingKey } from "./KeySet.ts"

export interface RemoteKeySetOptions {
  /** Gives the document, or fails with the reason in a few words. */
  readonly fetch: Effect.Effect<string, string>
  readonly refreshMillis: number
  readonly cooldownMillis: number
  readonly maxAgeMillis: number
  readonly onFetched: (keys: number) => void
  readonly onFailure: (message: string) => void
}

export class RemoteKeySet implements KeySet {
  private readonly options: RemoteKeySetOptions
  private keys: FixedKeySet | undefined
  private fetchedAt = -Infinity
  private triedAt = -Infinity
  private failure = ""
  private fetching: Deferred.Deferred<void> | undefined

  constructor(options: RemoteKeySetOptions) {
    this.options = options
  }

  keyFor(header: JWSHeaderParameters): Effect.Effect<VerifyingKey, NoKey | AuthenticatorFailure> {
    return Effect.gen({ self: this }, function* () {
      const { cooldownMillis, maxAgeMillis, refreshMillis } = this.options
      const now = yield* monotonicMillis
      if (now - this.fetchedAt > maxAgeMillis) this.keys = undefined
      const mayTry = this.fetching !== undefined || now - this.triedAt >= cooldownMillis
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

  /** Waits for the request under way, or makes one. The request continues if nobody waits for it any more. */
  private refresh(now: number): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.fetching !== undefined) return Deferred.await(this.fetching)
      // The request that the caller saw may have ended in the meantime.
      if (now - this.triedAt < this.options.cooldownMillis) return Effect.void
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
    const failed = (message: string) =>
      Effect.sync(() => {
        this.failure = message
        onFailure(message)
      })
    return Effect.matchEffect(fetch, {
      onFailure: failed,
      onSuccess: (text) => {
        const set = parseKeySet(text)
        if (set === undefined) return failed("the response is not a JWKS")
        return Effect.sync(() => {
          this.keys = new FixedKeySet(set)
          this.fetchedAt = now
          this.failure = ""
          onFetched(set.keys.length)
        })
      }
    })
  }
}
