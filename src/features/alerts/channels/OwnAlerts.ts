// The alerts of this node as channels see them. An alert is ripe when it has lasted for the `delayMillis` of its kind.
// Its end is held back, and longer each time that it has returned (flap damping). Plain code without a timer.
// Invariant: a ripe alert stays in the list for at least `holdMillis`, so every node sees it.
import { BoundedMap } from "../../../base/std/BoundedMap.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { Alert, Alerts } from "../../../metrics/Alerts.ts"
import { tenantOfAlert } from "../../../metrics/AlertSlots.ts"

/** The row of an alert whose end is held back has `ended_at`. */
export interface Sighting {
  readonly row: AlertRow
  readonly isRipe: boolean
}

export const holdMillis = 15_000
const longestHoldMillis = 60 * 60_000
/** An alert that stays away for this long after its hold has stopped flapping. */
const calmMillis = 60 * 60_000
/** Short episodes are ripe once they add up to this many delays. */
const delaysOfFlapping = 5
/** An alert is called flapping from this many quick returns on. */
const returnsOfFlapping = 3
/** Limit of the ended alerts that are remembered. The oldest one is no longer held back. */
const maxEnded = 2_000

interface Episode {
  readonly alert: Alert
  readonly since: number
  /** How often the alert has returned after it was ripe. */
  readonly returns: number
  /** The returns since the alert was last steady for `calmMillis`, whether on or off. */
  readonly quickReturns: number
  /** The length of the earlier episodes that were too short. */
  readonly earlierMillis: number
  readonly beganRipe: boolean
}

interface Ended extends Episode {
  readonly endedAt: number
  readonly hold: number
  /** Infinity until a round has seen the end. */
  heldUntil: number
}

const keyOf = ({ kind, subject }: Alert): string => `${kind.name} ${subject}`

const isRipe = ({ alert: { kind: { delayMillis = 0 } }, beganRipe, earlierMillis, since }: Episode, now: number) =>
  beganRipe || now - since >= delayMillis || now - since + earlierMillis >= delaysOfFlapping * delayMillis

export class OwnAlerts {
  private readonly active = new Map<string, Episode>()
  private readonly ended = new BoundedMap<string, Ended>(maxEnded, (_, { alert }) => tenantOfAlert(alert))
  private readonly alerts: Pick<Alerts, "active">
  private readonly rowOf: (alert: Alert) => AlertRow
  private readonly startedAt: number

  /** The time before `startedAt`, the start of the node, counts for no delay. */
  constructor(alerts: Pick<Alerts, "active">, rowOf: (alert: Alert) => AlertRow, startedAt: number) {
    this.alerts = alerts
    this.rowOf = rowOf
    this.startedAt = startedAt
    this.catchUp()
  }

  /** Takes an alert that has begun, returned or ended. */
  note(alert: Alert, now: number): void {
    const key = keyOf(alert)
    const episode = this.active.get(key)
    if (alert.endedAt === undefined) {
      this.active.set(key, { ...episode ?? this.nextEpisode(this.ended.get(key), now), alert })
      this.ended.delete(key)
    } else if (episode !== undefined) {
      const returns = alert.acknowledgedBy === undefined ? episode.returns : 0
      const hold = isRipe(episode, now) ? Math.min(longestHoldMillis, holdMillis * 4 ** returns) : 0
      this.active.delete(key)
      this.ended.set(key, { ...episode, returns, endedAt: now, hold, heldUntil: hold === 0 ? now : Infinity })
    }
  }

  /** Call this in each round. A hold begins only now, so a pause of the process hides no alert. */
  beginHolds(now: number): void {
    for (const one of this.ended.values()) if (one.heldUntil === Infinity) one.heldUntil = now + one.hold
  }

  sightings(now: number): ReadonlyArray<Sighting> {
    this.catchUp()
    const active = [...this.active.values()].map((one) => ({ row: this.rowAt(one, now), isRipe: isRipe(one, now) }))
    const held = [...this.ended.values()].filter(({ heldUntil }) => heldUntil > now)
    return [...active, ...held.map((one) => ({ row: this.rowAt(one, one.endedAt), isRipe: true }))]
  }

  /** Adds the fields for channels. An alert about losses does not flap, because only an operator ends it. */
  private rowAt({ alert, quickReturns, since }: Episode, time: number): AlertRow {
    const row = this.rowOf(alert)
    const flapping = quickReturns >= returnsOfFlapping && time - since < calmMillis && !row.needs_acknowledgement
    const isNamed = alert.kind.isNamedByOperator && row.subject === alert.subject
    return { ...row, ...isNamed && { name: row.subject }, ...flapping && { flapping } }
  }

  /** Alerts also come from the store, and move between nodes. That is neither a begin nor an end. */
  private catchUp(): void {
    const present = new Map(this.alerts.active.map((alert) => [keyOf(alert), alert]))
    for (const key of this.active.keys()) if (!present.has(key)) this.active.delete(key)
    for (const [key, alert] of present) {
      if (this.active.get(key)?.alert !== alert) this.note(alert, Math.max(alert.startedAt, this.startedAt))
    }
  }

  private nextEpisode(last: Ended | undefined, now: number): Omit<Episode, "alert"> {
    const isQuick = last !== undefined && Math.max(last.endedAt - last.since, now - last.endedAt) < calmMillis
    const quickReturns = isQuick ? last.quickReturns + 1 : 0
    const first = { since: now, returns: 0, quickReturns, earlierMillis: 0, beganRipe: false }
    if (last === undefined || now - last.heldUntil > calmMillis) return first
    if (isRipe(last, last.endedAt)) return { ...first, returns: last.returns + 1, beganRipe: now < last.heldUntil }
    return { ...first, returns: last.returns, earlierMillis: last.earlierMillis + last.endedAt - last.since }
  }
}
