// The results of one message rule that wait for its channel. The pause between two notifications grows while the same
// publishers go on, so a sensor that reports each second makes few. Plain code without a timer.
// Invariant: each result counts in exactly one notification. Unless the channel works, it stays in the rule's queue.
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import type { RuleNotice } from "./Channel.ts"
import { groupMillis } from "./NotificationLog.ts"

export interface RuleResult {
  readonly id: string
  /** The client and the topic. */
  readonly source: string
  readonly text: string
  /** Deletes the result from the rule's queue. */
  readonly done: () => void
}

export const shortestPauseMillis = 60_000
/** A source that is silent for twice this time counts as new again. */
export const longestPauseMillis = 60 * 60_000
export const maxTexts = 10
const maxSources = 10_000

/** The results of one notification. */
class Batch {
  count = 0
  since = Infinity
  readonly held = new Map<string, RuleResult>()
  readonly first: Array<string> = []
  /** The last text of the first sources, and of the new ones. */
  readonly bySource = new Map<string, { readonly text: string; readonly isNew: boolean }>()
  hasNewSource = false

  note(source: string, text: string, isNew: boolean): void {
    const known = this.bySource.get(source)
    this.hasNewSource ||= isNew
    if (known === undefined && this.bySource.size >= maxTexts) {
      const old = isNew ? [...this.bySource].find(([, one]) => !one.isNew) : undefined
      if (old === undefined) return
      this.bySource.delete(old[0])
    }
    this.bySource.set(source, { text, isNew: isNew || known?.isNew === true })
  }
}

export class RuleResults {
  /** While the channel works, further results leave the rule's queue at once. So the throttle cannot fill it. */
  maxHeld = 1
  private doesChannelWork = false
  private readonly rule: string
  private waiting = new Batch()
  /** On its way to the channel. */
  private sending: Batch | undefined
  /** The time of each source's last result. */
  private readonly sources = new BoundedMap<string, number>(maxSources, {
    unshared: "only the operator gets notifications"
  })
  private sentAt = -Infinity
  private pauseMillis = shortestPauseMillis

  constructor(rule: string) {
    this.rule = rule
  }

  get count(): number {
    return this.waiting.count + (this.sending?.count ?? 0)
  }

  /** Infinity if no result waits. */
  get dueAt(): number {
    const { hasNewSource, since } = this.waiting
    return Math.max(since + groupMillis, this.sentAt + (hasNewSource ? shortestPauseMillis : this.pauseMillis))
  }

  add(result: RuleResult, now: number): void {
    const { sending, waiting } = this
    const { id, source, text } = result
    // A new reader of the queue gets the held results again.
    const holder = [waiting, sending].find((batch) => batch?.held.has(id))
    if (holder !== undefined) holder.held.set(id, result)
    else {
      if (this.doesChannelWork && waiting.held.size >= this.maxHeld) result.done()
      else waiting.held.set(id, result)
      if (++waiting.count <= maxTexts) waiting.first.push(text)
      waiting.since = Math.min(waiting.since, now)
      waiting.note(source, text, now - (this.sources.get(source) ?? -Infinity) > 2 * longestPauseMillis)
      this.sources.set(source, now)
    }
  }

  /** Begins a notification. `sent` or `failed` has to follow. `id` is the same in a retry with the same results. */
  take(): { readonly id: string; readonly notice: RuleNotice } {
    const { bySource, count, first, since } = this.sending = this.waiting
    this.waiting = new Batch()
    const texts = count <= maxTexts ? [...first] : [...bySource.values()].map(({ text }) => text)
    return { id: `${this.rule} ${since} ${count}`, notice: { rule: this.rule, texts, count } }
  }

  sent(now: number): void {
    const { sending } = this
    if (sending === undefined) return
    this.sending = undefined
    const isCalm = now - this.sentAt > 2 * longestPauseMillis
    this.pauseMillis = isCalm ? shortestPauseMillis : Math.min(longestPauseMillis, this.pauseMillis * 4)
    this.sentAt = now
    this.doesChannelWork = true
    for (const { done } of sending.held.values()) done()
  }

  failed(): void {
    const { sending, waiting: later } = this
    if (sending === undefined) return
    this.sending = undefined
    this.doesChannelWork = false
    this.waiting = sending
    sending.count += later.count
    sending.first.push(...later.first.slice(0, maxTexts - sending.first.length))
    for (const [id, result] of later.held) sending.held.set(id, result)
    for (const [source, { isNew, text }] of later.bySource) sending.note(source, text, isNew)
  }
}
