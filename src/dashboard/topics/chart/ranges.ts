// The ranges of time of a chart. A range is an age such as "1h", "all", or two times in ms as "FROM..TO".
import type { ListedStream } from "../../../manage/streams/api.ts"

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]

const ages: ReadonlyMap<string, number> = new Map([
  ["5m", 5 * minute],
  ["1h", hour],
  ["6h", 6 * hour],
  ["24h", day],
  ["7d", 7 * day],
  ["30d", 30 * day]
])

export type Span = readonly [since: number, until: number]

export const rangeOfSpan = ([since, until]: Span): string => `${Math.floor(since)}..${Math.ceil(until)}`

/** Undefined if the range ends now. */
export const fixedSpan = (range: string): Span | undefined => {
  const [since = NaN, until = NaN] = /^(\d{1,15})\.\.(\d{1,15})$/.exec(range)?.slice(1).map(Number) ?? []
  return since < until ? [since, until] : undefined
}

export const isRange = (text: string): boolean => text === "all" || ages.has(text) || fixedSpan(text) !== undefined

/** Offers no age that the streams cannot reach. Live values reach an hour. */
export const offeredRanges = (streams: ReadonlyArray<ListedStream>): ReadonlyArray<string> => {
  const longest = Math.max(...streams.map(({ max_age_seconds }) => (max_age_seconds ?? Infinity) * 1_000), 0) || hour
  return [...[...ages].filter(([, millis]) => millis <= Math.max(longest, 5 * minute)).map(([name]) => name), "all"]
}

/** The shortest age that shows all that the streams have, but at most a day, unless they have nothing so new. */
export const defaultRange = (streams: ReadonlyArray<ListedStream>): string => {
  const ageOf = (time: number | null) => time === null ? 0 : Date.now() - time
  if (streams.every(({ newest_at }) => ageOf(newest_at) > day)) return "all"
  const kept = Math.min(day, Math.max(...streams.map(({ oldest_at }) => ageOf(oldest_at))))
  return [...ages].find(([, millis]) => millis >= kept)?.[0] ?? "all"
}

/** The range as the broker takes it. */
export const rangeQuery = (range: string) => {
  const [since = range === "all" ? "earliest" : range, until] = fixedSpan(range) ?? []
  return { since, until }
}

/** `values` is the time that the curves cover. Its end is the present by the broker's clock. */
export const spanOf = (range: string, [first, now]: Span): Span =>
  fixedSpan(range) ?? [now - (ages.get(range) ?? Math.max(minute, now - first)), now]
