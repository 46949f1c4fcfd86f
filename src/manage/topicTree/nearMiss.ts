// Finds the filter that a client probably meant by one that matches no known topic. Pure.
// Invariant: one search costs at most `maxSteps`, however many topics there are.
import type { Work } from "../../base/otp/inSlices.ts"
import { longestName, maxLevels } from "../../broker/stream/KeptTopics.ts"
import { nearest } from "../../config/suggest.ts"
import { parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import type { NearMiss } from "./api.ts"

export interface KnownTopics<Entry> {
  readonly root: Entry
  /** Yields undefined for a step that found nothing new. */
  readonly childrenOf: (entry: Entry) => Iterable<Entry | undefined>
  /** Returns undefined if there is no such level. */
  readonly childAt: (entry: Entry, level: string) => Entry | undefined
  readonly levelOf: (entry: Entry) => string
  readonly isTopic: (entry: Entry) => boolean
}

const maxSteps = 50_000
const costOfTypo = 20

/** How a level may differ. With "typo", one level has a typing error, and the others may differ in case. */
type Leeway = "none" | "case" | "typo"

/** Names with other digits are other devices, and short words such as "get" and "set" are other words. */
const isTypo = (level: string, known: string): boolean =>
  level.replace(/\D/g, "") === known.replace(/\D/g, "") && nearest(level, [known]) !== undefined

/** Filters with a slash more or less at an end. */
const withOtherEnds = (
  filter: string
): ReadonlyArray<string> => [
  filter.replace(/^\/+|\/+$/g, ""),
  filter.replace(/^\/+/, ""),
  filter.replace(/\/+$/, ""),
  `/${filter}`,
  `${filter}/`
]

const withFurtherLevel = (levels: ReadonlyArray<string>): ReadonlyArray<string> =>
  [[...levels, "#"], ...levels.map((_, at) => levels.toSpliced(at, 0, "+")).reverse()].map((all) => all.join("/"))

export function* nearMiss<Entry>(topicFilter: string, known: KnownTopics<Entry>): Work<NearMiss> {
  let steps = 0

  /** Returns the levels of a filter that matches a topic at or below the entry. */
  function* match(
    entry: Entry,
    levels: ReadonlyArray<string>,
    leeway: Leeway
  ): Work<ReadonlyArray<string> | undefined> {
    const [level, ...rest] = levels
    if (level === undefined) return known.isTopic(entry) ? [] : undefined
    const isWildcard = level === "+" || level === "#"
    if (level === "#" && known.isTopic(entry)) return levels
    const same = isWildcard ? undefined : known.childAt(entry, level)
    const below = same === undefined ? undefined : yield* match(same, rest, leeway)
    if (below !== undefined) return [level, ...below]
    if (!isWildcard && leeway === "none") return undefined
    for (const child of known.childrenOf(entry)) {
      if ((steps += 1 + levels.length) > maxSteps) return undefined
      yield 1 + levels.length
      if (child === undefined) continue
      const name = known.levelOf(child)
      // [MQTT-4.7.2-1]
      if (entry === known.root && name.startsWith("$")) continue
      // Every branch ends in a topic.
      if (level === "#") return levels
      let next = leeway
      if (!isWildcard) {
        if (name === level || Math.abs(name.length - level.length) > 2) continue
        if (name.toLowerCase() !== level.toLowerCase()) {
          if (leeway !== "typo" || Math.min(name.length, level.length) < 3 || level.length + name.length < 7) continue
          steps += costOfTypo
          yield costOfTypo
          if (!isTypo(level, name)) continue
          next = "case"
        }
      }
      const found = yield* match(child, rest, next)
      if (found !== undefined) return [isWildcard ? level : name, ...found]
    }
    return undefined
  }

  const filter = parseSharedFilter(topicFilter)?.filter ?? ""
  const levels = filter.split("/", maxLevels + 1)
  const isPlain = filter.length <= longestName && levels.length <= maxLevels && !filter.startsWith("$")
  if (!isPlain || !validateTopicFilter(filter) || (yield* match(known.root, levels, "none")) || steps > maxSteps) {
    return { matches_nothing: false, suggestion: null }
  }
  const attempts: ReadonlyArray<readonly [Leeway, ReadonlyArray<string>]> = [
    ["none", withOtherEnds(filter)],
    ["case", [filter, ...withOtherEnds(filter)]],
    ["none", withFurtherLevel(levels)],
    ["typo", [filter]]
  ]
  for (const [leeway, filters] of attempts) {
    for (const one of new Set(filters.filter(validateTopicFilter))) {
      const found = yield* match(known.root, one.split("/"), leeway)
      const prefix = topicFilter.slice(0, -filter.length)
      if (found !== undefined) return { matches_nothing: true, suggestion: prefix + found.join("/") }
    }
  }
  return { matches_nothing: true, suggestion: null }
}
