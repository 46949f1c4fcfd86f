// Condenses the events of one log message. A lasting condition gets one line when it begins, a summary at intervals
// that double, and one line when it ends. A new subject, such as another client, gets its own first line from a token
// bucket. Plain code without a timer. All times are in ms.
// Invariant: each event is one line, or is counted in the `times` of exactly one summary.
import { TokenBucket } from "../base/std/TokenBucket.ts"

/** Flat, with names in snake_case, and without payloads and passwords. */
export type LogFields = Readonly<Record<string, string | number | boolean | undefined>>

const dayMillis = 86_400_000
/** In multiples of `log.repeat_interval`, and at most a day. The default makes them a minute, an hour and a day. */
const spans = { shortestQuiet: 6, longestQuiet: 360, longestInterval: 8_640 }
/** The bucket for first lines holds this many, and gains one in each `longestQuiet`. */
const firstLines = 100
const maxSubjects = 200
/** Up to this many subjects get a summary each. */
const maxSummaries = 5

/** Events that no line has reported yet. */
interface Tally {
  times: number
  /** The sum of their fields `messages`. */
  messages: number
  lastAt: number
  latest: LogFields
}

const noFields: LogFields = {}
const newTally = (lastAt: number): Tally => ({ times: 0, messages: 0, lastAt, latest: noFields })

export class Condition {
  /** When `settle` has to be called next. Infinity while the condition does not last. */
  dueAt = Infinity
  private readonly write: (fields: LogFields, hasEnded: boolean) => void
  private readonly shortestInterval: number
  private readonly bucket: TokenBucket
  /** The subjects that have got a first line. `others` stands for the rest. */
  private readonly subjects = new Map<string, Tally>()
  private readonly others = newTally(0)
  private interval: number
  private summaryAt = 0
  private beganAt = 0
  private lastAt = -Infinity
  private total = 0
  private hasSummary = false

  constructor(write: (fields: LogFields, hasEnded: boolean) => void, shortestInterval: number, now: number) {
    this.write = write
    this.interval = this.shortestInterval = shortestInterval
    this.bucket = new TokenBucket(1000 / this.span("longestQuiet"), firstLines, now)
  }

  /** An event without a subject is never a repeat, so only the bucket limits it. */
  add(subject: string | undefined, fields: LogFields, now: number): void {
    const begins = this.dueAt === Infinity
    if (begins) this.begin(now)
    this.lastAt = now
    this.total++
    let tally = subject === undefined ? undefined : this.subjects.get(subject)
    const isNew = tally === undefined || (tally.times === 0 && now - tally.lastAt >= this.quietMillis)
    if (isNew && (this.bucket.take(1, now) || begins)) {
      if (subject !== undefined && this.subjects.size < maxSubjects) this.subjects.set(subject, newTally(now))
      if (tally !== undefined) tally.lastAt = now
      return this.write(fields, false)
    }
    tally ??= this.others
    tally.times++
    tally.lastAt = now
    tally.latest = fields
    if (typeof fields["messages"] === "number") tally.messages += fields["messages"]
  }

  /** Writes the lines that are due. */
  settle(now: number): void {
    if (now < this.dueAt) return
    if (now - this.lastAt >= this.quietMillis) return this.end(now)
    if (now >= this.summaryAt) {
      this.summarize(now)
      this.lengthen(now)
      for (const [subject, { lastAt }] of this.subjects) {
        if (now - lastAt >= this.quietMillis) this.subjects.delete(subject)
      }
    }
    this.dueAt = Math.min(this.summaryAt, this.lastAt + this.quietMillis)
  }

  /** Reports all events that were only counted. */
  summarize(now: number): void {
    const tallies = [...this.subjects.values(), this.others].filter(({ times }) => times > 0)
    for (const group of tallies.length > maxSummaries ? [tallies] : tallies.map((tally) => [tally])) {
      const { lastAt, latest } = group.reduce((one, other) => other.lastAt >= one.lastAt ? other : one)
      const sum = { times: 0, messages: 0 }
      for (const tally of group) {
        sum.times += tally.times
        sum.messages += tally.messages
        Object.assign(tally, newTally(tally.lastAt))
      }
      this.hasSummary = true
      this.write({
        ...latest,
        times: sum.times,
        ...sum.times > 1 && sum.messages > 0 && { messages_total: sum.messages },
        ...sum.times > 1 && (group.length > 1 || group[0] === this.others) && { includes_others: true },
        last_seconds_ago: secondsOf(now - lastAt)
      }, false)
    }
  }

  /** A condition that returns soon goes on with a longer interval. So a client that retries slowly is condensed too. */
  private begin(now: number): void {
    if (now - this.lastAt < this.span("longestQuiet")) this.lengthen(now)
    else this.summaryAt = now + (this.interval = this.shortestInterval)
    this.beganAt = now
    this.dueAt = Math.min(this.summaryAt, now + this.quietMillis)
  }

  private lengthen(now: number): void {
    this.interval = Math.min(2 * this.interval, this.span("longestInterval"))
    this.summaryAt = now + this.interval
  }

  private end(now: number): void {
    this.summarize(now)
    if (this.hasSummary) this.write({ total: this.total, lasted_seconds: secondsOf(this.lastAt - this.beganAt) }, true)
    this.subjects.clear()
    this.total = 0
    this.hasSummary = false
    this.dueAt = Infinity
  }

  /** After this time without an event, the condition has ended. */
  private get quietMillis(): number {
    return Math.min(Math.max(this.interval, this.span("shortestQuiet")), this.span("longestQuiet"))
  }

  private span(name: keyof typeof spans): number {
    return Math.min(spans[name] * this.shortestInterval, dayMillis)
  }
}

const secondsOf = (millis: number): number => Math.max(0, Math.round(millis / 1000))
