// `emqttd ctl attention` has one row for each usual reason of dropped messages, whoever they were for.
import { sumOf } from "../../base/std/collections.ts"
import type { Alert } from "../../metrics/Alerts.ts"
import { describeDrops, dropReasons } from "../../metrics/dropReasons.ts"
import type { Concern } from "./api.ts"

export type ConcernOfAlert = readonly [Alert, Concern]

const reasonOf = ([{ detail, kind }]: ConcernOfAlert) =>
  kind.describe === describeDrops
    ? Object.entries(dropReasons).find(([, words]) => detail.startsWith(words))
    : undefined

/** The first alert of a reason gives its row the place and the other fields. */
export const withDropsSummed = (all: ReadonlyArray<ConcernOfAlert>): ReadonlyArray<Concern> =>
  [...Map.groupBy(all, (one) => reasonOf(one)?.[0] ?? one).values()].flatMap((group) => {
    const [first] = group
    if (first === undefined) return []
    const [subject, words] = reasonOf(first) ?? []
    if (subject === undefined || words === undefined) return [first[1]]
    const message = describeDrops(sumOf(group, ([{ count }]) => count), words)
    return [{ ...first[1], subject, message, since: Math.min(...group.map(([, { since }]) => since ?? Infinity)) }]
  })
