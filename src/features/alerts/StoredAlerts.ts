// Keeps the alerts of this node and their history as records of its store. It has no timer, and nothing waits for it,
// so a broken store stops no alert. Lasting and frequent alerts cost a memory card next to nothing. All times are in ms.
// Invariant: a new alert about lost messages joins the batch that has the loss, and its end is committed at once.
import { Effect } from "effect"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { TokenBucket } from "../../base/std/TokenBucket.ts"
import type { AlertKind } from "../../metrics/AlertKind.ts"
import { type Alert, type Alerts, isLoss } from "../../metrics/Alerts.ts"
import { systemTimesOf } from "../../metrics/systemTimesOf.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { alertRecordKind, loader, type RecordSource, recordState } from "../../store/StoredState.ts"
import { alertCodec, alertOfRecord, type AlertRecord, recordOfAlert } from "./alertRecord.ts"

/** The starts and ends of other alerts make this many writes at once, and then one in each period. */
const spareWrites = 10
const spareMillis = 60 * 60_000
/** The longest periods between two writes of a count: 70 minutes for losses, and 19 hours for other events. */
const lossPeriod = 2 ** 22
const eventPeriod = 2 ** 26
/** This many further losses are worth a commit of their own. */
const lossesPerCommit = 100
/** This many smaller counts join their batches, and then one in each period. A full queue has a loss in each batch. */
const smallCountsAtOnce = 100
const smallCountMillis = 60_000
/** Counts of losses join batches up to this rate, so that many full queues do not slow each commit. */
const countsPerSecond = 500
/** A deletion makes the store run a checkpoint, so displaced entries of the history are deleted together. */
const deletionsAtOnce = 100

/** The state of an alert in the store, and when it was written. */
interface Saved extends Pick<AlertRecord, "count" | "ended_at" | "last_at" | "started_at"> {
  readonly at: number
}

/** Periods are powers of two, so the counts of many alerts fall due together. */
const isNewPeriod = (period: number, since: number, now: number): boolean =>
  Math.floor(now / period) !== Math.floor(since / period)

export class StoredAlerts {
  /** By the ids of the alerts. */
  private readonly saved = new Map<string, Saved>()
  private readonly urgent = new Set<Alert>()
  /** Alerts with further losses, the longest waiting first. They may join the next batch, but begin none. */
  private readonly grown = new Set<Alert>()
  private readonly countRate: TokenBucket
  private readonly smallCountRate: TokenBucket
  private isAllUrgent = false
  /** The last time at which the store had all starts and ends. */
  private completeAt: number
  private readonly spare: TokenBucket
  private readonly alerts: Alerts
  private readonly journal: Journal
  private readonly clock: SteadyClock

  private constructor(alerts: Alerts, journal: Journal, clock: SteadyClock) {
    this.alerts = alerts
    this.journal = journal
    this.clock = clock
    this.completeAt = clock.now()
    this.spare = new TokenBucket(1000 / spareMillis, spareWrites, clock.now())
    this.countRate = new TokenBucket(countsPerSecond, 0, clock.now())
    this.smallCountRate = new TokenBucket(1000 / smallCountMillis, smallCountsAtOnce, clock.now())
  }

  /** Merges the stored alerts with those that the start has raised so far. The broker's clock has to be set. */
  static readonly restore = Effect.fnUntraced(function* (
    alerts: Alerts,
    store: RecordSource & { readonly journal: Journal },
    clock: SteadyClock,
    alertKinds: ReadonlyMap<string, AlertKind>
  ): Effect.fn.Return<StoredAlerts, StoreFailure> {
    const stored = new StoredAlerts(alerts, store.journal, clock)
    if (store.engine === undefined) return stored
    const records: Array<AlertRecord> = []
    yield* recordState(store, { [alertRecordKind]: loader(alertCodec.decode, (one) => records.push(one)) }).restore
    // The clock had another base when these began.
    for (const early of alerts.active) early.startedAt = early.lastAt = clock.now()
    for (const record of records.sort((one, other) => (one.ended_at ?? 0) - (other.ended_at ?? 0))) {
      stored.noteSaved(record)
      alerts.take(alertOfRecord(record, clock, alertKinds))
    }
    stored.follow()
    return stored
  })

  /** Writes what is due. The monitor calls this after each round. */
  readonly saveDue = (): void => {
    const { journal } = this
    if (!journal.admission.storesLazyRecords) return
    const now = this.clock.now()
    const all = this.all
    const changed = all.filter((alert) => this.hasOtherSpan(alert))
    const isWanted = changed.some(({ kind }) => kind.severity !== "info") && this.spare.take(1, now)
    if (changed.length === 0 || isWanted || isNewPeriod(eventPeriod, this.completeAt, now)) {
      this.completeAt = now
      for (const alert of changed) this.save(alert)
      if (changed.length > 0 && this.saved.size >= all.length + deletionsAtOnce) this.deleteOthers(all)
    }
    for (const alert of all) if (this.isCountDue(alert, now)) this.save(alert)
  }

  private get all(): ReadonlyArray<Alert> {
    return [...this.alerts.active, ...this.alerts.ended]
  }

  private follow(): void {
    const { alerts, journal } = this
    // The record is made with the batch, so it has all losses of this turn.
    const hurry = (alert: Alert) => {
      if (!isLoss(alert)) return
      this.urgent.add(alert)
      journal.announce(true)
    }
    for (const alert of alerts.active) if (alert.count !== this.saved.get(alert.id)?.count) hurry(alert)
    alerts.changed.listen(hurry)
    alerts.grown.listen((alert) => this.grown.add(alert))
    alerts.moved.listen(() => {
      this.isAllUrgent = true
      journal.announce(true)
    })
    journal.beforeBatch((needsAll) => {
      if (needsAll || this.isAllUrgent) this.saveAll()
      else if (this.urgent.size + this.grown.size > 0) this.saveLosses()
      return false
    })
  }

  private saveLosses(): void {
    for (const alert of this.urgent) this.save(alert)
    this.urgent.clear()
    const now = this.clock.now()
    for (const alert of this.grown) {
      const isSmall = alert.count - (this.saved.get(alert.id)?.count ?? 0) < lossesPerCommit
      if (isSmall && !this.smallCountRate.take(1, now)) this.grown.delete(alert)
      else if (this.countRate.take(1, now)) this.save(alert)
      else return
    }
  }

  private saveAll(): void {
    const { all, clock } = this
    for (const alert of all) {
      const saved = this.saved.get(alert.id)
      const hasEvents = saved?.count !== alert.count || saved.last_at !== systemTimesOf(alert, clock).last_at
      if (hasEvents || this.hasOtherSpan(alert)) this.save(alert)
    }
    this.deleteOthers(all)
    this.urgent.clear()
    this.grown.clear()
    this.isAllUrgent = false
  }

  /** True after a start or an end, and after a step of the system clock. */
  private hasOtherSpan(alert: Alert): boolean {
    const saved = this.saved.get(alert.id)
    const { ended_at, started_at } = systemTimesOf(alert, this.clock)
    return saved?.started_at !== started_at || saved.ended_at !== ended_at
  }

  /** An idle store gets the count of a loss the more rarely the older its alert is. A check finds its own again. */
  private isCountDue(alert: Alert, now: number): boolean {
    const saved = this.saved.get(alert.id)
    if (saved === undefined || saved.count === alert.count || alert.kind.ends === "check") return false
    if (!isLoss(alert)) return isNewPeriod(eventPeriod, saved.at, now)
    const period = Math.min(lossPeriod, 2 ** Math.floor(Math.log2(1 + Math.max(0, now - alert.startedAt) / 4)))
    return alert.count - saved.count >= Math.min(saved.count, lossesPerCommit) || isNewPeriod(period, saved.at, now)
  }

  private save(alert: Alert): void {
    const record = recordOfAlert(alert, this.clock)
    this.journal.putRecordLazily(alertRecordKind, alert.id, alertCodec.encode(record))
    this.noteSaved(record)
    this.grown.delete(alert)
  }

  private noteSaved({ count, ended_at, id, last_at, started_at }: AlertRecord): void {
    this.saved.set(id, { at: this.clock.now(), count, ended_at, last_at, started_at })
  }

  private deleteOthers(all: ReadonlyArray<Alert>): void {
    const ids = new Set(all.map(({ id }) => id))
    for (const id of this.saved.keys()) {
      if (ids.has(id)) continue
      this.saved.delete(id)
      this.journal.deleteRecordLazily(alertRecordKind, id)
    }
  }
}
