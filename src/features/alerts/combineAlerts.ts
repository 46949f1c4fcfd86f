// Makes one list from the alerts of several nodes. A result can be combined again, as ctl does with those of workers.
import { ascending, sumOf } from "../../base/std/collections.ts"
import type { All } from "../../manage/combining.ts"
import { comparePositions, type Position, writeCursor } from "../../manage/pages.ts"
import { severities } from "../../metrics/AlertKind.ts"
import { type AlertRow, type HealthState, healthStates } from "../../metrics/AlertRow.ts"
import { joinedOutage } from "./channels/failureNews.ts"

export interface ShownAlert extends AlertRow {
  /** Further nodes that have an alert of this kind and subject. The other fields are those of `node`. */
  readonly also_on?: ReadonlyArray<string> | undefined
}

interface Active {
  readonly health: HealthState
  readonly total: number
  readonly alerts: ReadonlyArray<ShownAlert>
}

export const maxListed = 1_000

const byUrgency = (one: AlertRow, other: AlertRow): number =>
  Number(one.silenced) - Number(other.silenced) ||
  severities.indexOf(other.severity) - severities.indexOf(one.severity) ||
  ascending(one.kind, other.kind) || other.count - one.count || ascending(one.id, other.id)

/** Alerts about losses stay apart. Each has the count of its node, and an acknowledgement names that count. */
const groupOf = ({ id, kind, needs_acknowledgement, subject }: AlertRow): string =>
  needs_acknowledgement || kind === "message_missed" ? id : `${kind} ${subject}`

const joined = (one: ShownAlert, other: ShownAlert): ShownAlert => {
  const [first, later] = other.started_at < one.started_at ? [other, one] : [one, other]
  return { ...first, also_on: [...first.also_on ?? [], later.node, ...later.also_on ?? []].sort() }
}

/** The kinds and tenants take turns, so that one with many subjects displaces no other. */
const bounded = (sorted: ReadonlyArray<ShownAlert>): ReadonlyArray<ShownAlert> =>
  [...Map.groupBy(sorted, ({ kind, tenant = "" }) => `${kind} ${tenant}`).values()]
    .flatMap((ofKind) => ofKind.map((alert, turn) => ({ alert, turn })))
    .sort((one, other) => one.turn - other.turn)
    .slice(0, maxListed)
    .map(({ alert }) => alert)
    .sort(byUrgency)

export const combinedActive = (all: All<Active>): Active => {
  const rows = all.flatMap(({ alerts }) => alerts)
  const distinct = [...Map.groupBy(rows, groupOf).values()].map((same) => ({
    ...same.reduce(joined),
    ...joinedOutage(same)
  }))
  return {
    health: healthStates.findLast((state) => all.some(({ health }) => health === state)) ?? "ok",
    total: sumOf(all, ({ total }) => total) - rows.length + distinct.length,
    alerts: bounded(distinct.sort(byUrgency))
  }
}

interface History {
  readonly total: number
  readonly next?: string | null | undefined
  readonly limit: number
  readonly alerts: ReadonlyArray<AlertRow>
}

const positionOf = ({ ended_at, id }: AlertRow): Position => ({ key: ended_at ?? 0, name: id })

/** Each node has sent its first rows after the cursor, so the first rows of all are among them. */
export const combinedHistory = (all: All<History>): History => {
  const [{ limit }] = all
  const rows = all.flatMap(({ alerts }) => alerts)
    .sort((one, other) => comparePositions(positionOf(other), positionOf(one)))
  const alerts = rows.slice(0, limit)
  const last = alerts.at(-1)
  const hasMore = rows.length > limit || all.some(({ next }) => typeof next === "string")
  const next = hasMore && last !== undefined ? writeCursor(positionOf(last)) : null
  return { total: sumOf(all, ({ total }) => total), next, limit, alerts }
}
