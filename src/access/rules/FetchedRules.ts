// The access rules of one client in a database. They are fetched when the client first needs one, and again after a
// reload. No decision is made before they arrive. After `acl_refresh` they are fetched in the background, so no packet
// waits for that. All clients share one FetchedSource, and each connection has its own FetchedRules. If a fetch fails,
// the former rules stay. If there are none, `acl_on_failure` decides. A client has one fetch at a time.
import { Effect } from "effect"
import { AdmissionQueue } from "../../base/otp/AdmissionQueue.ts"
import { authenticatorFailing } from "../alerts.ts"
import type { SourceParts } from "../backends/Backend.ts"
import { applicantOf } from "../whenAdmitted.ts"
import { awaited } from "./AskedRules.ts"
import type { Decision, RuleFile, Subject } from "./Rule.ts"
import { type ClientRules, RuleSet } from "./RuleSet.ts"

/** The back-off after a fetch that failed, in ms. It is longer for clients that still have former rules. */
const askedAgainMillis = 1_000
const renewedAgainMillis = 10_000

interface Known {
  /** The source that fetched the rules. After a reload there is a new one. */
  readonly by: FetchedSource
  /** The rules, or a fixed decision if the fetch failed. Undefined means that the next source is asked. */
  readonly result: ClientRules | Decision | undefined
  readonly until: number
}

const hasRules = ({ result }: Known): boolean => result !== undefined && !("allowed" in result)

/** The fetched rules of connected clients. They stay over a reload. */
export type KnownRules = WeakMap<Subject, Known>

export interface FetchedSourceOptions {
  /** The type of the database, such as "postgres". */
  readonly name: string
  /** Gives the rules in the order in which they are evaluated. */
  readonly find: (subject: Subject) => Effect.Effect<RuleFile, { readonly message: string }>
  readonly onFailure: "deny" | "ignore"
  /** Infinity means only after a reload. */
  readonly refreshMillis: number
  /** The highest number of fetches at a time. More of them wait. */
  readonly fetches: number
  readonly known: KnownRules
  readonly parts: SourceParts
}

interface Fetch {
  readonly callers: Set<() => void>
  /** Undefined once the fetch has begun. */
  leave: (() => void) | undefined
}

export class FetchedSource {
  readonly file: string
  private readonly options: FetchedSourceOptions
  /** A refusal would deny a packet, so there is none. A connection has one place, and loses it when it ends. */
  private readonly queue: AdmissionQueue
  private readonly fetches = new Map<Subject, Fetch>()
  private readonly failureDecision: Decision | undefined

  constructor(options: FetchedSourceOptions) {
    const { fetches, name, onFailure } = options
    this.file = name
    this.options = options
    this.queue = new AdmissionQueue({ slots: fetches, maxWaiting: Infinity })
    this.failureDecision = onFailure === "ignore" ? undefined : {
      allowed: false,
      file: undefined,
      line: 0,
      sourceFailed: true,
      by: `${name} cannot respond (auth_${name}.acl_on_failure = "deny")`
    }
  }

  for(subject: Subject): FetchedRules {
    return new FetchedRules(this, subject)
  }

  /** Returns the rules of the last fetch, or undefined if there are none. It begins no fetch. */
  last(subject: Subject): ClientRules | undefined {
    const found = this.options.known.get(subject)
    const result = found?.by === this ? found.result : undefined
    return result === undefined || "allowed" in result ? undefined : result
  }

  /** Returns undefined if the rules have to be fetched. */
  current(subject: Subject): Known | undefined {
    const { known, parts } = this.options
    const found = known.get(subject)
    if (found?.by !== this) return undefined
    if (parts.now() < found.until) return found
    if (!hasRules(found)) return undefined
    if (!this.fetches.has(subject)) this.enter(subject)
    return found
  }

  /** Fetches the rules of a client again, unless it has never needed any or `acl_refresh` is "never". */
  refresh(subject: Subject): Effect.Effect<void> {
    const { known, refreshMillis } = this.options
    if (refreshMillis === Infinity || !known.has(subject)) return Effect.void
    return Effect.callback((resume) =>
      Effect.sync(this.fetch(subject, () => {
        const found = known.get(subject)
        // The caller comes again in time, so the client's packets need not begin a fetch too.
        if (found?.by === this && hasRules(found)) this.keep(subject, found.result, 2 * refreshMillis)
        resume(Effect.void)
      }))
    )
  }

  get refreshMillis(): number {
    return this.options.refreshMillis
  }

  /** Calls `done` when there is a result, never within this call. Returns a function that prevents the call. */
  fetch(subject: Subject, done: () => void): () => void {
    const fetch = this.fetches.get(subject) ?? this.enter(subject)
    fetch.callers.add(done)
    return () => {
      if (!fetch.callers.delete(done) || fetch.callers.size > 0 || fetch.leave === undefined) return
      fetch.leave()
      this.fetches.delete(subject)
    }
  }

  private enter(subject: Subject): Fetch {
    const { find, parts } = this.options
    const fetch: Fetch = { callers: new Set(), leave: undefined }
    const applicant = applicantOf(subject)
    const found = Effect.andThen(Effect.yieldNow, Effect.suspend(() => find(subject))).pipe(
      Effect.catchDefect((defect) => Effect.fail({ message: `internal error: ${String(defect)}` })),
      Effect.match({
        onFailure: ({ message }) => this.failed(subject, message),
        onSuccess: (file) => this.keep(subject, new RuleSet(file).for(subject), this.options.refreshMillis)
      })
    )
    const begin = (finish: () => void): void => {
      fetch.leave = undefined
      parts.fork(Effect.map(Effect.ensuring(found, Effect.sync(finish)), () => {
        this.fetches.delete(subject)
        for (const done of fetch.callers) done()
      }))
    }
    this.fetches.set(subject, fetch)
    const leave = this.queue.enter({ applicant, begin, refuse: () => {} })
    if (!applicant.isUnderWay) fetch.leave = leave
    return fetch
  }

  private keep(subject: Subject, result: Known["result"], millis: number): void {
    const { known, parts } = this.options
    known.set(subject, { by: this, result, until: parts.now() + millis })
  }

  private failed(subject: Subject, reason: string): void {
    const { known, onFailure, parts, refreshMillis } = this.options
    const before = known.get(subject)
    const field = { source: this.file, client_id: subject.clientId, reason }
    if (before !== undefined && hasRules(before)) {
      parts.log.warning("access rules not fetched again, the former ones stay", field, authenticatorFailing)
      return this.keep(subject, before.result, Math.min(refreshMillis, renewedAgainMillis))
    }
    parts.log.warning("access rules not fetched", { ...field, acl_on_failure: onFailure }, authenticatorFailing)
    this.keep(subject, this.failureDecision, askedAgainMillis)
  }
}

export class FetchedRules {
  /** The rules are fetched again from time to time, so Permissions remembers no results. */
  readonly conditional = true
  private readonly source: FetchedSource
  private readonly subject: Subject
  wanting = false
  /** True if `acl_on_failure` has decided about the last question in place of the rules. */
  hasFailed = false

  constructor(source: FetchedSource, subject: Subject) {
    this.source = source
    this.subject = subject
  }

  /** Undefined means that the next source is asked. `awaited` means that the rules have to be fetched. */
  publish(topic: string, qos: number, retain: boolean): Decision | undefined {
    const known = this.known()
    if (known === undefined) return awaited
    const { result } = known
    return result === undefined || "allowed" in result ? result : result.publish(topic, qos, retain)
  }

  subscribe(filter: string, qos: number, denyCovers: boolean): Decision | undefined {
    const known = this.known()
    if (known === undefined) return awaited
    const { result } = known
    return result === undefined || "allowed" in result ? result : result.subscribe(filter, qos, denyCovers)
  }

  /** Returns undefined if no rules were missing. */
  fetch(done: () => void): (() => void) | undefined {
    if (!this.wanting) return undefined
    this.wanting = false
    return this.source.fetch(this.subject, done)
  }

  private known(): Known | undefined {
    const known = this.source.current(this.subject)
    if (known === undefined) this.wanting = true
    this.hasFailed = known !== undefined && !hasRules(known)
    return known
  }
}
