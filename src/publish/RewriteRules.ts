// The rules of `[rewrite]`, either for messages or for subscriptions. They see a topic as its client writes it, without
// the mount point. Pure.
// Invariants: a topic is rewritten once. Its rules take a limited number of steps, however long it is.
import { Buffer, isUtf8 } from "node:buffer"
import type { RewriteRule } from "../config/sections/rewrite.ts"
import { regexOf } from "../config/topicErrors.ts"
import { type ClientNames, type TopicError, TopicTemplate } from "../config/TopicTemplate.ts"
import { matchesName } from "../mqtt/topicRelations.ts"
import type { Regex } from "../platform/regex/compileRegex.ts"
import { RegexSearch } from "../platform/regex/RegexSearch.ts"

/** The rules that have the same filter. */
interface Section {
  readonly filter: string
  readonly rules: ReadonlyArray<{ readonly regex: Regex; readonly to: TopicTemplate }>
}

/** These steps take less than 1 ms. A usual pattern needs up to 20 for each byte of the topic. */
const mostSteps = 200_000

class OutOfSteps extends Error {}

class Budget {
  left = mostSteps

  spend(steps: number): void {
    if ((this.left -= steps) < 0) throw new OutOfSteps()
  }
}

export class RewriteRules {
  readonly isEmpty: boolean
  private readonly sections: ReadonlyArray<Section>

  /** The rules must have passed the checks of the settings. */
  constructor(all: ReadonlyArray<RewriteRule>, action: "publish" | "subscribe") {
    const own = all.filter((rule) => rule.action === action || rule.action === "all")
    this.isEmpty = own.length === 0
    this.sections = Array.from(Map.groupBy(own, ({ filter }) => filter), ([filter, rules]) => ({
      filter,
      rules: rules.map((rule) => ({ regex: regexOf(rule), to: new TopicTemplate(rule.to) }))
    }))
  }

  /** True if the filter of some rule matches. This runs no pattern. */
  cover(topic: string): boolean {
    return this.sectionOf(topic) !== undefined
  }

  /** Returns the same topic if no rule applies. The caller checks that the result is a valid name or filter. */
  apply(topic: string, client: ClientNames): string | TopicError {
    const section = this.sectionOf(topic)
    if (section === undefined) return topic
    const bytes = Buffer.from(topic)
    const budget = new Budget()
    try {
      for (const { regex, to } of section.rules) {
        const search = new RegexSearch(regex, bytes, budget)
        if (!search.next()) continue
        const groups = groupsOf(bytes, search.edges)
        return groups === undefined
          ? { error: "a group of the pattern ends within a character" }
          : to.fill(client, groups)
      }
    } catch (error) {
      if (error instanceof OutOfSteps) return { error: "the topic is too long for the pattern" }
      throw error
    }
    return topic
  }

  /** The wildcards of a subscription count as ordinary levels, as in the original. */
  private sectionOf(topic: string): Section | undefined {
    for (const section of this.sections) if (matchesName(section.filter, topic)) return section
    return undefined
  }
}

/** A group that took no part in the match is empty. Returns undefined if a group is not UTF-8. */
const groupsOf = (bytes: Buffer, edges: Int32Array): ReadonlyArray<string> | undefined => {
  const groups: Array<string> = []
  for (let edge = 2; edge < edges.length; edge += 2) {
    const group = bytes.subarray(edges[edge], edges[edge + 1])
    if (!isUtf8(group)) return undefined
    groups.push(group.toString())
  }
  return groups
}
