// The public keys of an identity provider. They are downloaded from a URL, or found by OpenID Connect Discovery.
// A known key is used at once, even during a download. There is one download at a time, and tokens with unknown keys
// cause at most one in `cooldownMillis`. Invariant: keys that are older than `maxAgeMillis` verify nothing.
import { Clock, Deferred, Effect, Predicate, type Scope } from "effect"
import { HttpClientRequest } from "effect/http"
import { hash } from "node:crypto"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import type { DialLimits } from "../../base/platform/outbound/addressGuard.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { isAddressOf } from "../../config/settingCodecs.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { keysStillGood, tokenKeysStale } from "../alerts.ts"
import { HttpBackend } from "../http/HttpBackend.ts"
import type { KeptKeys } from "./KeptKeys.ts"
import { type KeySet, parseKeySet } from "./KeySet.ts"
import { quoted } from "./Token.ts"

interface KeyTimes {
  readonly refreshMillis: number
  readonly cooldownMillis: number
  readonly maxAgeMillis: number
  readonly timeoutMillis: number
}

const usualKeyTimes: KeyTimes = {
  refreshMillis: 600_000,
  cooldownMillis: 30_000,
  maxAgeMillis: 86_400_000,
  timeoutMillis: 5_000
}

/** Discovery always has limits, because the provider chooses the second URL. */
export type KeyAddress =
  | { readonly jwksUrl: string; readonly dialLimits: DialLimits | undefined }
  | { readonly issuer: string; readonly dialLimits: DialLimits }

export interface RemoteKeysOptions {
  /** The setting with the address, for messages: "auth_jwt.jwks_url". */
  readonly name: string
  readonly address: KeyAddress
  /** PEM. Undefined means the CAs of the system. */
  readonly ca?: string | undefined
  readonly times?: KeyTimes
}

export interface KeysHost {
  readonly log: EventLog
  readonly counters: Counters
  /** Undefined for a dry run, which must not change the keys in force. */
  readonly tokenKeys?: KeptKeys | undefined
}

const maxDocumentBytes = 262_144
/** Without keys nobody can log in, so tokens cause a download this often. */
const keylessPauseMillis = 1_000
/** Shorter than the time after which the alert ends. */
const longestRetryMillis = 60_000
/** A shorter outage of the provider raises no alert, unless the keys would soon be too old. */
const harmlessOutageMillis = 30 * 60_000

export class RemoteKeys {
  readonly name: string
  /** Why the last download has failed. "" if it has not. */
  failure = ""
  private readonly times: KeyTimes
  private readonly host: KeysHost
  private readonly parts: { download: Effect.Effect<KeySet, string>; clock: Clock.Clock; scope: Scope.Scope }
  /** A digest, because a URL may have a secret. */
  private readonly source: string
  private keys: KeySet | undefined
  private fetchedAt = -Infinity
  private askedAt = -Infinity
  private fetching: Deferred.Deferred<void> | undefined

  constructor(
    { address, name, times = usualKeyTimes }: RemoteKeysOptions,
    host: KeysHost,
    parts: RemoteKeys["parts"]
  ) {
    this.name = name
    this.times = { ...times, refreshMillis: Math.min(times.refreshMillis, times.maxAgeMillis / 2) }
    this.host = host
    this.parts = parts
    this.source = hash("sha256", "issuer" in address ? `issuer ${address.issuer}` : address.jwksUrl, "base64url")
    const kept = host.tokenKeys?.find(this.source)
    this.keys = kept && parseKeySet(kept.text)
    if (kept !== undefined) this.fetchedAt = this.now - kept.ageMillis
  }

  /** Sends no request. Fails with a line for the operator. */
  static readonly make = Effect.fnUntraced(function* (options: RemoteKeysOptions, host: KeysHost) {
    const { address, ca, name, times = usualKeyTimes } = options
    if ("issuer" in address && (!isAddressOf(["https", "http"], address.issuer) || /[?#]/.test(address.issuer))) {
      return yield* Effect.fail(`${name}: ${quoted(address.issuer)} is no URL, so discovery cannot find its keys`)
    }
    if ("jwksUrl" in address && !URL.canParse(address.jwksUrl)) return yield* Effect.fail(`${name}: no address`)
    const backend = yield* HttpBackend.make({
      name,
      ca,
      dialLimits: address.dialLimits,
      timeoutMillis: times.timeoutMillis,
      connections: 1,
      waiting: 1,
      maxResponse: maxDocumentBytes,
      counters: host.counters,
      // This class limits the requests itself.
      breaker: { failures: 0, restMillis: 0, onOpen: () => {}, onClose: () => {} }
    })
    const download = downloadKeys(backend, address)
    return new RemoteKeys(options, host, { download, clock: yield* Clock.Clock, scope: yield* Effect.scope })
  })

  /** Undefined if there are no keys yet, or if they are too old. */
  get current(): KeySet | undefined {
    return this.now - this.fetchedAt > this.times.maxAgeMillis ? undefined : this.keys
  }

  /** For a token with an unknown key. Returns the download to wait for, or undefined if it is too early for one. */
  renewal(): Effect.Effect<void> | undefined {
    if (this.fetching !== undefined) return Deferred.await(this.fetching)
    const { cooldownMillis } = this.times
    const hasKeys = (this.current?.keys.length ?? 0) > 0
    const { now } = this
    if (now - this.askedAt < (hasKeys ? cooldownMillis : Math.min(cooldownMillis, keylessPauseMillis))) return undefined
    return Effect.suspend(() => {
      this.askedAt = now
      return this.refresh
    })
  }

  /** Downloads the keys now and at each interval, and sooner after a failure. Fork it while the keys are in force. */
  get keepFresh(): Effect.Effect<never> {
    const { refreshMillis } = this.times
    let retryMillis = 0
    return Effect.forever(Effect.flatMap(this.refresh, () => {
      retryMillis = this.failure === "" ? 0 : Math.min(2 * retryMillis || 1_000, longestRetryMillis, refreshMillis)
      return Effect.sleep(retryMillis || refreshMillis)
    }))
  }

  private get now(): number {
    return Number(this.parts.clock.monotonicTimeNanosUnsafe() / 1_000_000n)
  }

  /** Waits for the download under way, or begins one. It continues if nobody waits for it any more. */
  private get refresh(): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.fetching !== undefined) return Deferred.await(this.fetching)
      const fetching = Deferred.makeUnsafe<void>()
      const work = Effect.match(this.parts.download, {
        onFailure: (reason) => this.failed(reason),
        onSuccess: (keys) => this.take(keys)
      })
      this.fetching = fetching
      const begin = Effect.map(Effect.forkIn(work, this.parts.scope), (fiber) =>
        fiber.addObserver(() => {
          this.fetching = undefined
          Deferred.doneUnsafe(fetching, Effect.void)
        }))
      return Effect.andThen(Effect.uninterruptible(begin), Deferred.await(fetching))
    })
  }

  private take(keys: KeySet): void {
    const { host: { log, tokenKeys }, name, times } = this
    const former = this.keys
    const isNews = keys.text !== former?.text || this.failure !== ""
    this.keys = keys
    this.fetchedAt = this.now
    this.failure = ""
    tokenKeys?.keep(this.source, keys.text, Math.max(times.maxAgeMillis / 4, 3_600_000))
    // Without former keys, clients may be connected by those of an earlier address.
    if (former?.keys.every(({ fingerprint }) => keys.has(fingerprint)) !== true) tokenKeys?.onWithdrawn.emit()
    if (keys.keys.length === 0) return this.failed(`${name}: the JWKS has no key for signatures`)
    log.alerts.resolve(tokenKeysStale, name)
    if (isNews) log.info("keys for JWT fetched", { source: name, keys: keys.keys.length })
  }

  private failed(reason: string): void {
    const { host: { log, tokenKeys }, name, times: { maxAgeMillis, refreshMillis } } = this
    // The age of the keys matters from now on.
    if (this.failure === "") tokenKeys?.save()
    this.failure = reason
    const age = this.now - this.fetchedAt
    const hasKeys = (this.current?.keys.length ?? 0) > 0
    log.warning("keys for JWT not fetched", { source: name, reason }, keysStillGood)
    if (hasKeys && age < Math.min(maxAgeMillis / 2, refreshMillis + harmlessOutageMillis)) return
    const effect = !hasKeys
      ? "Without keys, all its tokens are refused"
      : maxAgeMillis === Infinity
      ? `The keys are ${roughly(age)} old`
      : `The keys are ${roughly(age)} old, and all its tokens will be refused in ${roughly(maxAgeMillis - age)}`
    log.alerts.report(tokenKeysStale, name, `${reason}. ${effect}.`)
  }
}

/** A time in its largest unit that gives at least 2. */
export const roughly = (millis: number): string => {
  const unit = [86_400_000, 3_600_000, 60_000].find((one) => millis >= 2 * one) ?? 1_000
  return formatDuration(Math.round(millis / unit) * unit)
}

const downloadKeys = Effect.fnUntraced(function* (backend: HttpBackend, address: KeyAddress) {
  const fail = (reason: string) => Effect.fail(`${backend.name}: ${reason}`)
  const get = (url: string, note = "") =>
    Effect.matchEffect(backend.send(HttpClientRequest.acceptJson(HttpClientRequest.get(url))), {
      onFailure: ({ message }) => Effect.fail(message + note),
      onSuccess: ({ body, status }) => status >= 400 ? fail(`status ${status}${note}`) : Effect.succeed(body)
    })
  if ("jwksUrl" in address) {
    const body = yield* get(address.jwksUrl)
    const advice = /"(?:jwks_uri|token-service)"/.test(body) ? ". It describes a provider, so set issuer instead" : ""
    return parseKeySet(body) ?? (yield* fail(`the response is not a JWKS${advice}`))
  }
  const { issuer } = address
  const document = readRoundedJson(yield* get(`${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`))
  if (!Predicate.hasProperty(document, "issuer") || !Predicate.hasProperty(document, "jwks_uri")) {
    return yield* fail("the response is no discovery document of OpenID Connect")
  }
  // OpenID Connect Discovery section 4.3.
  if (document.issuer !== issuer) {
    return yield* fail(`the provider calls itself ${quoted(document.issuer)}, not ${quoted(issuer)}`)
  }
  const { jwks_uri: url } = document
  if (typeof url !== "string" || !isAddressOf(issuer.startsWith("https:") ? ["https"] : ["https", "http"], url)) {
    return yield* fail(`its jwks_uri ${quoted(url)} is no https:// URL`)
  }
  const note = ` (jwks_uri ${quoted(url)})`
  return parseKeySet(yield* get(url, note)) ?? (yield* fail(`the response is not a JWKS${note}`))
})
