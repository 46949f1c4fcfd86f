// Turns a timeline into the days, shares and outages that the API shows. Pure.
import { causes, isFailure } from "../state/causes.ts"
import type { DeviceTimeline } from "./DeviceTimeline.ts"
import { dayMillis, keptDays, spansOf, sumsOf } from "./Timeline.ts"

const maxOutages = 10
/** A device that replaces its own connection is away for less than this. */
const shortestOutageMillis = 1_000

export const summarize = (timeline: string, now: number, toSystemTime: (at: number) => number): DeviceTimeline => {
  const start = now - keptDays * dayMillis
  const spans = spansOf(timeline).map((span, at, all) => ({ ...span, until: all[at + 1]?.since }))
    .filter(({ until = now }) => until > start)
  const shareIn = (from: number, to: number): number | null => {
    let [online, failed] = [0, 0]
    for (const span of spans) {
      const { since, until = now } = span
      const overlap = Math.min(to, until) - Math.max(from, since)
      if (overlap <= 0) continue
      const sums = sumsOf(span, until)
      const part = overlap / (until - since)
      online += part * sums.online
      failed += part * sums.failed
    }
    return online + failed === 0 ? null : online / (online + failed)
  }
  const changes = spans.filter(({ merged, since, until }) => merged === undefined && since !== until).reverse()
    .map(({ cause, since, state, until }) => ({
      status: state,
      cause: cause ?? null,
      cause_text: cause === undefined ? null : causes[cause].text,
      since: toSystemTime(since),
      until: until === undefined ? null : toSystemTime(until)
    }))
  return {
    online_share: shareIn(start, now),
    days: Array.from({ length: keptDays }, (_, day) => start + day * dayMillis)
      .map((from) => ({ since: toSystemTime(from), online_share: shareIn(from, from + dayMillis) })),
    changes,
    outages: changes.filter(({ since, status, until }) =>
      isFailure(status) && (until ?? Infinity) - since >= shortestOutageMillis
    ).slice(0, maxOutages)
  }
}
