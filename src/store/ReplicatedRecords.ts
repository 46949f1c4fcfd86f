// The records of one kind that all nodes of a cluster share, such as users or bans. All of them are in memory.
// cluster/replicas/RecordReplica.ts follows the journal, and brings the changes of other nodes.
// A change counts at once. It returns its journal batch, so the caller can wait until it is on disk.
import { Signal } from "../base/std/hooks.ts"
import { invariant } from "../base/std/invariant.ts"
import type { Settings } from "../config/Settings.ts"
import type { TenantKey } from "../config/tenantNames.ts"
import { Tally } from "../metrics/ledger/Tally.ts"
import type { Journal } from "./Journal.ts"
import type { RecordKind } from "./RecordKind.ts"
import { Charges, recordBytes } from "./RecordShare.ts"
import type { RecordLoaders } from "./StoredState.ts"

export type RecordJournal = Pick<Journal, "deleteRecord" | "putRecord">

export abstract class ReplicatedRecords<A> {
  readonly kind: RecordKind<A>
  readonly charges = new Charges()
  /** Only a cluster has tombstones, and RecordReplica.ts charges them. */
  readonly tombstoneCharges = new Charges()
  /** A record is about to be added or removed, by this node or by another. */
  readonly keysChange = new Signal<[]>()
  protected readonly entries = new Map<string, A>()
  private readonly journal: RecordJournal
  private readonly limitInForce: () => number

  /** `limit` returns the limit of the kind under the settings in force. */
  constructor(journal: RecordJournal, kind: RecordKind<A>, limit: () => number) {
    this.journal = journal
    this.kind = kind
    this.limitInForce = limit
  }

  get size(): number {
    return this.entries.size
  }

  get isFull(): boolean {
    return this.size >= this.limit
  }

  get limit(): number {
    return this.limitInForce()
  }

  /** The records that a backup without secrets changes or leaves out. */
  get keysWithSecrets(): ReadonlyArray<string> {
    const { backup } = this.kind
    return backup === "whole"
      ? []
      : [...this.entries].flatMap(([key, one]) => backup.withoutSecrets(one) === one ? [] : key)
  }

  hasKey(key: string): boolean {
    return this.entries.has(key)
  }

  hasRoomFor(key: string): boolean {
    return this.entries.has(key) || !this.isFull
  }

  /** For work in slices. It ends even if records are added meanwhile. */
  *snapshot(): Iterable<readonly [key: string, entry: A]> {
    let left = this.entries.size
    for (const pair of this.entries) if (left-- > 0) yield pair
  }

  /** Deletes a record of any kind, unless it has changed. */
  discard(key: string, entry: A): void {
    if (this.entries.get(key) === entry) this.acceptRemoval(key)
  }

  /** Takes a record from the store, so nothing is written. Returns false if it is invalid. */
  load(key: string, value: Uint8Array): boolean {
    const entry = this.kind.codec.decode(key, value)
    if (entry === undefined) return false
    this.restore(key, entry)
    this.charge(key, entry, value)
    return true
  }

  /** Takes a record from another node. Null means that it was removed there. Returns false if it is refused. */
  take(key: string, value: Uint8Array | null): boolean {
    if (value === null) return this.kind.deletion !== "never" && this.acceptRemoval(key)
    const entry = this.kind.codec.decode(key, value)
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

  protected write(key: string, entry: A, value = this.kind.codec.encode(entry)): number {
    if (!this.entries.has(key)) this.keysChange.emit()
    this.entries.set(key, entry)
    this.charge(key, entry, value)
    return this.journal.putRecord(this.kind.name, key, value)
  }

  protected erase(key: string): number {
    this.keysChange.emit()
    this.entries.delete(key)
    this.charges.set(key, undefined)
    return this.journal.deleteRecord(this.kind.name, key)
  }

  private charge(key: string, entry: A, value: Uint8Array): void {
    const { share } = this.kind
    const tenant = share.by === "tenant" ? share.tenantOf(entry) : undefined
    this.charges.set(key, tenant && { tenant, bytes: recordBytes(key, value) })
  }
}

/** Records whose key is their name. A kind needs no class of its own unless it has an index or a side effect. */
export class NamedRecords<A extends { readonly name: string }> extends ReplicatedRecords<A> {
  /** In no particular order. */
  all(): Iterable<A> {
    return this.entries.values()
  }

  find(name: string): A | undefined {
    return this.entries.get(name)
  }

  /** The caller checks `hasRoomFor`, because other nodes refuse records above the limit. */
  put(entry: A): { readonly batch: number } {
    return { batch: this.write(entry.name, entry) }
  }

  /** Returns undefined if there is no such record. */
  remove(name: string): { readonly batch: number } | undefined {
    return this.entries.has(name) ? { batch: this.erase(name) } : undefined
  }
}

/** The records of several kinds on one node. A kind that has no class in `own` gets `NamedRecords`. */
export class NodeRecords {
  readonly all: ReadonlyArray<ReplicatedRecords<unknown>>
  /** The records and recent tombstones of each tenant. Load the records after this class is made. */
  readonly bytes = new Tally<TenantKey>()

  constructor(
    journal: RecordJournal,
    kinds: ReadonlyArray<RecordKind>,
    settings: () => Settings,
    own: NodeRecords["all"]
  ) {
    this.all = kinds.map((kind) =>
      own.find((records) => records.kind === kind) ??
        new NamedRecords(journal, kind as RecordKind<never>, () => kind.limit(settings()))
    )
    const count = (tenant: TenantKey, bytes: number) => this.bytes.add(tenant, bytes)
    for (const { charges, tombstoneCharges } of this.all) {
      charges.changed.listen(count)
      tombstoneCharges.changed.listen(count)
    }
  }

  of<A extends { readonly name: string }>(kind: RecordKind<A>): NamedRecords<A> {
    const found = this.all.find((records) => records.kind === kind)
    invariant(found instanceof NamedRecords, `the core or a feature declares the kind ${kind.name}`)
    return found
  }
}

export const loadersOf = (...all: ReadonlyArray<ReplicatedRecords<unknown>>): RecordLoaders =>
  Object.fromEntries(all.map((records) => [records.kind.name, ({ key, value }) => records.load(key, value)]))
