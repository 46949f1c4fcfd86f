// The topic filters with which clients read streams, and the texts for a start and an end. Pure.
//
//   $stream/NAME[@RANGE][/FILTER]     $s/RANGE/FILTER     RANGE is START or START..END
import { parseDuration } from "../../base/std/Quantity.ts"

/** `since` is in ms since 1970. "earliest" is the time 0. */
export type Start =
  | { readonly _tag: "Since"; readonly since: number }
  | { readonly _tag: "Last"; readonly count: number }
  | { readonly _tag: "Latest" }

export interface StreamFilter {
  /** Undefined for `$s/`, where the filter chooses the stream. */
  readonly name: string | undefined
  readonly range: string | undefined
  readonly filter: string | undefined
}

/** The greatest N of "lastN". */
export const maxLast = 100_000

/** A time that never comes. Unlike Infinity, JSON can hold it. */
export const forever = Number.MAX_SAFE_INTEGER

export const isStreamFilter = (text: string): boolean => text.startsWith("$stream/") || text.startsWith("$s/")

const splitAt = (text: string, separator: string): readonly [string, string | undefined] => {
  const at = text.indexOf(separator)
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + separator.length)]
}

/** `text` has passed `isStreamFilter`. */
export const parseStreamFilter = (text: string): StreamFilter => {
  const [prefix, rest = ""] = splitAt(text, "/")
  const [level, filter] = splitAt(rest, "/")
  if (prefix === "$s") return { name: undefined, range: level, filter }
  const [name, range] = splitAt(level, "@")
  return { name, range, filter }
}

const isoTime = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:?\d\d)?)?$/

/** A time without a zone is UTC. */
const parseIsoTime = (text: string): number | undefined => {
  const [, day, clock = "00:00", zone = "Z"] = isoTime.exec(text) ?? []
  const time = Date.parse(`${day}T${clock}${zone.replace(/(\d\d)(\d\d)$/, "$1:$2")}`)
  // Runtimes read the 30th of February as a day in March.
  return Number.isNaN(time) || new Date(`${day}T00:00Z`).getUTCDate() !== Number(day?.slice(8)) ? undefined : time
}

/** A date and time without separators, to the minute, second or millisecond. As a Unix time it is in 1976 or 2612. */
const compactDate = /^(19|20)\d\d(0[1-9]|1[0-2])[0-3]\d{5}(\d\d|\d{5})?$/

/**
 * EMQX counts in microseconds, and people often give seconds or milliseconds. The size shows the unit for all times
 * from 1973 to the year 5000. A smaller number is probably an age without its unit, so it is refused.
 */
const parseUnixTime = (text: string): number | undefined => {
  const value = Number(text)
  if (value === 0) return 0
  if (value < 1e8 || value >= 1e17 || compactDate.test(text)) return undefined
  return value < 1e11 ? value * 1000 : value < 1e14 ? value : Math.ceil(value / 1000)
}

/** Reads "now", an age, an ISO time or a Unix time. Returns ms since 1970, or undefined for any other text. */
export const parseTime = (text: string, now: number): number | undefined => {
  if (text === "now") return now
  if (/^\d+$/.test(text)) return parseUnixTime(text)
  const age = text.length <= 32 ? parseDuration(text) : undefined
  const time = age === undefined ? parseIsoTime(text) : now - age
  return time === undefined || age === Infinity ? undefined : Math.max(0, time)
}

export const parseStart = (text: string, now: number): Start | undefined => {
  if (text === "latest") return { _tag: "Latest" }
  const count = Number(/^last(\d+)$/.exec(text)?.[1])
  if (count >= 1 && count <= maxLast) return { _tag: "Last", count }
  const since = text === "earliest" ? 0 : parseTime(text, now)
  return since === undefined ? undefined : { _tag: "Since", since }
}

export const parseRange = (
  text: string,
  now: number
): { readonly start: Start; readonly until: number } | undefined => {
  const [from, to] = splitAt(text, "..")
  const start = parseStart(from, now)
  const until = to === undefined ? forever : parseTime(to, now)
  return start === undefined || until === undefined ? undefined : { start, until }
}

/** For error messages. */
export const startForms =
  `earliest, latest, an age such as 1h, last1 to last${maxLast}, an ISO time, or a Unix time such as 1767225600`
