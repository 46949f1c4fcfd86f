// Keeps records equal on all nodes, such as users, access rules and bans. It is a Replica with the kind and key of a
// record as its key. The values stay in memory, because the parts that own the records do not keep the bytes.
// A change from another node does not count as a change of this one.
// Invariant: a record with a permanent tombstone never comes back. Above `maxPermanent` the oldest of these tombstones
// are dropped. The newest dropped one is the horizon, and the guard refuses a node that has not seen it.
import type { TenantKey } from "../../config/tenantNames.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { tombstoneBytes } from "../../store/RecordShare.ts"
import type { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { FrameKind, type Peer } from "../Bus.ts"
import { millisOf } from "../HybridClock.ts"
import type { JoinGuard } from "../membership/JoinGuard.ts"
import { type RefusalCause, Replica, type ReplicaOptions } from "./Replica.ts"
import { type Timestamp, timestampBytes, winsOver } from "./Timestamps.ts"

/** The kind of the stored timestamps. Each record has one. */
export const recordTimeKind = "cluster_record"

export type RecordReplicaOptions =
  & Omit<ReplicaOptions<Uint8Array>, "codec" | "frames" | "get" | "keepTimestamp" | "timestampKind" | "take">
  & {
    readonly kept: ReadonlyMap<string, ReplicatedRecords<unknown>>
    /** The records that a returning node needs before it gets messages. */
    readonly urgent?: () => Iterable<readonly [kind: string, key: string]>
    /** Finds the present tenant of this name, unless it came after that time, in ms since 1970. */
    readonly tenantAt?: (name: string, time: number) => TenantKey | undefined
    /** Undefined if the cluster consists of the workers of one node. They wait for each other. */
    readonly guard: Pick<JoinGuard, "horizon" | "raiseHorizon"> | undefined
  }

/** A kind of record in which this node stays behind its peers. */
export interface Lag {
  readonly records: ReplicatedRecords<unknown>
  readonly cause: RefusalCause
}

interface Refusal extends Timestamp {
  readonly cause: RefusalCause
}

/** Limit of refused changes that are remembered for one kind. Once these are taken, the peers repeat the others. */
const maxRefusals = 100

const separator = "\u0000"
const trimMillis = 60_000

export const timestampKeyOf = ({ key, kind }: Pick<RecordRow, "key" | "kind">): string => `${kind}${separator}${key}`

/** Splits the key of a timestamp into the kind and the key of its record. */
export const splitKey = (key: string): readonly [kind: string, key: string] => {
  const end = key.indexOf(separator)
  return [key.slice(0, end), key.slice(end + 1)]
}

/** The record of a timestamp that loses against all others, also those that this function has made before `time`. */
export const losingTimestampOf = (record: RecordRow, time: number): RecordRow => ({
  kind: recordTimeKind,
  key: timestampKeyOf(record),
  // Among equal timestamps the greater name wins, and a space sorts before the name of any node.
  value: Buffer.concat([Buffer.alloc(timestampBytes), Buffer.from(` ${Number.MAX_SAFE_INTEGER - time}`)])
})

export class RecordReplica extends Replica<Uint8Array> {
  /** Tombstones that are younger than `cluster.forget_after` may exceed this. */
  maxPermanent = 100_000
  private readonly values: Map<string, Uint8Array>
  private readonly own: RecordReplicaOptions
  /** The changes of peers that this node lacks, by the key of their timestamp. */
  private readonly refusals = new Map<ReplicatedRecords<unknown>, Map<string, Refusal>>()
  private taking = false
  private asOf: number | undefined = undefined
  private trimDueAt = 0
  private trimmedUntil = 0

  constructor(options: RecordReplicaOptions) {
    const values = new Map<string, Uint8Array>()
    super({
      ...options,
      frames: { delta: FrameKind.RecordDelta, digest: FrameKind.RecordDigest, request: FrameKind.RecordRequest },
      timestampKind: recordTimeKind,
      keepTimestamp: (key, value) => options.journal.putRecord(recordTimeKind, key, value),
      get: (key) => values.get(key),
      take: (key, value) => this.takeIn(key, value),
      codec: { write: (to, value) => void to.data(value), read: (from) => from.data() }
    })
    this.values = values
    this.own = options
    this.timestamps.onTombstone.listen((key, time) => this.charge(key, time))
  }

  override tick(now: number): void {
    super.tick(now)
    if (now < this.trimDueAt) return
    this.trimDueAt = now + trimMillis
    this.trim()
    this.releaseOld()
  }

  /** The kinds of which this node refuses changes that its peers have. */
  get lags(): ReadonlyArray<Lag> {
    return [...this.refusals].flatMap(([records, byKey]) => {
      for (const [key, refusal] of byKey) if (!winsOver(refusal, this.timestamps.get(key))) byKey.delete(key)
      const [first] = byKey.values()
      return first === undefined ? [] : { records, cause: first.cause }
    })
  }

  /** The peer may be gone for good. If another one has the refused changes, it repeats them. */
  override linkDown(peer: Peer): void {
    super.linkDown(peer)
    this.refusals.clear()
  }

  /** Called by the journal for every changed record. Null if the record was deleted. */
  recorded(kind: string, key: string, value: Uint8Array | null): void {
    if (this.taking || !this.own.kept.has(kind)) return
    this.keep(`${kind}${separator}${key}`, value)
    this.changed(`${kind}${separator}${key}`, value, this.asOf)
  }

  /** The changes of this function replace the versions that this node has, and no later ones. */
  replacingOwn(change: () => void): void {
    this.asOf = 0
    try {
      change()
    } finally {
      this.asOf = undefined
    }
  }

  /** Adds a stored record, before the first link is up. */
  has(kind: string, key: string, value: Uint8Array): void {
    this.keep(`${kind}${separator}${key}`, value)
    this.adopt(`${kind}${separator}${key}`)
  }

  protected override urgentKeys(): Iterable<string> {
    return Array.from(this.own.urgent?.() ?? [], ([kind, key]) => `${kind}${separator}${key}`)
  }

  protected override keepsOld(key: string, time: number): boolean {
    return this.timestamps.isPermanent(key) && time > this.horizon
  }

  /** A kind that this build does not know is no lag. */
  protected override refused(key: string, timestamp: Timestamp, cause: RefusalCause): void {
    const [kind] = splitKey(key)
    const records = this.own.kept.get(kind)
    if (records === undefined) return
    const byKey = this.refusals.get(records) ?? new Map<string, Refusal>()
    if (byKey.size < maxRefusals || byKey.has(key)) byKey.set(key, { ...timestamp, cause })
    this.refusals.set(records, byKey)
  }

  private get horizon(): number {
    return this.own.guard?.horizon?.time ?? 0
  }

  private charge(key: string, time: number | undefined): void {
    const [kind, ownKey] = splitKey(key)
    const records = this.own.kept.get(kind)
    if (records?.kind.share.by !== "tenant") return
    const name = records.kind.share.tenantNameIn(ownKey)
    const tenant = name === undefined || time === undefined || !this.isRecent(time)
      ? undefined
      : this.own.tenantAt?.(name, millisOf(time))
    records.tombstoneCharges.set(ownKey, tenant && { tenant, bytes: tombstoneBytes(ownKey) })
  }

  /** A tenant cannot delete a tombstone, so it pays only until `maxPermanent` applies to it. */
  private isRecent(time: number): boolean {
    return millisOf(time) + this.own.rememberMillis >= this.own.clock.millis
  }

  private releaseOld(): void {
    for (const [kind, { tombstoneCharges }] of this.own.kept) {
      for (const key of tombstoneCharges.keys()) {
        if (!this.isRecent(this.timestamps.get(`${kind}${separator}${key}`)?.time ?? 0)) {
          tombstoneCharges.set(key, undefined)
        }
      }
    }
  }

  private trim(): void {
    const { horizon, timestamps } = this
    const excess = timestamps.tombstones.permanent - this.maxPermanent
    if (excess <= 0 && horizon === this.trimmedUntil) return
    const dropped = [...timestamps]
      .filter(([key, { deleted, time }]) => deleted && timestamps.isPermanent(key) && this.isOld(time))
      .sort(([, one], [, other]) => one.time - other.time)
      .filter(([, { time }], index) => index < excess || time <= horizon)
    const [, newest] = dropped.at(-1) ?? []
    if (newest !== undefined) this.own.guard?.raiseHorizon(newest)
    for (const [key] of dropped) this.forget(key)
    this.trimmedUntil = this.horizon
  }

  private keep(key: string, value: Uint8Array | null): void {
    if (value === null) this.values.delete(key)
    else this.values.set(key, value)
  }

  private takeIn(key: string, value: Uint8Array | null): boolean {
    const [kind, ownKey] = splitKey(key)
    const records = this.own.kept.get(kind)
    if (records === undefined) return false
    this.taking = true
    try {
      const taken = records.take(ownKey, value)
      if (taken) this.keep(key, value)
      return taken
    } finally {
      this.taking = false
    }
  }
}
