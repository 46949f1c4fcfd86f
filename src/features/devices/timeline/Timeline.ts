// The changes of a device's state in the last 30 days, as a short ASCII text in its record. So a timeline is stored,
// moved and removed with its device, and causes no commit of its own. Pure. All times are in ms on the broker's clock.
//
//   spans, separated by " "    STATE.CAUSE.START, or STATE.CAUSE.START.ONLINE.FAILED for a merged one
//
// The numbers have base 36, and START counts from the start of the span before.
// Invariant: it has at most `maxSpans` spans. Beyond that, old short ones merge and keep their sums.
import { causeOfNumber, isFailure, knownCause, numberOfCause, type State, states } from "../state/causes.ts"
import type { Status } from "../state/decideStatus.ts"

export const dayMillis = 24 * 60 * 60_000
export const keptDays = 30
const maxSpans = 64
/** The latest spans never merge. */
const exactSpans = 20
/** The same two limits for a timeline whose owner has no room. */
const [fewSpans, fewExactSpans] = [8, 4]
export const longestTimeline = maxSpans * 40

interface Sums {
  readonly online: number
  readonly failed: number
}

/** A span lasts until the next one begins. */
interface Span extends Status {
  /** Set if it stands for several spans. Its state and cause then mean nothing. */
  readonly merged?: Sums | undefined
}

const digits = (numbers: ReadonlyArray<number>): string => numbers.map((one) => Math.round(one).toString(36)).join(".")

const encode = (spans: ReadonlyArray<Span>): string =>
  spans.map(({ cause = "", merged, since, state }, at) =>
    digits([
      states.indexOf(state),
      numberOfCause(cause),
      Math.round(since) - Math.round(spans[at - 1]?.since ?? 0),
      ...merged === undefined ? [] : [merged.online, merged.failed]
    ])
  ).join(" ")

export const spansOf = (timeline: string): Array<Span> => {
  let since = 0
  return timeline === "" ? [] : timeline.split(" ").map((text) => {
    const [state = 0, cause = 0, start = 0, online, failed = 0] = text.split(".").map((one) => parseInt(one, 36) || 0)
    return {
      state: states[state] ?? "offline",
      cause: cause === 0 ? undefined : knownCause(causeOfNumber(cause)),
      since: since += start,
      merged: online === undefined ? undefined : { online, failed }
    }
  })
}

/** Reads only the last span. */
export const lastStateOf = (timeline: string): State | undefined =>
  timeline === "" ? undefined : states[parseInt(timeline.charAt(timeline.lastIndexOf(" ") + 1), 36)]

/** Maintenance counts neither as online nor as failed. */
export const sumsOf = ({ merged, since, state }: Span, until: number): Sums => {
  const length = until - since
  if (merged === undefined) return { online: state === "online" ? length : 0, failed: isFailure(state) ? length : 0 }
  // A join may have cut it short.
  const part = length / Math.max(1, length, merged.online + merged.failed)
  return { online: part * merged.online, failed: part * merged.failed }
}

/** A device that flaps for changing causes has one span. */
const continues = (last: Span | undefined, next: Span): boolean =>
  last?.state === next.state && (last.merged ?? next.merged) === undefined &&
  (last.cause === next.cause || next.state === "flapping")

const mergeShortest = (spans: Array<Span>, exact: number): void => {
  const lengths = spans.slice(0, -exact - 1).map(({ since }, at) => (spans[at + 2]?.since ?? Infinity) - since)
  const at = lengths.indexOf(Math.min(...lengths))
  const [first, second, next] = spans.slice(at, at + 3)
  if (first === undefined || second === undefined || next === undefined) return
  const [one, other] = [sumsOf(first, second.since), sumsOf(second, next.since)]
  spans.splice(at, 2, { ...first, merged: { online: one.online + other.online, failed: one.failed + other.failed } })
}

const bounded = (all: ReadonlyArray<Span>, most = maxSpans, exact = exactSpans): string => {
  const oldest = (all.at(-1)?.since ?? 0) - keptDays * dayMillis
  const spans = all.filter((_, at) => (all[at + 1]?.since ?? Infinity) > oldest)
  for (let over = spans.length - most; over > 0; over--) mergeShortest(spans, exact)
  return encode(spans)
}

/** Merges all but a few spans. The sums stay. */
export const condensed = (timeline: string): string => bounded(spansOf(timeline), fewSpans, fewExactSpans)

/**
 * Brings a timeline up to the `present` status. `events` are the last connect and disconnect, oldest first. The
 * timeline may lack them, because a CONNECT records nothing.
 */
export const advanced = (timeline: string, events: ReadonlyArray<Status>, present: Status, now: number): string => {
  if (present.state === "never_connected" && timeline === "") return timeline
  const spans = spansOf(timeline)
  const add = (span: Span) => continues(spans.at(-1), span) || spans.push(span)
  const known = spans.at(-1)
  const hidesEvents = known?.state === "maintenance" || (known?.state === "flapping" && present.state === "flapping")
  for (const event of hidesEvents ? [] : events) {
    const isCovered = present.state === "maintenance" && event.since >= present.since
    if (event.since > (known?.since ?? 0) && !isCovered) add(event)
  }
  const last = spans.at(-1)
  // Nothing records the moment at which a silence ends, or at which a silent device sends again.
  const isUndated = last?.state === "maintenance" || (last?.state === "silent" && present.state === "online")
  add({ ...present, since: Math.max(isUndated ? now : present.since, last?.since ?? 0) })
  return bounded(spans)
}

/** Joins the timelines that two nodes have of one device. They may have a common past. */
export const joinTimelines = (newer: string, older: string): string => {
  if (newer === "" || older === "") return newer || older
  const [one, other] = [spansOf(older), spansOf(newer)]
  const isInMerged = (spans: ReadonlyArray<Span>, at: number) =>
    spans.findLast(({ since }) => since <= at)?.merged !== undefined
  const kept = one.filter(({ since }) => !isInMerged(other, since))
  const all = [...kept, ...other].sort((a, b) => a.since - b.since)
  return bounded(all.filter((span, at) => !continues(all[at - 1], span)))
}

export const shiftedTimeline = (timeline: string, millis: number): string =>
  encode(spansOf(timeline).map((span) => ({ ...span, since: span.since + millis })))
