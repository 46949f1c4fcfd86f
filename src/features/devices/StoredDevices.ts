// Keeps the devices of this node in its store, one record for each. It writes what has changed every ten minutes, and
// all at a clean stop. It has no timer, and writes nothing while no device changes. All times are in ms.
// Invariant: a batch gets a bounded number of records, so a large list holds up no message.
import { Effect, FiberSet, type Scope } from "effect"
import { inSlices, type Work } from "../../base/otp/inSlices.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { defect } from "../../metrics/generalAlerts.ts"
import { deviceRecordKind, loader, type RecordSource, recordState, type StoredState } from "../../store/StoredState.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { stayMillis } from "./Device.ts"
import { decodeRecord, encodeRecord } from "./DeviceRecord.ts"
import type { Devices } from "./Devices.ts"

const saveMillis = 10 * 60_000
/** A long list is written less often, so that it causes 100 records a second at most. */
const millisPerRecord = 10
const expireMillis = 60 * 60_000
const recordsAtOnce = 1_000
const recordsAtStop = 10_000

const crashReason = "the broker stopped unexpectedly"

type Needs = Parts<"journal" | "log" | "scheduler">

export class StoredDevices {
  readonly state: StoredState
  private readonly devices: Devices
  private readonly core: Needs
  private readonly unsaved = new Set<string>()
  /** A record is deleted one round later, so that the node to which its device has moved writes first. */
  private gone = new Set<string>()
  /** When the last round began, and when the next one is due. */
  private roundAt: number
  private dueAt: number
  private expiredAt = -Infinity
  private isStopping = false

  /** `stoppedAt` is the last time at which the former process is known to have run. */
  constructor(devices: Devices, core: Needs, store: RecordSource, stoppedAt: number) {
    this.devices = devices
    this.core = core
    this.roundAt = core.scheduler.clock.now()
    this.dueAt = this.roundAt + saveMillis
    const restore = loader(decodeRecord, ({ clientId, record, wasOnline }) => {
      if (!wasOnline) return devices.restore(clientId, record)
      const disconnected_at = Math.max(stoppedAt, record.connected_at, record.message_at)
      devices.restore(clientId, { ...record, disconnected_at, reason: crashReason, cause: "broker_crashed", drops: 0 })
      this.unsaved.add(clientId)
    })
    this.state = recordState(store, { [deviceRecordKind]: restore })
    if (store.engine === undefined) return
    devices.unsaved = this.unsaved
    devices.changedForGood.listen((clientId) => this.save(clientId))
    core.journal.beforeBatch((needsAll) => needsAll && this.saveForStop())
  }

  /** Returns the function that starts a round if one is due. Call it about once a minute. */
  readonly start: Effect.Effect<() => void, never, Scope.Scope> = Effect.map(FiberSet.makeRuntime(), (fork) => () => {
    if (this.core.scheduler.now < this.dueAt) return
    this.dueAt = Infinity
    fork(Effect.catchDefect(this.round(), (error) =>
      Effect.sync(() => {
        this.dueAt = this.core.scheduler.now + saveMillis
        this.core.log.error("devices not written", { defect: errorMessage(error) }, defect)
      })))
  })

  /** The broker is about to stop. The latest newcomers are written too, so that a restart forgets no new device. */
  readonly onStop = (): void => {
    this.isStopping = true
  }

  private readonly round = Effect.fnUntraced(function* (this: StoredDevices) {
    const { journal, scheduler } = this.core
    const { now } = scheduler
    let written = 0
    if (now - this.expiredAt >= expireMillis) {
      this.expiredAt = now
      yield* inSlices(scheduler, () => this.devices.expire())
    }
    if (this.devices.unsaved !== undefined && this.core.journal.admission.takesBulkRecords) {
      yield* inSlices(scheduler, () => this.findChanged(now))
      const formerlyGone = this.gone
      this.gone = new Set()
      for (const clientId of formerlyGone) this.unsaved.add(clientId)
      for (
        let left = this.unsaved.size;
        left > 0 && this.core.journal.admission.takesBulkRecords;
        left -= recordsAtOnce
      ) {
        const count = this.saveSome(recordsAtOnce, formerlyGone)
        written += count
        if (count === 0) continue
        yield* Effect.callback<void>((resume) => whenCommitted(journal, journal.barrier(), () => resume(Effect.void)))
        yield* Effect.yieldNow
      }
    }
    this.dueAt = now + Math.max(saveMillis, written * millisPerRecord)
  })

  /** Finds the connected devices that have changed, or have become established, since the last round. */
  private *findChanged(now: number): Work<void> {
    const since = this.roundAt
    this.roundAt = now
    for (const device of this.devices.online()) {
      yield 1
      if (device === undefined) continue
      const { clientId, connectedAt, firstSeenAt, lastSeenAt } = device
      const isDue = connectedAt + stayMillis <= now
        ? lastSeenAt >= since || connectedAt + stayMillis > since
        : firstSeenAt < connectedAt || this.devices.isWanted(device)
      if (isDue) this.unsaved.add(clientId)
    }
  }

  /** Returns true if more records wait. */
  private saveForStop(): boolean {
    if (!this.core.journal.admission.takesBulkRecords) return false
    if (this.isStopping) {
      for (const clientId of this.devices.latestNewcomers(recordsAtStop)) {
        this.unsaved.add(clientId)
      }
    }
    this.isStopping = false
    for (const clientId of this.gone) this.unsaved.add(clientId)
    this.gone.clear()
    this.saveSome(recordsAtStop)
    return this.unsaved.size > 0
  }

  /** Returns how many records it has changed. With `deletable`, it postpones the deletion of other ids. */
  private saveSome(limit: number, deletable?: ReadonlySet<string>): number {
    let count = 0
    for (const clientId of this.unsaved) {
      if (limit-- <= 0) break
      this.unsaved.delete(clientId)
      if (deletable?.has(clientId) === false && this.devices.find(clientId) === undefined) this.gone.add(clientId)
      else {
        this.save(clientId)
        count++
      }
    }
    return count
  }

  private save(clientId: string): void {
    const { journal, scheduler } = this.core
    const device = this.devices.find(clientId)
    this.unsaved.delete(clientId)
    if (device === undefined) journal.deleteRecordLazily(deviceRecordKind, clientId)
    else {journal.putRecordLazily(
        deviceRecordKind,
        clientId,
        encodeRecord(device.record(scheduler.now), device.isOnline)
      )}
  }
}
