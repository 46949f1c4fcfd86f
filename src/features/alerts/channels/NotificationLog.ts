// What one channel has been told, and how the alerts of the cluster differ from that. Each node that has the channel
// keeps such a log, and merges those of the others: the higher revision of an entry wins. Plain code without a timer.
// Invariant: an alert that the channel wants stays here until its begin and its end have been sent.
import { getOrInsert, increment, sumOf } from "../../../base/std/collections.ts"
import { isAtLeast } from "../../../metrics/AlertKind.ts"
import { type AlertRow, othersInRow } from "../../../metrics/AlertRow.ts"
import { tenantOfAlert } from "../../../metrics/AlertSlots.ts"
import type { Notification } from "./Channel.ts"
import { joinedOutage, newsOf, type Progress, progressOf } from "./failureNews.ts"
import { holdMillis, type Sighting } from "./OwnAlerts.ts"
import { afterSending, allowedAt, allowedForTenantAt, burst, refillMillis, type Urgency } from "./throttle.ts"

/** A notification waits until nothing has changed for this long, so that one failure makes one notification. */
export const groupMillis = 5_000
/** The longest of these waits, unless an alert is critical. */
const longestGroupMillis = 30_000
/** The same two waits for an outage, which grows from scan to scan while the keep alives of its devices run out. */
const outageMillis = { quiet: 12_000, longest: 120_000 }
/** Further losses are told after this time. It doubles with each reminder, up to a day. */
export const reminderMillis = 60 * 60_000
const dayMillis = 24 * 60 * 60_000
/** Further alerts of a kind count as one. */
export const maxOfKind = 200
/** A tracked alert cannot give way. So each tenant still gets this many, from a reserve of another `maxOfKind`. */
const reservedForTenant = 5
const maxTombstones = 1_000
/** Another node may still list an alert whose end has just been sent. A new episode outlasts this time. */
const echoMillis = holdMillis * 2 / 3
/** A time from another node is late by its way here. Without this tolerance, each exchange would move it on. */
const transitMillis = 3_000

/** One alert of the cluster: a kind and a subject. */
interface Tracked {
  row: AlertRow
  /** The nodes that have reported it last. */
  nodes: ReadonlyArray<string>
  /** For losses: the ids of the active alerts when the begin was sent. Once all are gone, a further loss is news. */
  ids?: ReadonlyArray<string> | undefined
  /** For devices and topics. In an entry, this is what the channel knows. */
  progress?: Progress | undefined
}

interface Entry {
  readonly revision: number
  /** When it was sent. */
  readonly at: number
  /** The channel has heard that the alert flaps. */
  readonly isFlapping?: boolean
  /** Missing in a tombstone. `lastAt` is the last event that the channel knows. */
  readonly open?: Tracked & { readonly lastAt: number; readonly reminders: number }
}

/** For the store and other nodes. A later release may only add fields. */
export interface LogState {
  readonly entries: ReadonlyArray<readonly [key: string, entry: Entry]>
  readonly untold: ReadonlyArray<readonly [key: string, alert: Tracked]>
  readonly fullAt: number
  readonly sentAt: number
}

/** The alerts of all nodes. */
export interface ClusterAlerts {
  readonly sightings: ReadonlyArray<Sighting>
  /** True for a member that cannot be asked or has just started. Its alerts have not ended. */
  readonly isUnknown: (node: string) => boolean
}

interface Change extends Tracked {
  readonly key: string
  /** A "brief" alert has begun and ended. "daily" and "flapping" repeat an alert that the channel knows. */
  readonly type: "began" | "brief" | "reminder" | "ended" | "silenced" | "daily" | "flapping"
  readonly since: number
  /** When the count of an outage has last changed. */
  readonly movedAt?: number | undefined
}

/** The changes of one notification. */
export type Changes = ReadonlyArray<Change>

const keyOf = ({ kind, subject }: AlertRow): string => `${kind} ${subject}`

/** Empty without a tenant. The row of an outage of topics has its tenant only in these topics. */
const tenantOf = ({ affected, client_id, subject, tenant }: AlertRow): string =>
  tenant ?? (client_id === undefined ? tenantOfAlert({ subject: affected?.[0]?.subject ?? subject }) : "") ?? ""

const isRepetition = (type: Change["type"]): boolean => type === "daily" || type === "flapping"

const urgencyOf = ({ row, type }: Change): Urgency =>
  type === "reminder" || type === "daily"
    ? "routine"
    : row.severity === "critical" && type !== "ended"
    ? "critical"
    : "alert"

/** Makes one row from those of several nodes or subjects. */
const joined = (sightings: ReadonlyArray<Sighting>, subject: string): AlertRow | undefined => {
  const all = sightings.map(({ row }) => row).sort((one, other) => one.node < other.node ? -1 : 1)
  const active = all.filter(({ ended_at }) => ended_at === null)
  const rows = active.length > 0 ? active : all
  const [first] = rows
  if (first === undefined) return undefined
  const isAlike = !first.needs_acknowledgement && rows.every(({ message }) => message === first.message)
  const messages = rows.slice(0, 3).map((row) => `${row.subject === subject ? row.node : row.subject}: ${row.message}`)
  if (rows.length > messages.length) messages.push(`And ${rows.length - messages.length} more.`)
  return {
    ...first,
    subject,
    message: isAlike || rows.length === 1 ? first.message : messages.join(" "),
    count: isAlike ? first.count : sumOf(rows, ({ count }) => count),
    last_at: rows.reduce((last, row) => Math.max(last, row.last_at), 0),
    silenced: rows.every(({ silenced }) => silenced),
    ...subject === othersInRow ? {} : joinedOutage(rows)
  }
}

/** Services match an end with its begin by these fields. */
const continued = ({ id, node, started_at }: AlertRow, row: AlertRow): AlertRow => ({ ...row, id, node, started_at })

export class NotificationLog {
  /** Counts the changes that the store and other nodes need. */
  version = 0
  /** The state of the throttle. */
  fullAt = 0
  sentAt = 0
  private readonly entries = new Map<string, Entry>()
  private readonly untold = new Map<string, Tracked>()
  private changes = new Map<string, Change>()
  /** The throttles of the tenants in recent notifications. The limit of the channel needs none, so they are not stored. */
  private readonly fullAtOfTenants = new Map<string, number>()

  get state(): LogState {
    return { entries: [...this.entries], untold: [...this.untold], fullAt: this.fullAt, sentAt: this.sentAt }
  }

  /** The result of the last `compare`. */
  get waiting(): Changes {
    return [...this.changes.values()]
  }

  get openCount(): number {
    return this.open.length
  }

  /** Takes the stored state of this node. */
  restore(state: LogState, now: number): void {
    this.merge(state, 0, now)
    for (const [key, alert] of state.untold) this.untold.set(key, alert)
  }

  /** Takes the state of another node, whose clock is `behind` this one. */
  merge({ entries, fullAt, sentAt }: LogState, behind: number, now: number): void {
    for (const [key, entry] of entries) {
      const own = this.entries.get(key)
      if (entry.revision <= (own?.revision ?? 0)) continue
      const at = Math.min(now, entry.at + behind)
      if (own !== undefined || entry.open !== undefined || this.untold.has(key) || now - at < echoMillis) {
        this.put(key, { ...entry, at, ...entry.open && { open: { ...entry.open } } })
      }
    }
    const later = (own: number, given: number, latest: number) => {
      const time = Math.min(given + behind, latest)
      return given > 0 && time > own + transitMillis ? time : own
    }
    this.fullAt = later(this.fullAt, fullAt, now + burst * refillMillis)
    this.sentAt = later(this.sentAt, sentAt, now)
  }

  /** Finds the changes that wait. `isWanted` is the filter of the channel. */
  compare({ isUnknown, sightings }: ClusterAlerts, isWanted: (row: AlertRow) => boolean, now: number): void {
    const { news, present, replaced } = this.follow({ isUnknown, sightings }, isWanted, now)
    const before = this.changes
    this.changes = new Map()
    const add = (key: string, type: Change["type"], { ids, nodes, progress, row }: Tracked) => {
      const former = before.get(key)
      const movedAt = row.outage && (former?.row.count === row.count ? former.movedAt : now)
      this.changes.set(key, { key, type, ids, nodes, progress, row, since: former?.since ?? now, movedAt })
    }
    const isOver = (key: string, { nodes, row }: Tracked) =>
      !present.has(key) && (row.ended_at !== null || !nodes.every(isUnknown))
    for (const [key, alert] of this.untold) {
      if (alert.row.silenced || !isWanted(alert.row)) {
        this.untold.delete(key)
        this.version++
      } else add(key, isOver(key, alert) ? "brief" : "began", alert)
    }
    for (const [key, { at, open }] of this.entries) {
      if (open === undefined) continue
      const hasNewLosses = open.row.needs_acknowledgement && open.row.ended_at === null &&
        open.row.last_at > open.lastAt
      if (isOver(key, open) || replaced.has(key)) add(key, "ended", open)
      else if (open.row.silenced) add(key, "silenced", open)
      else if (news.has(key)) add(key, "began", { ...open, ...news.get(key) })
      else if (hasNewLosses && now - at >= Math.min(dayMillis, reminderMillis * 2 ** open.reminders)) {
        add(key, "reminder", open)
      }
    }
    for (const { key, open, type } of this.repetitions(present, isWanted, now)) add(key, type, open)
    this.dropTombstones(now)
  }

  /** When the first waiting change may leave, or Infinity. Without `isGrouping`, only the throttle counts. */
  dueAt(isGrouping = true): number {
    const { holds } = this
    const lastAt = holds.reduce((last, { change: { since } }) => Math.max(last, since), 0)
    return holds.reduce((dueAt, { change, heldUntil }) => {
      const urgency = urgencyOf(change)
      const groupedAt = Math.min(
        lastAt + groupMillis,
        change.since + (urgency === "critical" ? groupMillis : longestGroupMillis)
      )
      const tokenAt = Math.max(
        allowedAt(this.fullAt, urgency),
        allowedForTenantAt(this.fullAtOfTenants.get(tenantOf(change.row)) ?? 0, urgency)
      )
      return Math.min(dueAt, Math.max(isGrouping ? Math.max(groupedAt, heldUntil) : 0, tokenAt))
    }, Infinity)
  }

  /** The changes for a notification that is due. Those that a growing outage holds back stay. */
  readyAt(now: number): Changes {
    return this.holds.flatMap(({ change, heldUntil }) => heldUntil <= now ? change : [])
  }

  /** The lists of a notification. `systemTime` is the end of the alerts whose node has not named one. */
  listsOf(changes: Changes, systemTime: number): Omit<Notification, "id" | "isTest" | "node" | "notices"> {
    const rowsOf = (...types: ReadonlyArray<Change["type"]>) =>
      changes.filter(({ type }) => types.includes(type)).map(({ row }) => row)
    const asActive = (row: AlertRow) => ({ ...row, ended_at: null, acknowledged_by: null })
    const changed = new Set(changes.flatMap(({ key, type }) => isRepetition(type) ? [] : key))
    const unchanged = this.open.filter(({ row }) => !changed.has(keyOf(row))).map(({ row }) => row)
    return {
      began: rowsOf("began", "brief", "reminder").map(asActive),
      ended: rowsOf("brief", "ended").map((row) => ({ ...row, ended_at: row.ended_at ?? systemTime })),
      silenced: rowsOf("silenced"),
      reminders: rowsOf("daily").map(asActive),
      flapping: rowsOf("flapping").map(asActive),
      at: systemTime,
      active: [...unchanged, ...rowsOf("began", "reminder")].map(asActive)
    }
  }

  /** Identifies the changes. Each retry and each node get the same text. */
  identify(changes: Changes): string {
    return changes.map(({ key, row, type }) => `${type} ${row.id} ${this.entries.get(key)?.revision}`).sort().join()
  }

  /** Records a notification that the service has taken. A refresh takes no token. */
  sent(changes: Changes, isRefresh: boolean, now: number): void {
    for (const { ids, key, nodes, progress, row, type } of changes) {
      const before = this.entries.get(key)
      const entry = {
        revision: Math.max(now, (before?.revision ?? 0) + 1),
        at: now,
        ...row.flapping && { isFlapping: true }
      }
      if (isRepetition(type)) {
        this.put(key, { ...entry, ...before?.open && { open: before.open } })
        continue
      }
      const reminders = type === "reminder" ? (before?.open?.reminders ?? 0) + 1 : 0
      // The alert may have changed while the notification was on its way.
      const latest = this.untold.get(key) ?? before?.open ?? { nodes, row }
      const open = { row: latest.row, nodes: latest.nodes, ids, progress, lastAt: row.last_at, reminders }
      this.put(key, type === "began" || type === "reminder" ? { ...entry, open } : entry)
    }
    this.sentAt = now
    if (isRefresh) return
    this.fullAt = afterSending(this.fullAt, now)
    this.version++
    const { fullAtOfTenants } = this
    for (const [tenant, fullAt] of fullAtOfTenants) if (fullAt <= now) fullAtOfTenants.delete(tenant)
    for (const tenant of new Set(changes.map(({ row }) => tenantOf(row)))) {
      if (tenant !== "") fullAtOfTenants.set(tenant, afterSending(fullAtOfTenants.get(tenant) ?? 0, now))
    }
  }

  /** A growing outage holds back the changes about the devices and topics of its own tenant, so that they come together. */
  private get holds(): ReadonlyArray<{ readonly change: Change; readonly heldUntil: number }> {
    return [...Map.groupBy(this.waiting, ({ row }) => tenantOf(row)).values()].flatMap((ofTenant) => {
      const settledAt = ofTenant.reduce((at, { movedAt = -Infinity }) => Math.max(at, movedAt + outageMillis.quiet), 0)
      return ofTenant.map((change) => ({
        change,
        heldUntil: change.row.affected === undefined ? 0 : Math.min(settledAt, change.since + outageMillis.longest)
      }))
    })
  }

  private get open(): ReadonlyArray<Tracked> {
    return [...this.entries.values()].flatMap(({ open }) => open ?? [])
  }

  /** Once one alert is a day old, the reminder has all that last. So they share one notification from then on. */
  private repetitions(present: ReadonlySet<string>, isWanted: (row: AlertRow) => boolean, now: number) {
    const unchanged = [...this.entries].flatMap(([key, { open, ...entry }]) =>
      open && present.has(key) && !this.changes.has(key) && isWanted(open.row) ? { ...entry, key, open } : []
    )
    const lasting = unchanged.filter(({ open: { row } }) =>
      isAtLeast(row.severity, "warning") && !row.needs_acknowledgement && (row.ended_at === null || row.flapping)
    )
    const daily = lasting.some(({ at }) => now - at >= dayMillis) ? lasting : []
    const flapping = unchanged.filter(({ isFlapping, open }) => open.row.flapping && !isFlapping)
    return [
      ...flapping.map((one) => ({ ...one, type: "flapping" as const })),
      ...daily.map((one) => ({ ...one, type: "daily" as const }))
    ]
  }

  private put(key: string, entry: Entry): void {
    this.entries.delete(key)
    this.entries.set(key, entry)
    this.untold.delete(key)
    this.changes.delete(key)
    this.version++
  }

  /**
   * Updates the rows, and begins to track the new alerts. Returns the keys of those that a node reports, and of the
   * acknowledged losses that have a successor. It begins after their end, so that a pager opens a new incident.
   */
  private follow({ isUnknown, sightings }: ClusterAlerts, isWanted: (row: AlertRow) => boolean, now: number) {
    const tracked = (key: string) => this.entries.get(key)?.open ?? this.untold.get(key)
    const isNews = ({ isRipe, row }: Sighting) => isRipe && !row.silenced && isWanted(row)
    const sizes = new Map<string, number>()
    const shareOf = (row: AlertRow) => `${row.kind} ${tenantOf(row)}`
    const count = (row: AlertRow) => [row.kind, shareOf(row)].forEach((key) => increment(sizes, key))
    for (const { row } of [...this.open, ...this.untold.values()]) count(row)
    const groups = new Map<string, { subject: string; sightings: Array<Sighting> }>()
    for (const sighting of sightings) {
      let { row } = sighting
      if (tracked(keyOf(row)) === undefined && !groups.has(keyOf(row))) {
        if (!isNews(sighting)) continue
        const limit = (sizes.get(shareOf(row)) ?? 0) < reservedForTenant ? 2 * maxOfKind : maxOfKind
        // Each node bounds its alerts about devices, so only the ended ones need a limit here.
        if ((sizes.get(row.kind) ?? 0) >= limit + (row.affected === undefined ? 0 : sightings.length)) {
          row = { ...row, subject: othersInRow }
        } else count(row)
      }
      getOrInsert(groups, keyOf(row), () => ({ subject: row.subject, sightings: [] })).sightings.push(sighting)
    }
    const replaced = new Set<string>()
    const news = new Map<string, Pick<Tracked, "progress" | "row">>()
    for (const [key, group] of groups) {
      const row = joined(group.sightings, group.subject)
      if (row === undefined) continue
      const nodes = [...new Set(group.sightings.map(({ row }) => row.node))]
      const ids = row.needs_acknowledgement
        ? group.sightings.flatMap(({ row }) => row.ended_at === null ? row.id : [])
        : undefined
      const known = tracked(key)
      const toldIds = this.entries.get(key)?.open?.ids
      if (row.ended_at === null && toldIds?.some((id) => ids?.includes(id)) === false) replaced.add(key)
      else if (known !== undefined) Object.assign(known, { ids: toldIds ?? ids, nodes, row: continued(known.row, row) })
      else if (now - (this.entries.get(key)?.at ?? -Infinity) >= echoMillis) {
        this.untold.set(key, { ids, nodes, row })
        this.version++
      }
      const further = this.advance(
        key,
        group.sightings.flatMap(({ row }) => row.ended_at === null ? row : []),
        isUnknown
      )
      if (further !== undefined) news.set(key, further)
    }
    return { news, present: new Set(groups.keys()), replaced }
  }

  /** Follows an alert about devices or topics, and returns what the channel has not heard yet. */
  private advance(
    key: string,
    rows: ReadonlyArray<AlertRow>,
    isUnknown: ClusterAlerts["isUnknown"]
  ): Pick<Tracked, "progress" | "row"> | undefined {
    const untold = this.untold.get(key)
    if (untold !== undefined) untold.progress = progressOf(untold.row, rows)
    const open = this.entries.get(key)?.open
    if (open === undefined) return undefined
    // If the entry does not say what the channel knows, the present failures count as known.
    open.progress ??= progressOf(open.row, rows)
    const row = open.progress && newsOf(open.row, rows, open.progress, isUnknown)
    return row && { row, progress: progressOf(open.row, rows, open.progress) }
  }

  private dropTombstones(now: number): void {
    const tombstones = [...this.entries].filter(([, { open }]) => open === undefined)
    for (const [index, [key, { at }]] of tombstones.entries()) {
      if (index < tombstones.length - maxTombstones || now - at > 7 * dayMillis) this.entries.delete(key)
    }
  }
}
