// Combines what the nodes of a cluster, or the workers of a node, know about message rules. Each node runs the rules on
// the messages of its own publishers, so the sums over all nodes are right. Pure.
import { JsonFault, readJson } from "../../platform/json/readJson.ts"
import { forStringify } from "../../platform/json/writeJson.ts"
import type { ListedMessageRule, MessageRulesList, SetAsideCount, SetAsideList } from "../messageRulesApi.ts"
import type { All } from "../../manage/combining.ts"

const trouble = { faulty: 3, troubled: 2, running: 1, disabled: 0 } as const

const added = (
  one: Readonly<Record<string, number>>,
  other: Readonly<Record<string, number>>
): Readonly<Record<string, number>> =>
  Object.fromEntries(
    [...new Set([...Object.keys(one), ...Object.keys(other)])].map((key) => [key, (one[key] ?? 0) + (other[key] ?? 0)])
  )

const together = (one: ListedMessageRule, other: ListedMessageRule): ListedMessageRule => {
  const worse = trouble[other.state] > trouble[one.state] ? other : one
  const oldest = Math.max(one.oldest_seconds ?? -1, other.oldest_seconds ?? -1)
  const last = (other.last_unreadable?.at ?? 0) > (one.last_unreadable?.at ?? 0) ? other : one
  return {
    ...worse,
    warnings: [...new Set([...one.warnings ?? [], ...other.warnings ?? []])],
    unreadable: (one.unreadable ?? 0) + (other.unreadable ?? 0),
    ...(last.last_unreadable === undefined ? {} : { last_unreadable: last.last_unreadable }),
    matched: one.matched + other.matched,
    written: one.written + other.written,
    retried: one.retried + other.retried,
    set_aside: one.set_aside + other.set_aside,
    without_result: one.without_result + other.without_result,
    left_out: one.left_out + other.left_out,
    dropped: added(one.dropped, other.dropped),
    stored: one.stored + other.stored,
    stored_bytes: one.stored_bytes + other.stored_bytes,
    oldest_seconds: oldest < 0 ? null : oldest
  }
}

export const combinedRule = ([first, ...rest]: All<ListedMessageRule>): ListedMessageRule =>
  rest.reduce(together, first)

export const combinedMessageRules = (all: All<MessageRulesList>): MessageRulesList => {
  const byName = new Map<string, ListedMessageRule>()
  for (const rule of all.flatMap(({ rules }) => rules)) {
    const known = byName.get(rule.name)
    byName.set(rule.name, known === undefined ? rule : together(known, rule))
  }
  return { node: all[0].node, rules: [...byName.values()] }
}

/** The numbers of `result` may have been rounded when the answer of its node was read. */
const exact = (refused: SetAsideList["results"][number]): SetAsideList["results"][number] => {
  const result = refused.result_json === undefined ? undefined : readJson(refused.result_json)
  return result === undefined || result instanceof JsonFault ? refused : { ...refused, result: forStringify(result) }
}

export const combinedSetAside = (all: All<SetAsideList>): SetAsideList => ({
  results: all.flatMap(({ results }) => results.map(exact)),
  total: all.reduce((sum, { total }) => sum + total, 0)
})

export const combinedCount = (all: All<SetAsideCount>): SetAsideCount => ({
  results: all.reduce((sum, { results }) => sum + results, 0)
})
