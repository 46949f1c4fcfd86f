// Decides when one channel gets its next notification from this node: after the throttle, after the back-off of a
// failure, and only if no other node is to send it. Plain code without a timer and without I/O.
// Invariant: at most one notification is on its way. A failed one changes nothing, so a retry has all that waits then.
import { createHash } from "node:crypto"
import { backoffMillis, withJitter } from "../../../base/std/backoff.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { ChannelFailed, Notification } from "./Channel.ts"
import { type Changes, NotificationLog } from "./NotificationLog.ts"
import type { RuleResults } from "./RuleResults.ts"
import { allowedAt } from "./throttle.ts"

/** What a node tells the others about its sender. A "failing" one lets them try. */
export type Readiness = "ready" | "sending" | "failing" | "stopping"

/** Another node that has the same channel. */
export interface Rival {
  readonly node: string
  readonly readiness: Readiness
}

export interface Failure {
  readonly reason: string
  readonly since: number
  readonly retryAt: number
  readonly attempts: number
  readonly isPermanent: boolean
}

export interface Attempt {
  readonly notification: Notification
  readonly changes: Changes
  readonly results: ReadonlyArray<RuleResults>
}

export const firstRetryMillis = 5_000
export const lastRetryMillis = 5 * 60_000
const longestRetryAfterMillis = 60 * 60_000
/** A node sends what another one has left for this long. Their filters may differ. */
export const takeOverMillis = 2 * 60_000

export class Sender {
  readonly log = new NotificationLog()
  isWanted: (row: AlertRow) => boolean = () => true
  refreshMillis = Infinity
  failure: Failure | undefined
  /** Notifications of this node since its start. */
  sent = 0
  failed = 0
  private readonly name: string
  private readonly node: string
  private readonly results: ReadonlySet<RuleResults>
  private isSending = false
  /** Since when this node leaves due alerts to another one. */
  private leftSince: number | undefined

  constructor(name: string, node: string, results: ReadonlySet<RuleResults>) {
    this.results = results
    this.name = name
    this.node = node
  }

  get readiness(): Readiness {
    return this.isSending ? "sending" : this.failure === undefined ? "ready" : "failing"
  }

  /** The changes of alerts and the results of message rules that the channel has not got yet. */
  get waiting(): number {
    return this.log.waiting.length + sumOf(this.results, ({ count }) => count)
  }

  /** Infinity while nothing waits, or while a notification is on its way. */
  get dueAt(): number {
    if (this.isSending) return Infinity
    const results = Math.min(...[...this.results].map(({ dueAt }) => dueAt))
    const first = Math.min(this.log.dueAt(), this.refreshAt, Math.max(results, allowedAt(this.log.fullAt, "routine")))
    return Math.max(first, this.failure?.retryAt ?? 0)
  }

  /** Ends a failure once nothing is left to send, because another node has sent it or an operator has silenced it. */
  settle(now: number): void {
    if (!this.isSending && this.waiting === 0 && now < this.refreshAt) this.failure = undefined
  }

  /** Ends the back-off, because the operator may have repaired something. */
  retryNow(): void {
    this.failure &&= { ...this.failure, retryAt: 0 }
  }

  /**
   * Begins the notification that is due, if there is one. `end` has to follow. The last attempt before a stop waits for
   * nothing but the throttle.
   */
  begin(rivals: ReadonlyArray<Rival>, now: number, systemTime: number, isLast = false): Attempt | undefined {
    const { log } = this
    const areChangesDue = log.dueAt(!isLast) <= now
    const isLeader = this.leads(rivals, areChangesDue || this.refreshAt <= now, now)
    if (this.isSending || (!isLast && now < (this.failure?.retryAt ?? 0))) return undefined
    const changes = isLeader && areChangesDue ? log.readyAt(isLast ? Infinity : now) : []
    const hasToken = changes.length > 0 || allowedAt(log.fullAt, "routine") <= now
    const results = [...this.results].filter(({ count, dueAt }) => hasToken && (isLast ? count > 0 : dueAt <= now))
    const isRefresh = changes.length + results.length === 0
    if (isRefresh && !isLeader) return undefined
    this.isSending = true
    const taken = results.map((one) => one.take())
    const identity = [this.name, log.identify(changes), ...taken.map(({ id }) => id), isRefresh ? log.sentAt : ""]
    const notification = {
      id: createHash("sha256").update(identity.join("\n")).digest("hex").slice(0, 24),
      node: this.node,
      ...log.listsOf(changes, systemTime),
      notices: taken.map(({ notice }) => notice),
      isTest: false
    }
    return { notification, changes, results }
  }

  /** `random` is in [0, 1). */
  end({ changes, results }: Attempt, error: ChannelFailed | undefined, now: number, random: number): void {
    this.isSending = false
    this.leftSince = undefined
    if (error === undefined) {
      this.log.sent(changes, changes.length + results.length === 0, now)
      for (const one of results) one.sent(now)
      this.failure = undefined
      this.sent++
      return
    }
    for (const one of results) one.failed()
    const { isPermanent, message: reason, retryAfterMillis = 0 } = error
    const { attempts = 0, since = now } = this.failure ?? {}
    const backoff = isPermanent ? lastRetryMillis : backoffMillis(firstRetryMillis, lastRetryMillis, attempts)
    const delay = Math.max(withJitter(backoff, 0.2, random), Math.min(retryAfterMillis, longestRetryAfterMillis))
    this.failure = { reason, since, retryAt: now + delay, attempts: attempts + 1, isPermanent }
    this.failed++
  }

  private get refreshAt(): number {
    return this.log.openCount === 0 ? Infinity : this.log.sentAt + this.refreshMillis / 2
  }

  /** The ready node with the first name sends. If all fail, each one tries. */
  private leads(rivals: ReadonlyArray<Rival>, isDue: boolean, now: number): boolean {
    const ahead = rivals.filter(({ node, readiness }) =>
      readiness === "sending" || (readiness === "ready" && (node < this.node || this.failure !== undefined))
    )
    this.leftSince = isDue ? this.leftSince ?? now : undefined
    return now - (this.leftSince ?? Infinity) >= ahead.length * takeOverMillis
  }
}
