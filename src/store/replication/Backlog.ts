// The packed commits that a replica still lacks. While each commit waits for the replica, they are only in memory.
// Otherwise a commit also stores its own batch as a record, so that a restart of either node needs no new snapshot.
// Invariant: it has every commit after `after`: first the stored ones, and then the recent ones.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { nextLimit } from "../eachRecord.ts"
import { type Changes, deliveryPageBytes, type Engine, type StoreFailure } from "../Engine.ts"
import { headroomOf, highWatermarkOf } from "../Space.ts"
import { backlogKind, backlogRecord, slotDeletions, slotKey, type StoredBacklog } from "./records.ts"

export interface NumberedBatch {
  readonly commit: number
  readonly bytes: Uint8Array
}

/** Above either limit the backlog is given up, and the replica needs a new snapshot. */
const maxBytes = 256 * 1024 * 1024
const maxCommits = 250_000
const maxRecentBytes = 4 * 1024 * 1024
const deletionsOfACommit = 2_000

export class Backlog {
  after: number
  private readonly engine: Pick<Engine, "readRecords" | "space" | "usedBytes">
  private stored: Omit<StoredBacklog, "after">
  private recent: ReadonlyArray<NumberedBatch>
  private pageLimit = 1

  /** `newest` is the store's last commit, and `bytes` are its batch if the store still knows it. */
  constructor(engine: Backlog["engine"], stored: StoredBacklog, newest: number, bytes: Uint8Array | undefined) {
    this.engine = engine
    this.stored = stored
    this.recent = bytes === undefined || stored.last === newest ? [] : [{ commit: newest, bytes }]
    const before = newest - this.recent.length
    this.after = stored.last === before ? Math.min(stored.after, before) : before
  }

  /** The size of the stored batches. */
  get bytes(): number {
    return this.stored.bytes
  }

  /** True if the next commit deletes records. */
  get hasGarbage(): boolean {
    return this.stored.deleted < this.firstSlot
  }

  /** No replica needs the commits up to this one. */
  release(commit: number): void {
    if (commit <= this.after) return
    this.after = commit
    this.recent = this.recent.filter((batch) => batch.commit > commit)
  }

  /** Returns the records for the commit of this batch. Call `committed` when it has succeeded. */
  add(batch: NumberedBatch, isNeeded: boolean, isAwaited: boolean) {
    const sizeOf = (batches: ReadonlyArray<NumberedBatch>) => sumOf(batches, ({ bytes }) => bytes.length)
    const all = [...this.recent, batch]
    const wanted = isNeeded && (!isAwaited || sizeOf(this.recent) > maxRecentBytes) ? all : []
    const fits = wanted.length === 0 || this.hasRoom(sizeOf(wanted))
    if (!fits) this.release(batch.commit - 1)
    const added = fits ? wanted : []
    const { firstSlot, stored: before } = this
    const stored = added.length === 0 && !this.hasGarbage ? before : {
      deleted: Math.min(firstSlot, before.deleted + deletionsOfACommit),
      next: before.next + added.length,
      last: added.at(-1)?.commit ?? before.last,
      bytes: (firstSlot === before.next ? 0 : before.bytes) + sizeOf(added)
    }
    const records: Changes["records"] = stored === before ? [] : [
      ...slotDeletions(before.deleted, stored.deleted),
      ...added.map(({ bytes }, index) => ({ kind: backlogKind, key: slotKey(before.next + index), value: bytes })),
      backlogRecord({ ...stored, after: this.after })
    ]
    const committed = () => {
      this.stored = stored
      this.recent = added.length > 0 ? [] : [...this.recent, batch]
    }
    return { records, committed }
  }

  /** The next batches. The result is empty if they are gone or damaged. */
  read(after: number): Effect.Effect<ReadonlyArray<NumberedBatch>, StoreFailure> {
    const { last, next } = this.stored
    if (after < this.after) return Effect.succeed([])
    if (after >= last) return Effect.succeed(this.recent.filter(({ commit }) => commit > after))
    const first = next - (last - after)
    const rows = this.engine.readRecords(backlogKind, slotKey(first - 1), Math.min(this.pageLimit, last - after))
    return Effect.map(rows, (found) => {
      this.pageLimit = nextLimit(this.pageLimit, sumOf(found, ({ value }) => value.length), deliveryPageBytes)
      return found.filter(({ key }, index) => key === slotKey(first + index))
        .map(({ value }, index) => ({ commit: after + 1 + index, bytes: value }))
    })
  }

  private get firstSlot(): number {
    return this.stored.next - Math.max(0, this.stored.last - this.after)
  }

  /** The backlog gives way well before any message has to. */
  private hasRoom(bytes: number): boolean {
    const { engine: { space, usedBytes = 0 }, firstSlot, stored } = this
    const limit = space?.limitBytes ?? Infinity
    const commits = stored.next - firstSlot
    return (commits === 0 ? 0 : stored.bytes) + bytes <= maxBytes && commits < maxCommits &&
      usedBytes + 2 * bytes < highWatermarkOf(limit) - headroomOf(limit)
  }
}
