// The usage records of this node: its own, and those of members that have left. They stay on disk until somebody asks.
// The retention counts days that have records, not dates. So a clock that is far ahead deletes no history.
// Invariant: a changed record stays in memory until the store has committed it.
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { Signal } from "../../../base/std/hooks.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import type { Day } from "../../../metrics/ledger/UsageCalendar.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import { usageKind, usageStoreKind } from "../../../store/StoredState.ts"
import { dayOfKey, decodeUsage, encodeUsage, type UsageRecord } from "./UsageRecord.ts"

type Needs = Parts<"currentSettings" | "engine" | "journal" | "log">

const rowsAtOnce = 1_000
/** For a node without a store, or whose store fails for days. The oldest days go first. */
const maxInMemory = 100_000
/** Sorts after all keys of a day. */
const endOfDay = "~"

export const randomId = (): string => randomBytes(8).toString("base64url")

export class UsageLog {
  /** Lets the recorder bring the records up to date. */
  readonly beforeRead = new Signal()
  /** The records are about to move to another member, so they must not change any more. */
  readonly beforeMove = new Signal()
  private readonly node: Needs
  /** `batch` is Infinity until the journal has the record. */
  private readonly recent = new Map<string, { readonly record: UsageRecord; batch: number }>()

  constructor(node: Needs) {
    this.node = node
  }

  /** Makes the id at its first use. */
  readonly storeId: Effect.Effect<string, StoreFailure> = Effect.gen({ self: this }, function* () {
    const [known] = yield* this.node.engine?.readRecords(usageStoreKind, "", 1) ?? Effect.succeed([])
    const id = known?.key ?? randomId()
    if (known === undefined) this.node.journal.putRecordLazily(usageStoreKind, id, Buffer.from("1"))
    return id
  })

  put(record: UsageRecord): void {
    this.recent.set(record.key, { record, batch: Infinity })
  }

  /** Gives the changes to the journal. A full store takes them too. False: it fails, and a later call catches up. */
  save(): boolean {
    const { engine, journal } = this.node
    if (engine === undefined) return true
    if (!journal.admission.takesLazyRecords) return false
    for (const [key, one] of this.recent) {
      if (one.batch <= journal.committed) this.recent.delete(key)
      else if (one.batch === Infinity) one.batch = journal.putRecordLazily(usageKind, key, encodeUsage(one.record))
    }
    return true
  }

  remove(records: ReadonlyArray<UsageRecord>): void {
    for (const { key } of records) {
      this.recent.delete(key)
      this.node.journal.deleteRecordLazily(usageKind, key)
    }
  }

  /** The days that have records, ascending. Both bounds count. */
  readonly days = Effect.fnUntraced(function* (this: UsageLog, from: Day = "", until: Day = endOfDay) {
    const { engine } = this.node
    const days = new Set(Array.from(this.recent.keys(), dayOfKey))
    for (let after = from; engine !== undefined && after <= until;) {
      const [first] = yield* engine.readRecords(usageKind, after, 1)
      if (first === undefined) break
      days.add(dayOfKey(first.key))
      after = dayOfKey(first.key) + endOfDay
    }
    return [...days].filter((day) => day >= from && day <= until).sort()
  })

  /** The records whose keys begin with `prefix`, which has a day at least. */
  readonly read = Effect.fnUntraced(function* (this: UsageLog, prefix: string) {
    const { engine, log } = this.node
    const found = new Map<string, UsageRecord>()
    // A record may leave the memory while the store is read.
    for (const [key, { record }] of this.recent) if (key.startsWith(prefix)) found.set(key, { ...record })
    for (let after = prefix, limit = 16; engine !== undefined; limit = Math.min(rowsAtOnce, 8 * limit)) {
      const page = yield* engine.readRecords(usageKind, after, limit)
      for (const { key, value } of page) {
        if (!key.startsWith(prefix) || found.has(key)) continue
        const record = decodeUsage(key, value)
        if (record !== undefined) found.set(key, record)
        else log.warning("store: a usage record cannot be read", { key }, upkeepFailed)
      }
      after = page.at(-1)?.key ?? ""
      if (!after.startsWith(prefix)) break
    }
    return [...found.values()]
  })

  /** Applies the retention. The present day always stays. */
  readonly prune = Effect.fnUntraced(function* (this: UsageLog, today: Day) {
    const { currentSettings: { usage: { retentionDays } }, log } = this.node
    const days = (yield* this.days()).filter((day) => day !== today)
    for (const day of days.slice(0, 1 - retentionDays)) this.remove(yield* this.read(day))
    for (const day of days) {
      if (this.recent.size <= maxInMemory) break
      for (const key of this.recent.keys()) if (key.startsWith(day)) this.recent.delete(key)
      log.warning("the usage of a day is dropped, because no store takes it", { day }, upkeepFailed)
    }
  })
}
