// The authentication chain finds out who a client is. It asks its authenticators in order, until one allows or denies.
// A reload makes a new chain that replaces this one. If no authenticator needs time, the result is returned at once. A
// client that no authenticator allows is refused. A failure, an exception or a time-out never counts as an allow.
// Work that has begun is not lost if its client leaves: the next attempt takes it over, or finds its result in the cache.
import { Effect } from "effect"
import { createHmac, randomBytes } from "node:crypto"
import type { Applicant } from "../../base/otp/AdmissionQueue.ts"
import { increment } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { TtlCache } from "../../base/std/TtlCache.ts"
import type { AuthUsersSettings } from "../../config/sections/authenticators/users.ts"
import type { AuthenticationSettings } from "../../config/Settings.ts"
import { shortUserName, tenantNameOf } from "../../config/tenantNames.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Histogram } from "../../metrics/Histogram.ts"
import { timed } from "../../metrics/timed.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { authenticatorFailing, strangersRefused } from "../alerts.ts"
import type { Subject } from "../rules/Rule.ts"
import type { Scram } from "../scram/Scram.ts"
import { isNamedByAuthenticator, type TenantGate } from "../tenants/TenantGate.ts"
import { isStoredLogin } from "../users/User.ts"
import { applicantOf, CurrentApplicant, loginWaitMillis } from "../whenAdmitted.ts"
import {
  type AdmittedClient,
  type Authenticator,
  type AuthenticatorFailure,
  authenticatorFailure,
  type AuthResult,
  type Credentials,
  type Deny,
  deny,
  type Ignore,
  ignore,
  ownerLogin,
  type Verdict
} from "./Authenticator.ts"
import type { FailureGuard } from "./FailureGuard.ts"
import type { KeptLogin } from "./KeptLogin.ts"
import { isGenerated } from "./passwords/PasswordHash.ts"
import { verifyAtOnce } from "./passwords/verifyPassword.ts"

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
  /** Tells the operator that a client was refused because of this setting. */
  readonly onOverload?: ((limit: string) => void) | undefined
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
  readonly ignored: Ignore
}

/** The work of the chain for one set of credentials. */
interface Inquiry {
  readonly applicant: Applicant
  /** Undefined while no client waits for the result. */
  done: ((verdict: Verdict) => void) | undefined
  /** Its key among the abandoned inquiries. */
  key: string | undefined
  isOver: boolean
  stop: () => void
}

const failedToRespond: Ignore = { _tag: "Ignore", cause: "authenticator_failed" }

/** The first cause counts, except that an authenticator that has failed might have known the client. */
const ignoredAfter = (earlier: Ignore, later: Ignore): Ignore => {
  if (earlier === ignore) return later
  const cause = later.cause === "authenticator_failed" ? later.cause : earlier.cause ?? later.cause
  const hint = earlier.hint ?? later.hint
  return { _tag: "Ignore", ...cause && { cause }, ...hint && { hint } }
}

/**
 * A client has one connection. If more connections wait with the same client id, somebody is probably guessing
 * passwords.
 */
const waitingPerClientId = 2

const shortestExtensionMillis = 10

/** Remembers allowed clients by their `credentialsKey`, so one that soon connects again needs no hash or request. */
export class VerifiedCache extends TtlCache<Verdict> {
  constructor(capacity: number, ttlMillis: number) {
    super(capacity, ttlMillis, (_, { value }) => value._tag === "Allow" ? value.tenant : undefined)
  }

  /** `now` is a time of the broker's clock, but the expiry of a verdict is a time of the system clock. */
  put(key: string, verdict: Verdict, now: number, systemTime = Date.now()): void {
    if (verdict._tag === "Allow") this.set(key, verdict, now, (verdict.expiresAt ?? Infinity) - systemTime)
  }
}

/** Most keys of refusals are never asked for again, so each new one frees those that have expired. */
export class RefusalCache extends TtlCache<Verdict> {
  constructor(capacity: number, ttlMillis: number) {
    super(capacity, ttlMillis, { unshared: "a refused client has proved no tenant" })
  }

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
  /** Inquiries that go on without their client, by `credentialsKey`. The slots of the queues bound their number. */
  private readonly abandoned = new Map<string, Inquiry>()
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
    this.abandoned.clear()
  }

  /**
   * Says whether a connected client may stay. `by` is the authenticator that allowed it, in this chain or in a former
   * one.
   */
  stillAllows(by: string, who: AdmittedClient): boolean {
    if (by === ownerLogin.by) return true
    const { tenant, userName } = who
    // Only the store has qualified names.
    const asKnown = tenant && userName && !isStoredLogin(by)
      ? { ...who, userName: shortUserName(userName, tenant) }
      : who
    const authenticator = this.successorOf(by)
    return authenticator !== undefined && authenticator.stillAllows?.(asKnown) !== false
  }

  /** False if the authenticator of a connected client would now name another tenant, or find it in another way. */
  keepsTenant(client: Subject): boolean {
    const authenticator = this.successorOf(client.by ?? "")
    if (authenticator === undefined) return true
    const named = isNamedByAuthenticator(client) ? client : undefined
    return authenticator.keepsTenant?.(named?.tenant && tenantNameOf(named.tenant), client) ??
      authenticator.tenantSource === named?.tenantSource
  }

  /** Gives the reason why a connected client must go. A failure raises an alert, and gives none. */
  lookUp(by: string, login: KeptLogin): Effect.Effect<string | undefined> {
    return Effect.suspend(() => this.successorOf(by)?.lookUp?.(login) ?? Effect.undefined).pipe(
      Effect.catchDefect((defect) => Effect.fail(authenticatorFailure(`internal error: ${String(defect)}`))),
      Effect.catch(({ message: reason }) => {
        this.options.log.warning(
          "user not looked up again, its client stays",
          { link: by, reason },
          authenticatorFailing
        )
        return Effect.undefined
      })
    )
  }

  has(by: string): boolean {
    return this.successorOf(by) !== undefined
  }

  private successorOf(by: string): Authenticator | undefined {
    const type = typeOf(by)
    return this.authenticators.find(({ name }) => typeOf(name) === type)
  }

  get verifiesTokens(): boolean {
    return this.authenticators.some(({ verifiesTokens }) => verifiesTokens)
  }

  /** `done` is called only if `Awaited` was returned. */
  ask(credentials: Credentials, done: (verdict: Verdict) => void): Verdict | Awaited {
    const known = this.recall(credentials)
    if (known !== undefined) return known
    const paused = credentials.password === undefined ? undefined : this.pauseOf(credentials)
    if (paused !== undefined) return paused
    const abandoned = this.abandoned.size === 0 ? undefined : this.abandoned.get(credentialsKey(credentials))
    if (abandoned !== undefined) return this.attend(abandoned, credentials, done)
    const first = this.askFrom(0, credentials)
    if (first._tag === "Asked") return this.await(first, credentials, done)
    // A chain with a cacheable authenticator may have computed a cheap hash.
    if (first._tag === "Deny" && ((this.cacheable.size > 0 && first.by !== "anonymous") || first.isCostly === true)) {
      this.rememberRefusal(credentials, first)
    }
    return this.conclude(credentials, first)
  }

  /** The same credentials are refused without a check for `refusalTtlMillis`, if the verdict is about them. */
  rememberRefusal(credentials: Credentials, verdict: Verdict): void {
    if (credentials.password === undefined || !isGuess(verdict)) return
    this.refusals.put(credentialsKey(credentials), verdict, this.options.now())
  }

  private await(first: Asked, credentials: Credentials, done: (verdict: Verdict) => void): Verdict | Awaited {
    const { counters, fork, guard, maxWaiting, onOverload, timeoutMillis } = this.options
    const client = guard.waitingKeyOf(credentials)
    if (client !== undefined && (this.waitingFor.get(client) ?? 0) >= waitingPerClientId) {
      counters.authentications_busy_total++
      return this.conclude(credentials, atOwnLimit("others with this client id wait already"))
    }
    if (this.load.waiting >= maxWaiting) {
      onOverload?.("authentication.max_waiting")
      counters.authentications_busy_total++
      return this.conclude(
        credentials,
        refuse(ReasonCode.ServerBusy, "authentication.max_waiting clients wait already")
      )
    }
    const applicant = applicantOf(credentials, loginWaitMillis(timeoutMillis))
    const authenticator = this.authenticators[first.index]
    const busy = authenticator?.refusalOf?.(applicant)
    if (busy !== undefined) return this.conclude(credentials, { ...busy, by: authenticator?.name ?? "" })
    this.waiting++
    this.load.waiting++
    const { forgotten } = this
    const inquiry: Inquiry = { applicant, done: undefined, key: undefined, isOver: false, stop: () => {} }
    const awaited = this.attend(inquiry, credentials, done)
    const asking = Effect.provideService(this.askRest(first, credentials, applicant), CurrentApplicant, applicant)
    inquiry.stop = fork(Effect.map(asking, (verdict) => {
      if (inquiry.isOver) return
      this.end(inquiry)
      const isNew = forgotten === this.forgotten
      if (isNew) this.rememberRefusal(credentials, verdict)
      this.conclude(credentials, verdict, isNew)
      inquiry.done?.(verdict)
    }))
    return awaited
  }

  /** Lets a client wait for the result of an inquiry. */
  private attend(inquiry: Inquiry, credentials: Credentials, done: (verdict: Verdict) => void): Awaited {
    const client = this.options.guard.waitingKeyOf(credentials)
    const { forgotten } = this
    this.withdraw(inquiry)
    if (client !== undefined) increment(this.waitingFor, client)
    const leave = (): void => {
      inquiry.done = undefined
      if (client === undefined) return
      const left = (this.waitingFor.get(client) ?? 1) - 1
      if (left === 0) this.waitingFor.delete(client)
      else this.waitingFor.set(client, left)
    }
    const respond = inquiry.done = (verdict: Verdict): void => {
      leave()
      done(verdict)
    }
    const cancel = (): void => {
      if (inquiry.done !== respond) return
      leave()
      if (inquiry.applicant.isUnderWay && forgotten === this.forgotten) {
        this.abandoned.set(inquiry.key = credentialsKey(credentials), inquiry)
        return
      }
      this.end(inquiry)
      inquiry.stop()
    }
    return { _tag: "Awaited", cancel }
  }

  /** No further client can take the inquiry over. */
  private withdraw(inquiry: Inquiry): void {
    if (inquiry.key !== undefined && this.abandoned.get(inquiry.key) === inquiry) this.abandoned.delete(inquiry.key)
  }

  private end(inquiry: Inquiry): void {
    invariant(!inquiry.isOver, "an inquiry is counted out once")
    inquiry.isOver = true
    this.withdraw(inquiry)
    this.load.waiting--
    if (--this.waiting === 0) this.whenIdle?.()
  }

  /** Asks the authenticators from `index` on, up to the first that needs time. */
  private askFrom(index: number, credentials: Credentials, earlier = ignore): Verdict | Asked {
    let ignored = earlier
    for (let i = index; i < this.authenticators.length; i++) {
      const authenticator = this.authenticators[i]
      if (authenticator === undefined || authenticator.concerns?.(credentials) === false) continue
      if (this.maySkip(i, credentials)) continue
      const result = this.check(authenticator, i, credentials)
      if (Effect.isEffect(result)) return { _tag: "Asked", index: i, result, ignored }
      if (result._tag !== "Ignore") return { ...result, by: authenticator.name }
      ignored = ignoredAfter(ignored, result)
    }
    const { cause, hint } = ignored
    const reason = this.options.unknownClientReason(credentials) + (hint === undefined ? "" : `. ${hint}`)
    // [MQTT5-3.1.4-2] [MQTT-3.1.4-2]
    const reasonCode = credentials.userName === undefined ? ReasonCode.NotAuthorized : ReasonCode.BadUserNameOrPassword
    return { ...refuse(reasonCode, reason), ...cause && { cause } }
  }

  /**
   * An authenticator that does not know a user checks a decoy hash, which may be slow. A client with the right
   * generated password of a later authenticator does not wait for that.
   */
  private maySkip(index: number, credentials: Credentials): boolean {
    const { authenticators } = this
    const { password } = credentials
    const hashOf = authenticators[index]?.hashOf
    if (password === undefined || hashOf === undefined || index === authenticators.length - 1) return false
    return hashOf(credentials) === undefined && this.hasGeneratedPassword(credentials, index + 1)
  }

  /** True if the password is right, and generated. Nobody can guess such a password, and its check is cheap. */
  private hasGeneratedPassword(credentials: Credentials, from = 0): boolean {
    const { password } = credentials
    return password !== undefined && this.authenticators.slice(from).some(({ hashOf }) => {
      const hash = hashOf?.(credentials)
      return hash !== undefined && isGenerated(hash) && verifyAtOnce(hash, password) === true
    })
  }

  private askRest(first: Asked, credentials: Credentials, applicant: Applicant): Effect.Effect<Verdict> {
    return Effect.gen({ self: this }, function* () {
      let asked = first
      // An Ignore without a cause may be the response to a wrong password.
      let mayBeChecked = false
      for (;;) {
        const by = this.authenticators[asked.index]?.name ?? ""
        const result = yield* this.withTimeout(by, asked.result, applicant)
        if (result._tag !== "Ignore") return { ...result, by }
        mayBeChecked ||= result.cause === undefined
        const next = this.askFrom(asked.index + 1, credentials, ignoredAfter(asked.ignored, result))
        if (next._tag === "Deny" && next.cause === "authenticator_failed" && !mayBeChecked) {
          return { ...next, isNoGuess: true }
        }
        if (next._tag !== "Asked") return next
        asked = next
      }
    })
  }

  /** The time in queues does not count. So an overload is no failure, and work that begins late has its full time. */
  private withTimeout(
    by: string,
    result: Effect.Effect<AuthResult, AuthenticatorFailure>,
    applicant: Applicant
  ): Effect.Effect<AuthResult> {
    const late = (millis: number, waited: number): Effect.Effect<never, AuthenticatorFailure> =>
      Effect.flatMap(Effect.sleep(millis), () => {
        const { waitedMillis } = applicant
        return waitedMillis > waited
          ? late(Math.max(shortestExtensionMillis, waitedMillis - waited), waitedMillis)
          : Effect.fail(authenticatorFailure("no response within authentication.timeout"))
      })
    return Effect.raceFirst(result, late(this.options.timeoutMillis, applicant.waitedMillis)).pipe(
      Effect.catchDefect((defect) => Effect.fail(authenticatorFailure(`internal error: ${String(defect)}`))),
      Effect.catch(({ isBusy, message }) =>
        Effect.sync(() => isBusy === true ? deny(ReasonCode.ServerBusy, message) : this.failed(by, message))
      )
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
    log.warning("authenticator failed", { link: by, reason: message, on_failure: onFailure }, authenticatorFailing)
    if (onFailure === "ignore") return failedToRespond
    return refuse(ReasonCode.ServerUnavailable, `${by} cannot respond (authentication.on_failure = "deny")`)
  }

  /** Returns a refusal if the address or client id is paused because of wrong passwords, and counts it. */
  pauseOf(credentials: Credentials): Verdict & Deny | undefined {
    const { counters, guard, now } = this.options
    const paused = credentials.isRecheck === true ? undefined : guard.pauseOf(credentials, now())
    if (paused === undefined || (paused === "client_id" && this.hasGeneratedPassword(credentials))) return undefined
    counters.authentications_paused_total++
    counters.authentications_denied_total++
    const until = new Date(guard.endOfPause(credentials, paused)).toISOString()
    const pause = `this ${paused.replace("_", " ")} is paused until ${until}`
    return {
      ...atOwnLimit(`${pause}, after too many wrong passwords (authentication.failures_per_${paused})`),
      cause: "paused"
    }
  }

  /** Counts a failed attempt. `guess` is the same for equal attempts and reveals nothing about the password. */
  countGuess(credentials: Credentials, guess: string): void {
    const { guard, log, now } = this.options
    for (const { by, key } of guard.failed(credentials, guess, now())) {
      log.warning("too many wrong passwords, refused for a while", {
        [by]: key,
        limit: `authentication.failures_per_${by}`
      }, strangersRefused)
    }
  }

  /** Returns the result of an equal attempt a moment ago, and counts it. */
  recall(credentials: Credentials): Verdict | undefined {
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
      guard.succeeded(credentials, now())
      if (isNew && this.cache !== undefined && this.cacheable.has(verdict.by) && credentials.password !== undefined) {
        this.cache.put(credentialsKey(credentials), verdict, now())
      }
      return verdict
    }
    counters.authentications_denied_total++
    if (credentials.password !== undefined && isGuess(verdict)) {
      this.countGuess(credentials, credentialsKey(credentials))
    }
    return verdict
  }
}

const isGuess = (verdict: Verdict): boolean =>
  verdict._tag === "Deny" && verdict.isNoGuess !== true &&
  (verdict.reasonCode === ReasonCode.BadUserNameOrPassword || verdict.reasonCode === ReasonCode.NotAuthorized)

/** Returns the type in a name such as "password_file etc/passwd". */
const typeOf = (name: string): string => name.split(" ")[0] ?? ""

/** A refusal by the chain itself. */
const refuse = (reasonCode: number, reason: string): Verdict & Deny => ({ _tag: "Deny", reasonCode, reason, by: "" })

const atOwnLimit = (reason: string): Verdict & Deny => ({ ...refuse(ReasonCode.ServerBusy, reason), blame: "client" })

/** Holds the chains in force. A reload replaces them. */
export interface AuthenticationInForce {
  /** The chain of `authentication.links`. */
  chain: Authentication
  /** The chains of listeners that have authenticators of their own, by the listener's name. */
  byListener?: ReadonlyMap<string, Authentication>
  /** Refuses a disabled or bound user. It follows the chain, so it holds for each authenticator and cached result. */
  refusalOfUser?: (
    client: Pick<Subject, "certificateName" | "clientId" | "tenant" | "userName">
  ) => MqttRefusal | undefined
  /** All chains share it. */
  guard?: FailureGuard
  /** Says whether a stored user binds this client to its client id. */
  isBound?: (client: Pick<Subject, "by" | "certificateName" | "clientId" | "tenant" | "userName">) => boolean
  /** Gives the clients of these chains their tenants. */
  tenantGate?: TenantGate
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
  const fields = [clientId, userName, address, listener, certificateName, certificateSubject, credentials.storedHash]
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
  (
    { address = "", by, certificateName, clientId, listener = "", login, superuser, tenant, userName }: Subject
  ): boolean => {
    if (!superuser || login?.isRevoked === true) return false
    if (by === undefined) return true
    // SCRAM is not an authenticator of the chain. It uses the users of the authenticator "users".
    if (by.startsWith("SCRAM-")) return scram.isSuperuser((userKey() === "client_id" ? clientId : userName) ?? "")
    const client = { address, certificateName, clientId, listener, superuser, tenant, userName }
    return chainFor(authentication, listener).stillAllows(by, client)
  }
