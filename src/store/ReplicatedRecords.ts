// The records of one kind that all nodes of a cluster share, such as users or bans. All of them are in memory.
// cluster/replicas/RecordReplica.ts follows the journal, and brings the changes of other nodes.
// A change counts at once. It returns its journal batch, so the caller can wait until it is on disk.
import type { Journal } from "./Journal.ts"
import type { RecordLoaders } from "./StoredState.ts"

export type RecordJournal = Pick<Journal, "deleteRecord" | "putRecord">

interface RecordDefinition<A> {
  readonly kind: string
  /** Returns undefined if the record is invalid. */
  decode(key: string, value: Uint8Array): A | undefined
  encode(entry: A): Uint8Array
  /** Returns the limit in force for the number of records. By default there is none. */
  readonly limit?: () => number
}

export abstract class ReplicatedRecords<A> {
  readonly definition: RecordDefinition<A>
  protected readonly entries = new Map<string, A>()
  private readonly journal: RecordJournal

  constructor(journal: RecordJournal, definition: RecordDefinition<A>) {
    this.journal = journal
    this.definition = definition
  }

  get size(): number {
    return this.entries.size
  }

  get isFull(): boolean {
    return this.size >= this.limit
  }

  /** Takes a record from the store, so nothing is written. Returns false if it is invalid. */
  load(key: string, value: Uint8Array): boolean {
    const entry = this.definition.decode(key, value)
    if (entry !== undefined) this.restore(key, entry)
    return entry !== undefined
  }

  /** Takes a record from another node. Null means that it was removed there. Returns false if it is refused. */
  take(key: string, value: Uint8Array | null): boolean {
    if (value === null) return this.acceptRemoval(key)
    const entry = this.definition.decode(key, value)
    return entry !== undefined && this.accept(key, entry, value)
  }

  // A kind overrides the next three methods if it has an index, a side effect or conditions of its own.

  protected restore(key: string, entry: A): void {
    this.entries.set(key, entry)
  }

  protected accept(key: string, entry: A, _value: Uint8Array): boolean {
    if (!this.hasRoomFor(key)) return false
    this.write(key, entry)
    return true
  }

  protected acceptRemoval(key: string): boolean {
    if (this.entries.has(key)) this.erase(key)
    return true
  }

  protected get limit(): number {
    return this.definition.limit?.() ?? Infinity
  }

  protected hasRoomFor(key: string): boolean {
    return this.entries.has(key) || !this.isFull
  }

  protected write(key: string, entry: A, value = this.definition.encode(entry)): number {
    this.entries.set(key, entry)
    return this.journal.putRecord(this.definition.kind, key, value)
  }

  protected erase(key: string): number {
    this.entries.delete(key)
    return this.journal.deleteRecord(this.definition.kind, key)
  }
}

export const loadersOf = (...all: ReadonlyArray<ReplicatedRecords<unknown>>): RecordLoaders =>
  Object.fromEntries(all.map((records) => [records.definition.kind, ({ key, value }) => records.load(key, value)]))
