// The alerts of this node: the active ones, and a bounded history. Plain code without a timer and without I/O, so a
// broken store stops no alert. Events are reported by the part where they happen. Checks find lasting conditions.
// Invariant: a kind has one active alert for each subject, within the limits of AlertSlots.ts, and one for all others.
import { randomBytes } from "node:crypto"
import { getOrInsert } from "../base/std/collections.ts"
import { Signal } from "../base/std/hooks.ts"
import { Shares } from "../base/std/Shares.ts"
import { clientKeyOf, shownClient, shownId, splitShownClient } from "../config/sessionIds.ts"
import { type AlertKind, fiveMinutes, type Severity } from "./AlertKind.ts"
import type { AlertRow, Particulars } from "./AlertRow.ts"
import { AlertSlots, otherSubjects, shownSubject, type Subject, tenantOfAlert } from "./AlertSlots.ts"

/** The subject of an alert about the node itself. */
export const thisNode = ""

export const maxEnded = 1_000
/** An alert that returns within this time goes on, so a flapping condition is one entry of the history. */
export const flappingMillis = 10 * 60_000
const longestSubject = 256

/** In ms since 1970. */
export interface SystemTimes {
  readonly started_at: number
  readonly last_at: number
  readonly ended_at: number | null
}

/** The fields of a row that a check sets for one alert. They replace those of the kind. */
type OwnFields = Particulars & Partial<Pick<AlertRow, "advice" | "severity" | "silenced">>

/** The times are those of the broker's clock. */
export interface Alert {
  readonly id: string
  readonly kind: AlertKind
  readonly subject: string
  startedAt: number
  /** The last event, or the last check that has found it. */
  lastAt: number
  endedAt: number | undefined
  /** Lost messages, refusals or other events. A check gives its own figure. */
  count: number
  /** The cause of the last event, or the message of the check. */
  detail: string
  /** The events of this client have the details. A `clientKeyOf`. */
  clientId: string | undefined
  acknowledgedBy: string | undefined
  own?: OwnFields | undefined
  /** For an ended alert of a member that has left: that member. */
  readonly node?: string | undefined
  /** For an alert from the store or from another member. Its times before `at` are shown as they were then. */
  restored?: SystemTimes & { readonly at: number } | undefined
}

export const isLoss = ({ kind }: Alert): boolean => kind.ends === "acknowledgement"

export const severityOf = ({ kind, own }: Alert): Severity => own?.severity ?? kind.severity

/** A condition that a check has found. */
export interface Finding {
  readonly kind: AlertKind
  readonly subject: string
  /** Whole sentences. */
  readonly message: string
  /** A time of the broker's clock, if the check knows it. */
  readonly since?: number | undefined
  readonly count?: number | undefined
  readonly clientId?: string | undefined
  readonly own?: OwnFields | undefined
}

export class Alerts {
  /** An alert has begun, returned or ended. This can be within the turn of any actor, so a listener only takes note. */
  readonly changed = new Signal<[Alert]>()
  /** An active alert about lost messages has counted more. */
  readonly grown = new Signal<[Alert]>()
  /** The log has a line about a kind that a check finds. */
  readonly suspected = new Signal<[AlertKind]>()
  /** The starts and ends for `$SYS`, message rules and the host program (manage/health/announceAlerts.ts). */
  readonly announced = new Signal<[AlertRow]>()
  /** Alerts have come or gone without a start or an end. */
  readonly moved = new Signal()
  private readonly byKind = new Map<AlertKind, AlertSlots<Alert>>()
  /** By kind and subject, to find an alert that returns. */
  private readonly lastEnded = new Map<string, Alert>()
  /** In the order of their ends, each with the share of its tenant and kind. */
  private readonly history = new Map<Alert, Shares>()
  private readonly endedCounts = new Shares()
  private readonly clock: () => number

  constructor(clock: () => number) {
    this.clock = clock
  }

  get active(): ReadonlyArray<Alert> {
    return [...this.byKind.values()].flatMap((ofKind) => [...ofKind.values()])
  }

  /** The oldest comes first. */
  get ended(): ReadonlyArray<Alert> {
    return [...this.history.keys()]
  }

  /** Counts an event. A full queue calls this for each dropped message, so a repeat has to be cheap. */
  report(kind: AlertKind, subject: string, detail: string, count = 1, clientId?: string): Alert {
    const known = this.find(kind, subject, clientId)
    const alert = known ?? this.begin(kind, { subject, clientId }, this.clock())
    if (clientId !== undefined) alert.clientId = shortenedClient(clientId)
    alert.count += count
    if (known !== undefined && isLoss(known)) this.grown.emit(known)
    return this.seen(alert, detail, known === undefined)
  }

  /** Like `report`, for an event whose subject is a client. */
  reportOfClient(kind: AlertKind, sessionId: string, detail: string, count = 1): void {
    this.report(kind, shownClient(sessionId), detail, count, clientKeyOf(sessionId))
  }

  /** Takes the result of a check. The alerts of `kinds` that it has not found end. */
  update(kinds: ReadonlyArray<AlertKind>, findings: Iterable<Finding>): void {
    const rest = new Set(kinds.flatMap((kind) => [...this.byKind.get(kind)?.values() ?? []]))
    const all = [...findings]
    // Ends come first, so that no new alert displaces another while a slot is about to be free.
    const found = new Set(all.map(({ kind, subject }) => this.byKind.get(kind)?.get(shortened(subject))))
    for (const alert of rest) if (!found.has(alert) && alert.subject !== otherSubjects) this.end(alert)
    for (const { clientId, count = 1, kind, message, own, since, subject } of all) {
      const known = this.find(kind, subject, clientId)
      const alert = known ?? this.begin(kind, { subject, clientId }, since ?? this.clock())
      // A reopened alert must not claim the time in which its cause was gone.
      if (known === undefined && since !== undefined) alert.startedAt = since
      alert.count = rest.delete(alert) || known === undefined ? count : alert.count + count
      alert.clientId = clientId && shortenedClient(clientId)
      alert.own = own
      this.seen(alert, message, known === undefined)
    }
    for (const alert of rest) if (alert.endedAt === undefined) this.end(alert)
  }

  /** Ends the alerts whose events have stopped. */
  settle(): void {
    const now = this.clock()
    for (const alert of this.active) {
      if (typeof alert.kind.ends === "number" && now - alert.lastAt >= alert.kind.ends) this.end(alert)
      else if (alert.kind.ends === "check" && isUnconfirmed(alert, now)) this.end(alert)
    }
  }

  /** Ends an alert early, because its cause is known to be gone. */
  resolve(kind: AlertKind, subject: string): void {
    const alert = this.byKind.get(kind)?.get(shortened(subject))
    if (alert !== undefined) this.end(alert)
  }

  /** Ends an alert for an operator who has seen the count `seen`. All further events make a new one. */
  acknowledge(alert: Alert, by: string, seen = alert.count): void {
    const unseen = Math.max(0, alert.count - seen)
    alert.count -= unseen
    alert.acknowledgedBy = by
    this.end(alert)
    if (unseen === 0) return
    const { clientId, detail, kind, lastAt, restored, startedAt, subject } = alert
    const rest = { clientId, count: unseen, detail, lastAt, restored }
    this.changed.emit(Object.assign(this.begin(kind, { subject, clientId }, startedAt), rest))
  }

  /** Takes an alert from the store or from a member that leaves. Two active alerts of one subject become the older one. */
  take(alert: Alert): void {
    if (alert.endedAt !== undefined) this.remember(alert)
    else {
      const slots = this.slotsOf(alert.kind)
      const subject = slots.has(alert.subject) || slots.hasRoomFor(alert) ? alert.subject : otherSubjects
      const known = slots.get(subject)
      this.activate(known === undefined ? { ...alert, subject } : merged(known, { ...alert, subject }))
    }
    this.moved.emit()
  }

  /** Removes an alert that another member has taken with this count. Later losses stay, with a new id. */
  remove(alert: Alert, taken = alert.count): void {
    const ofKind = this.byKind.get(alert.kind)
    if (ofKind?.get(alert.subject) !== alert) this.forget(alert)
    else if (!isLoss(alert) || alert.count <= taken) ofKind.delete(alert.subject)
    else ofKind.set(alert.subject, { ...alert, id: newId(), count: alert.count - taken })
    this.moved.emit()
  }

  private slotsOf(kind: AlertKind): AlertSlots<Alert> {
    return getOrInsert(this.byKind, kind, () => new AlertSlots())
  }

  private find(kind: AlertKind, subject: string, clientId: string | undefined): Alert | undefined {
    const slots = this.byKind.get(kind)
    const short = shortened(subject)
    return slots?.get(short) ??
      (slots?.hasRoomFor({ subject: short, clientId }) ? undefined : slots?.get(otherSubjects))
  }

  private begin(kind: AlertKind, given: Subject, startedAt: number): Alert {
    const wanted = { subject: shortened(given.subject), clientId: given.clientId && shortenedClient(given.clientId) }
    const subject = this.slotsOf(kind).hasRoomFor(wanted) ? wanted.subject : otherSubjects
    const alert = this.reopen(kind, subject) ?? {
      id: newId(),
      kind,
      subject,
      startedAt,
      lastAt: startedAt,
      endedAt: undefined,
      count: 0,
      detail: "",
      clientId: undefined,
      acknowledgedBy: undefined
    }
    alert.clientId = wanted.clientId
    this.activate(alert)
    return alert
  }

  /** The losses of a displaced alert still need an acknowledgement, so the alert for all others takes them. */
  private activate(alert: Alert): void {
    const displaced = this.slotsOf(alert.kind).put(alert)
    if (displaced === undefined) return
    this.end(displaced)
    if (isLoss(displaced)) this.report(displaced.kind, otherSubjects, displaced.detail, displaced.count)
  }

  private reopen(kind: AlertKind, subject: string): Alert | undefined {
    const alert = this.lastEnded.get(keyOf(kind, subject))
    if (alert === undefined || alert.acknowledgedBy !== undefined || isLoss(alert)) return undefined
    if (this.clock() - (alert.endedAt ?? 0) > flappingMillis) return undefined
    this.forget(alert)
    alert.endedAt = undefined
    return alert
  }

  private seen(alert: Alert, detail: string, isNew: boolean): Alert {
    alert.lastAt = this.clock()
    if (alert.detail !== detail) alert.detail = withoutCredentials(alert.kind.redact?.(detail) ?? detail)
    if (isNew) this.changed.emit(alert)
    return alert
  }

  private end(alert: Alert): void {
    this.byKind.get(alert.kind)?.delete(alert.subject)
    alert.endedAt = this.clock()
    this.remember(alert)
    this.changed.emit(alert)
  }

  /** The largest kind of the largest tenant gives way, so that strangers cannot displace the record of a loss. */
  private remember(alert: Alert): void {
    const share = this.endedCounts.child(tenantOfAlert(alert)).child(alert.kind.name)
    share.add(1)
    this.history.get(alert)?.add(-1)
    this.history.set(alert, share)
    if (alert.node === undefined) this.lastEnded.set(keyOf(alert.kind, alert.subject), alert)
    if (this.history.size <= maxEnded) return
    // The kind with the most entries loses its oldest one, so that a frequent kind does not push out the rare ones.
    const { largest } = this.endedCounts
    for (const [oldest, own] of this.history) if (own === largest) return this.forget(oldest)
  }

  private forget(alert: Alert): void {
    this.history.get(alert)?.add(-1)
    this.history.delete(alert)
    const key = keyOf(alert.kind, alert.subject)
    if (this.lastEnded.get(key) === alert) this.lastEnded.delete(key)
  }
}

/** Details quote the errors of many parts, and reach viewers and the services of channels. */
const withoutCredentials = (detail: string): string =>
  detail.replace(/(?<![\w-])eyJ[\w-]*\.[\w-]*\.[\w-]*/g, "(a token)").replace(/:\/\/[^\s/]+@/g, "://")

const newId = (): string => randomBytes(6).toString("hex")

/** The node may no longer run the check that has found the alert before the restart. */
const isUnconfirmed = ({ lastAt, restored }: Alert, now: number): boolean =>
  restored !== undefined && lastAt < restored.at && now - restored.at >= fiveMinutes

const merged = (known: Alert, taken: Alert): Alert => {
  const [older, newer] = taken.startedAt < known.startedAt ? [taken, known] : [known, taken]
  older.count = known.kind.ends === "check" ? known.count : known.count + taken.count
  if (newer.lastAt <= older.lastAt) return older
  const { clientId, detail, lastAt, restored } = newer
  if (older.restored !== undefined && restored !== undefined) {
    older.restored = { ...older.restored, last_at: Math.max(older.restored.last_at, restored.last_at) }
  }
  return Object.assign(older, { clientId, detail, lastAt })
}

const keyOf = (kind: AlertKind, subject: string): string => `${kind.name} ${subject}`

/** Cuts only `name`, which `suffix` follows at the end of `text`. A slice would keep the whole text in memory, so this copies. */
const withShortName = (text: string, name: string, suffix = ""): string => {
  if (name.length <= longestSubject) return text
  const kept = text.slice(0, text.length - suffix.length - name.length + longestSubject)
  return [...kept.toWellFormed(), `… (${name.length} characters)`, ...suffix].join("")
}

/** A subject and the key of its client lose the same part of the id, and both keep the tenant. */
const shortened = (subject: string): string =>
  subject.length <= longestSubject ? subject : withShortName(subject, ...splitShownClient(shownSubject(subject)))

const shortenedClient = (clientId: string): string =>
  clientId.length <= longestSubject ? clientId : withShortName(clientId, shownId(clientId))
