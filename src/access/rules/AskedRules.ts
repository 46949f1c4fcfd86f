// Lets a service decide what one client may do. The service is asked for each action and topic, and its results are
// kept for a while. This object belongs to the Permissions object of a connection.
// Invariants: an expired result is never used. The number of kept results is bounded. A result that the connection
// waits for is kept until it was used, whatever the limit.
import { evictOldest } from "../../base/std/collections.ts"
import type { Action, Decision, Subject } from "./Rule.ts"

export interface RuleQuestion {
  readonly action: Action
  /** If the action is "subscribe", this is a filter without `$share/…` and the like. */
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
}

export interface FetchedDecision {
  /** Undefined means that the next source is asked. */
  readonly decision: Decision | undefined
  /** False if the service did not respond, so the question is asked again next time. */
  readonly keeps: boolean
  /** True if `decision` comes from the setting for failures. */
  readonly hasFailed?: true
}

/** A source of rules that has to be asked. All clients share one. */
export interface AskedSource {
  readonly file: string
  /** For a source that may know the result at once. If it returns `awaited`, `fetch` gets the same question object. */
  decideNow?(subject: Subject, question: RuleQuestion): Decision | undefined
  /** Decides each question through `onResult`, in any order, then calls `done`. Returns a function that stops it. */
  fetch(
    subject: Subject,
    questions: ReadonlyArray<RuleQuestion>,
    onResult: (question: RuleQuestion, result: FetchedDecision) => void,
    done: () => void
  ): () => void
  /** In ms, by the node's own clock. */
  now(): number
  /** The number of results that a connection keeps. 0 keeps none. */
  readonly cacheSize: number
  /** In ms. 0 keeps no result. */
  readonly cacheMillis: number
}

/** Stands for a result that has to be fetched first. The caller then calls `Permissions.fetch` and asks again. */
export const awaited: Decision = { allowed: false, file: undefined, line: 0, by: "a result that is still to come" }

interface Kept {
  readonly decision: Decision | undefined
  readonly until: number
}

export class AskedRules {
  /** This class has its own cache, with an expiry and a size limit. So Permissions must not cache its results. */
  readonly conditional = true
  /** True if the service has not responded to the last question. */
  hasFailed = false
  private readonly source: AskedSource
  private readonly subject: Subject
  private readonly kept = new Map<string, Kept>()
  private readonly taken = new Map<string, FetchedDecision>()
  private readonly wanted = new Map<string, RuleQuestion>()

  constructor(source: AskedSource, subject: Subject) {
    this.source = source
    this.subject = subject
  }

  /** Undefined means that the next source is asked. `awaited` means that the result has to be fetched. */
  publish(topic: string, qos: number, retain: boolean): Decision | undefined {
    return this.decide("publish", topic, qos, retain)
  }

  subscribe(filter: string, qos: number): Decision | undefined {
    return this.decide("subscribe", filter, qos, false)
  }

  get wanting(): boolean {
    return this.wanted.size > 0
  }

  /** Fetches the results that were missing. Returns undefined if no result was missing. */
  fetch(done: () => void): (() => void) | undefined {
    if (this.wanted.size === 0) return undefined
    const questions = [...this.wanted.values()]
    this.wanted.clear()
    return this.source.fetch(this.subject, questions, (question, result) => this.keep(question, result), done)
  }

  /** Called after the connection has used the results for which it waited. */
  settle(): void {
    this.taken.clear()
  }

  private decide(action: Action, topic: string, qos: number, retain: boolean): Decision | undefined {
    const key = keyOf(action, topic, qos, retain)
    const kept = this.kept.get(key)
    this.hasFailed = false
    if (kept !== undefined && kept.until > this.source.now()) return kept.decision
    const taken = this.taken.get(key)
    if (taken !== undefined) {
      this.hasFailed = taken.hasFailed === true
      return taken.decision
    }
    const question = { action, topic, qos, retain }
    const result = this.source.decideNow === undefined ? awaited : this.source.decideNow(this.subject, question)
    if (result === awaited) this.wanted.set(key, question)
    return result
  }

  private keep({ action, qos, retain, topic }: RuleQuestion, result: FetchedDecision): void {
    const { decision, keeps } = result
    const { cacheMillis, cacheSize } = this.source
    const key = keyOf(action, topic, qos, retain)
    this.taken.set(key, result)
    if (!keeps || cacheMillis === 0 || cacheSize === 0) return
    this.kept.delete(key)
    this.kept.set(key, { decision, until: this.source.now() + cacheMillis })
    evictOldest(this.kept, cacheSize)
  }
}

const keyOf = (action: Action, topic: string, qos: number, retain: boolean): string =>
  `${action === "publish" ? "p" : "s"}${qos}${retain ? "r" : "-"}${topic}`
