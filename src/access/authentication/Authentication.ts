// The authentication chain finds out who a client is. It asks its authenticators in order, until one allows or denies.
// A reload makes a new chain that replaces this one. If no authenticator needs time, the result is returned at once. A
// client that no authenticator allows is refused. A failure, an exception or a time-out never counts as an allow.
import { Effect } from "effect"
import { createHmac, randomBytes } from "node:crypto"
import type { AuthenticationSettings, AuthUsersSettings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Histogram } from "../../metrics/Histogram.ts"
import { timed } from "../../metrics/timed.ts"
import { ReasonCode, type RefusalCause } from "../../mqtt/ReasonCode.ts"
import { invariant } from "../../std/invariant.ts"
import { TtlCache } from "../../std/TtlCache.ts"
import type { Subject } from "../rules/Rule.ts"
import type { Scram } from "../scram/Scram.ts"
import {
  type AdmittedClient,
  type Authenticator,
  type AuthenticatorFailure,
  authenticatorFailure,
  type AuthResult,
  type Credentials,
  type Deny,
  type Ignore,
  type Verdict
} from "./Authenticator.ts"
import type { FailureGuard } from "./FailureGuard.ts"

export type { Verdict } from "./Authenticator.ts"

/** The result takes time. The chain calls `done` once with it, unless the caller cancels. */
export interface Awaited {
  readonly _tag: "Awaited"
  readonly cancel: () => void
}

export interface AuthenticationOptions extends AuthenticationSettings {
  /** Explains why an unknown client is refused, and names the settings to check. */
  readonly unknownClientReason: (credentials: Credentials) => string
  readonly counters: Counters
  readonly log: EventLog
  /** Belongs to the node and outlives this chain. */
  readonly guard: FailureGuard
  /** Shared by all chains of a node, so `maxWaiting` limits them together. Without it the chain counts alone. */
  readonly load?: { waiting: number }
  /** The broker's clock, in milliseconds. */
  readonly now: () => number
  /** Runs the effect in the background and returns a function that stops it. */
  readonly fork: (effect: Effect.Effect<void>) => () => void
}

/** The authenticator with this index needs time for its result. */
interface Asked {
  readonly _tag: "Asked"
  readonly index: number
  readonly result: Effect.Effect<AuthResult, AuthenticatorFailure>
  /** Why the earlier authenticators do not know the client. */
  readonly cause: RefusalCause | undefined
}

const failedToRespond: Ignore = { _tag: "Ignore", cause: "authenticator_failed" }

/** The first cause counts, except that an authenticator that has failed might have known the client. */
const causeAfter = (earlier: RefusalCause | undefined, { cause }: Ignore): RefusalCause | undefined =>
  cause === "authenticator_failed" ? cause : earlier ?? cause

/**
 * A client has one connection. If more connections wait with the same client id, somebody is probably guessing
 * passwords.
 */
const waitingPerClientId = 2

/** Remembers allowed clients by their `credentialsKey`, so one that soon connects again needs no hash or request. */
export class VerifiedCache extends TtlCache<Verdict> {
  /** `now` is a time of the broker's clock, but the expiry of a verdict is a time of the system clock. */
  put(key: string, verdict: Verdict, now: number, systemTime = Date.now()): void {
    if (verdict._tag === "Allow") this.set(key, verdict, now, (verdict.expiresAt ?? Infinity) - systemTime)
  }
}

/** Most keys of refusals are never asked for again, so each new one frees those that have expired. */
export class RefusalCache extends TtlCache<Verdict> {
  put(key: string, verdict: Verdict, now: number): void {
    this.expire(now)
    this.set(key, verdict, now)
  }
}

export class Authentication {
  private readonly authenticators: ReadonlyArray<Authenticator>
  private readonly options: AuthenticationOptions
  /** The histogram of each authenticator that has been asked. */
  private readonly times: Array<Histogram | undefined> = []
  private waiting = 0
  private readonly load: { waiting: number }
  private readonly waitingFor = new Map<string, number>()
  private whenIdle: (() => void) | undefined
  /** Undefined if no result of this chain is worth remembering. */
  private readonly cache: VerifiedCache | undefined
  /** A repeated wrong password costs no hash or request. It prolongs no refusal, so corrected settings work soon. */
  private readonly refusals: RefusalCache
  private readonly cacheable: ReadonlySet<string>
  /** Counts the calls of `forget`. A result is not cached if `forget` was called while the chain waited for it. */
  private forgotten = 0

  constructor(authenticators: ReadonlyArray<Authenticator>, options: AuthenticationOptions) {
    this.authenticators = authenticators
    this.options = options
    this.load = options.load ?? { waiting: 0 }
    this.cacheable = new Set(authenticators.filter(({ cacheable }) => cacheable).map(({ name }) => name))
    const cache = new VerifiedCache(options.cacheSize, options.cacheTtlMillis)
    this.refusals = new RefusalCache(options.failuresRemembered, options.refusalTtlMillis)
    this.cache = this.cacheable.size === 0 || cache.isOff ? undefined : cache
  }

  /** Called when another chain has replaced this one. Calls `idle` when no client waits for this chain any more. */
  retire(idle: () => void): void {
    this.whenIdle = idle
    if (this.waiting === 0) idle()
  }

  /** Clears the cached results, because users have changed. */
  forget(): void {
    this.forgotten++
    this.cache?.clear()
    this.refusals.clear()
  }

  /**
   * Says whether a connected client may stay. `by` is the authenticator that allowed it, in this chain or in a former
   * one.
   */
  stillAllows(by: string, who: AdmittedClient): boolean {
    const type = typeOf(by)
    const authenticator = this.authenticators.find(({ name }) => typeOf(name) === type)
    return authenticator !== undefined && authenticator.stillAllows?.(who) !== false
  }

  /** `done` is called only if `Awaited` was returned. */
  ask(credentials: Credentials, done: (verdict: Verdict) => void): Verdict | Awaited {
    const known = this.recall(credentials)
    if (known !== undefined) return known
    const paused = credentials.password === undefined ? undefined : this.pauseOf(credentials)
    if (paused !== undefined) return paused
    const first = this.askFrom(0, credentials)
    if (first._tag === "Asked") return this.await(first, credentials, done)
    // Such a chain may have computed a cheap hash.
    if (this.cacheable.size > 0) this.rememberRefusal(credentials, first)
    return this.conclude(credentials, first)
  }

  private rememberRefusal(credentials: Credentials, verdict: Verdict): void {
    if (verdict._tag !== "Deny" || credentials.password === undefined || !isGuess.has(verdict.reasonCode)) return
    this.refusals.put(credentialsKey(credentials), verdict, this.options.now())
  }

  private await(first: Asked, credentials: Credentials, done: (verdict: Verdict) => void): Verdict | Awaited {
    const { counters, fork, maxWaiting } = this.options
    const { clientId } = credentials
    const others = this.waitingFor.get(clientId) ?? 0
    if (others >= waitingPerClientId) {
      counters.authentications_busy_total++
      return this.conclude(credentials, refuse(ReasonCode.ServerBusy, "others with this client id wait already"))
    }
    if (this.load.waiting >= maxWaiting) {
      counters.authentications_busy_total++
      return this.conclude(
        credentials,
        refuse(ReasonCode.ServerBusy, "authentication.max_waiting clients wait already")
      )
    }
    this.waiting++
    this.load.waiting++
    this.waitingFor.set(clientId, others + 1)
    const { forgotten } = this
    let over = false
    const settle = (): boolean => {
      if (over) return false
      over = true
      this.waiting--
      this.load.waiting--
      invariant(this.waiting >= 0, "a waiting client is counted out once")
      const left = (this.waitingFor.get(clientId) ?? 1) - 1
      if (left === 0) this.waitingFor.delete(clientId)
      else this.waitingFor.set(clientId, left)
      if (this.waiting === 0) this.whenIdle?.()
      return true
    }
    const stop = fork(Effect.map(this.askRest(first, credentials), (verdict) => {
      if (!settle()) return
      const isNew = forgotten === this.forgotten
      if (isNew) this.rememberRefusal(credentials, verdict)
      done(this.conclude(credentials, verdict, isNew))
    }))
    return {
      _tag: "Awaited",
      cancel: () => {
        if (settle()) stop()
      }
    }
  }

  /** Asks the authenticators from `index` on, up to the first that needs time. */
  private askFrom(index: number, credentials: Credentials, earlier?: RefusalCause): Verdict | Asked {
    let cause = earlier
    for (let i = index; i < this.authenticators.length; i++) {
      const authenticator = this.authenticators[i]
      if (authenticator === undefined) continue
      const result = this.check(authenticator, i, credentials)
      if (Effect.isEffect(result)) return { _tag: "Asked", index: i, result, cause }
      if (result._tag !== "Ignore") return { ...result, by: authenticator.name }
      cause = causeAfter(cause, result)
    }
    const { unknownClientReason } = this.options
    // [MQTT5-3.1.4-2] [MQTT-3.1.4-2]
    const reasonCode = credentials.userName === undefined ? ReasonCode.NotAuthorized : ReasonCode.BadUserNameOrPassword
    return { ...refuse(reasonCode, unknownClientReason(credentials)), ...cause && { cause } }
  }

  private askRest(first: Asked, credentials: Credentials): Effect.Effect<Verdict> {
    return Effect.gen({ self: this }, function* () {
      let asked = first
      for (;;) {
        const by = this.authenticators[asked.index]?.name ?? ""
        const result = yield* this.withTimeout(by, asked.result)
        if (result._tag !== "Ignore") return { ...result, by }
        const next = this.askFrom(asked.index + 1, credentials, causeAfter(asked.cause, result))
        if (next._tag !== "Asked") return next
        asked = next
      }
    })
  }

  private withTimeout(by: string, result: Effect.Effect<AuthResult, AuthenticatorFailure>): Effect.Effect<AuthResult> {
    const { timeoutMillis } = this.options
    return result.pipe(
      Effect.timeoutOrElse({
        duration: timeoutMillis,
        orElse: () => Effect.fail(authenticatorFailure("no response within authentication.timeout"))
      }),
      Effect.catchDefect((defect) => Effect.fail(authenticatorFailure(`internal error: ${String(defect)}`))),
      Effect.catch((failure) => Effect.sync(() => this.failed(by, failure.message)))
    )
  }

  private check(
    authenticator: Authenticator,
    index: number,
    credentials: Credentials
  ): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure> {
    const times = this.times[index] ??= this.options.counters.times.authenticator(typeOf(authenticator.name))
    const started = performance.now()
    try {
      const result = authenticator.check(credentials)
      if (Effect.isEffect(result)) return timed(result, times)
      times.record(performance.now() - started)
      return result
    } catch (defect) {
      return this.failed(authenticator.name, `internal error: ${String(defect)}`)
    }
  }

  private failed(by: string, message: string): AuthResult {
    const { counters, log, onFailure } = this.options
    counters.authentication_failures_total++
    log.warning("authenticator failed", { link: by, reason: message, on_failure: onFailure })
    if (onFailure === "ignore") return failedToRespond
    return refuse(ReasonCode.ServerUnavailable, `${by} cannot respond (authentication.on_failure = "deny")`)
  }

  /** Returns a refusal if the address or client id is paused because of wrong passwords, and counts it. */
  pauseOf(credentials: Credentials): Verdict & Deny | undefined {
    const { counters, guard, now } = this.options
    const paused = credentials.isRecheck === true ? undefined : guard.pauseOf(credentials, now())
    if (paused === undefined) return undefined
    counters.authentications_paused_total++
    counters.authentications_denied_total++
    return refuse(ReasonCode.ServerBusy, `too many wrong passwords: authentication.failures_per_${paused}`)
  }

  /** Counts a failed attempt. `guess` is the same for equal attempts and reveals nothing about the password. */
  countGuess(credentials: Credentials, guess: string): void {
    const { guard, log, now } = this.options
    for (const { by, key } of guard.failed(credentials, guess, now())) {
      log.warning("too many wrong passwords, refused for a while", {
        [by]: key,
        limit: `authentication.failures_per_${by}`
      })
    }
  }

  private recall(credentials: Credentials): Verdict | undefined {
    const { cache, options: { counters, now }, refusals } = this
    if (credentials.password === undefined || (refusals.size === 0 && (cache?.size ?? 0) === 0)) return undefined
    const key = credentialsKey(credentials)
    const refused = refusals.get(key, now())
    if (refused !== undefined) {
      counters.authentication_refusals_repeated_total++
      counters.authentications_denied_total++
      return refused
    }
    const found = cache?.get(key, now())
    if (found === undefined) return undefined
    counters.authentication_cache_hits_total++
    counters.authentications_allowed_total++
    return found
  }

  /**
   * Counts the verdict, and remembers it if that saves work later. `isNew` is false if `forget` was called after the
   * authenticators were asked.
   */
  private conclude(credentials: Credentials, verdict: Verdict, isNew = true): Verdict {
    const { counters, guard, now } = this.options
    if (verdict._tag === "Allow") {
      counters.authentications_allowed_total++
      if (verdict.by === "anonymous") counters.authentications_anonymous_total++
      guard.succeeded(credentials)
      if (isNew && this.cache !== undefined && this.cacheable.has(verdict.by) && credentials.password !== undefined) {
        this.cache.put(credentialsKey(credentials), verdict, now())
      }
      return verdict
    }
    counters.authentications_denied_total++
    if (credentials.password !== undefined && isGuess.has(verdict.reasonCode)) {
      this.countGuess(credentials, credentialsKey(credentials))
    }
    return verdict
  }
}

const isGuess: ReadonlySet<number> = new Set([ReasonCode.BadUserNameOrPassword, ReasonCode.NotAuthorized])
/** Returns the type in a name such as "password_file etc/passwd". */
const typeOf = (name: string): string => name.split(" ")[0] ?? ""

/** A refusal by the chain itself. */
const refuse = (reasonCode: number, reason: string): Verdict & Deny => ({ _tag: "Deny", reasonCode, reason, by: "" })

/** Holds the chains in force. A reload replaces them. */
export interface AuthenticationInForce {
  /** The chain of `authentication.links`. */
  chain: Authentication
  /** The chains of listeners that have authenticators of their own, by the listener's name. */
  byListener?: ReadonlyMap<string, Authentication>
}

export const chainFor = ({ byListener, chain }: AuthenticationInForce, listener: string): Authentication =>
  byListener?.get(listener) ?? chain

const secret = randomBytes(32)

/**
 * The key under which the result for a client is cached. It covers all claims of the client and all attributes from
 * the listener. It does not reveal the password, not even by guessing, because it depends on a secret of this process.
 * Each field is written with its length, so different clients never get the same key. Takes 4 µs, and has 44
 * characters.
 */
export const credentialsKey = (credentials: Credentials): string => {
  const { address, assigned, certificateName, certificateSubject, listener, password, protocolVersion, userName } =
    credentials
  // A client id that the server has chosen differs each time, so it does not count.
  const clientId = assigned === true ? undefined : credentials.clientId
  const fields = [clientId, userName, address, listener, certificateName, certificateSubject]
    .map((field) => field === undefined ? "-;" : `${field.length}:${field};`)
  const end = password === undefined ? "-" : "+"
  const hmac = createHmac("sha256", secret).update(`${fields.join("")}${protocolVersion}${end}`)
  return (password === undefined ? hmac : hmac.update(password)).digest("base64")
}

/**
 * Checks whether a superuser still is one, because a will may be published long after its CONNECT. `userKey` returns
 * `auth_users.key` of the settings in force.
 */
export const superuserCheck =
  (authentication: AuthenticationInForce, scram: Scram, userKey: () => AuthUsersSettings["key"]) =>
  ({ address = "", by, certificateName, clientId, listener = "", superuser, userName }: Subject): boolean => {
    if (!superuser) return false
    if (by === undefined) return true
    // SCRAM is not an authenticator of the chain. It uses the users of the authenticator "users".
    if (by.startsWith("SCRAM-")) return scram.isSuperuser((userKey() === "client_id" ? clientId : userName) ?? "")
    const client = { address, certificateName, clientId, listener, superuser, userName }
    return chainFor(authentication, listener).stillAllows(by, client)
  }
