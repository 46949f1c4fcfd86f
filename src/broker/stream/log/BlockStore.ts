// Writes and reads the blocks of segments: in the store, or in memory if the broker has no store.
import { Effect } from "effect"
import type { Engine, StoreFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { blockKind, partKey, segmentKey } from "./records.ts"

export class BlockStore {
  private readonly journal: Journal
  private readonly engine: Pick<Engine, "readRecords"> | undefined
  private readonly inMemory = new Map<string, Uint8Array>()

  constructor(journal: Journal, engine: Pick<Engine, "readRecords"> | undefined) {
    this.journal = journal
    this.engine = engine
  }

  put(log: string, first: number, block: number, bytes: Uint8Array): void {
    if (this.engine === undefined) this.inMemory.set(partKey(log, first, block), bytes)
    else this.journal.putRecord(blockKind, partKey(log, first, block), bytes)
  }

  delete(log: string, first: number, block: number): void {
    if (this.engine === undefined) this.inMemory.delete(partKey(log, first, block))
    else this.journal.deleteRecordLazily(blockKind, partKey(log, first, block))
  }

  /** Reads `count` committed blocks from the number `from` on. A block that is damaged or deleted is undefined. */
  read(
    log: string,
    first: number,
    from: number,
    count: number
  ): Effect.Effect<ReadonlyArray<Uint8Array | undefined>, StoreFailure> {
    const keys = Array.from({ length: count }, (_, nth) => partKey(log, first, from + nth))
    if (this.engine === undefined) {
      // A long search has to let other work run, as it does while it waits for a store.
      return Effect.map(Effect.yieldNow, () => keys.map((key) => this.inMemory.get(key)))
    }
    const after = from === 0 ? segmentKey(log, first) : partKey(log, first, from - 1)
    return Effect.map(
      this.engine.readRecords(blockKind, after, count),
      (rows) => keys.map((key) => rows.find((row) => row.key === key)?.value)
    )
  }
}
