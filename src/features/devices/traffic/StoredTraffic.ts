// The records of traffic in the store of this node. They stay on disk until somebody asks.
// The retention counts periods that have records, not dates. So a clock that is far ahead deletes no history.
// Invariant: a read sees only what is committed. So callers take turns, and each one waits for its own changes.
import { Effect } from "effect"
import { randomUUID } from "node:crypto"
import type { ClientTraffic } from "../../../broker/session/ClientConnection.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import { trafficKind } from "../../../store/StoredState.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { keptDays, keptMonths } from "./retention.ts"
import { decodeTraffic, encodeTraffic, isMonth, type Period, periodOfKey, type TrafficRecord } from "./TrafficRecord.ts"

const [fewRows, manyRows] = [8, 500]

export const newKey = (prefix: string): string => prefix + randomUUID().slice(0, 8)

export class StoredTraffic {
  private readonly node: Parts<"engine" | "journal" | "losses">
  private known: Set<Period> | undefined
  private batch = 0

  constructor(node: StoredTraffic["node"]) {
    this.node = node
  }

  readonly committed: Effect.Effect<void, StoreFailure> = Effect.suspend(() =>
    awaitBatch(this.node.journal, this.batch)
  )

  /** Ascending. A period may have lost all its records since. */
  readonly periods: Effect.Effect<ReadonlyArray<Period>, StoreFailure> = Effect.gen({ self: this }, function* () {
    if (this.known !== undefined) return [...this.known].sort()
    const found: Array<Period> = []
    // "!" sorts after all keys of a period, and before the days of a month.
    for (let [first] = yield* this.page("", 1); first; [first] = yield* this.page(`${found.at(-1)}!`, 1)) {
      found.push(periodOfKey(first.key))
    }
    this.known = new Set(found)
    return found
  })

  put(key: string, traffic: ClientTraffic): void {
    this.known?.add(periodOfKey(key))
    this.batch = this.node.journal.putRecordLazily(trafficKind, key, Buffer.from(encodeTraffic(traffic)))
  }

  /** Calls `change` for each item, and commits after each portion, so that many records hold up no message. */
  readonly inPortions = Effect.fnUntraced(
    function* <A>(this: StoredTraffic, all: Iterable<A>, change: (one: A) => void) {
      let count = 0
      for (const one of all) {
        change(one)
        if (++count % manyRows === 0) yield* Effect.andThen(this.committed, Effect.yieldNow)
      }
      yield* this.committed
    }
  )

  delete(records: ReadonlyArray<TrafficRecord>): Effect.Effect<void, StoreFailure> {
    return this.inPortions(records, ([key]) => this.batch = this.node.journal.deleteRecordLazily(trafficKind, key))
  }

  /**
   * Reads the records whose keys begin with one of the prefixes: a merge join that seeks over the gaps. The first read
   * after a write makes the store sort its tail, so read all that you need before you write.
   */
  readonly read = Effect.fnUntraced(function* (this: StoredTraffic, prefixes: ReadonlyArray<string>) {
    const wanted = prefixes.toSorted().reverse()
    const found: Array<TrafficRecord> = []
    for (let after = "", limit = fewRows, prefix = wanted.pop(); prefix !== undefined;) {
      const page = yield* this.page(after > prefix ? after : prefix, limit)
      if (page.length === 0) break
      const before = found.length
      for (const row of page) {
        after = row.key
        while (prefix !== undefined && after > prefix && !after.startsWith(prefix)) prefix = wanted.pop()
        if (prefix === undefined || after < prefix) continue
        const traffic = decodeTraffic(Buffer.from(row.value).toString())
        if (traffic === undefined) this.node.losses.reportUndecodable(row)
        else found.push([after, traffic])
      }
      limit = 4 * (found.length - before) < page.length ? fewRows : Math.min(manyRows, 4 * limit)
      yield* Effect.yieldNow
    }
    return found
  })

  /** Applies the retention. The periods of `today` stay, even if a wrong clock has left later ones. */
  readonly prune = Effect.fnUntraced(function* (this: StoredTraffic, periods: ReadonlyArray<Period>, today: Period) {
    const past = periods.filter((period) => !today.startsWith(period))
    const [days, months] = [past.filter((period) => !isMonth(period)), past.filter(isMonth)]
    for (const period of [...days.slice(0, 1 - keptDays), ...months.slice(0, 1 - keptMonths)]) {
      yield* this.delete(yield* this.read([`${period} `]))
      this.known?.delete(period)
    }
  })

  private page(after: string, limit: number) {
    return this.node.engine?.readRecords(trafficKind, after, limit) ?? Effect.succeed([])
  }
}
