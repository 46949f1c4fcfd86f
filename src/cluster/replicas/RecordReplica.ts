// Keeps records equal on all nodes: users, access rules and bans. It is a Replica with the kind and key of a record as
// its key. The values stay in memory, because the parts that own the records do not keep the bytes.
// A change from another node does not count as a change of this one.
import type { RecordRow } from "../../store/Engine.ts"
import type { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { FrameKind } from "../Bus.ts"
import { Replica, type ReplicaOptions } from "./Replica.ts"
import { timestampBytes } from "./Timestamps.ts"

/** The kind of the stored timestamps. Each record has one. */
export const recordTimeKind = "cluster_record"

export type RecordReplicaOptions =
  & Omit<ReplicaOptions<Uint8Array>, "codec" | "frames" | "get" | "keepTimestamp" | "timestampKind" | "take">
  & { readonly kept: ReadonlyMap<string, ReplicatedRecords<unknown>> }

const separator = "\u0000"

/** The record of a timestamp that loses against all others, also those that this function has made before `time`. */
export const losingTimestampOf = ({ key, kind }: RecordRow, time: number): RecordRow => ({
  kind: recordTimeKind,
  key: `${kind}${separator}${key}`,
  // Among equal timestamps the greater name wins, and a space sorts before the name of any node.
  value: Buffer.concat([Buffer.alloc(timestampBytes), Buffer.from(` ${Number.MAX_SAFE_INTEGER - time}`)])
})

export class RecordReplica extends Replica<Uint8Array> {
  private readonly values: Map<string, Uint8Array>
  private readonly replicated: ReadonlyMap<string, ReplicatedRecords<unknown>>
  private taking = false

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
    this.replicated = options.kept
  }

  /** Called by the journal for every changed record. Null if the record was deleted. */
  recorded(kind: string, key: string, value: Uint8Array | null): void {
    if (this.taking || !this.replicated.has(kind)) return
    this.keep(`${kind}${separator}${key}`, value)
    this.changed(`${kind}${separator}${key}`, value)
  }

  /** Adds a stored record, before the first link is up. */
  has(kind: string, key: string, value: Uint8Array): void {
    this.keep(`${kind}${separator}${key}`, value)
    this.adopt(`${kind}${separator}${key}`)
  }

  private keep(key: string, value: Uint8Array | null): void {
    if (value === null) this.values.delete(key)
    else this.values.set(key, value)
  }

  private takeIn(key: string, value: Uint8Array | null): boolean {
    const end = key.indexOf(separator)
    const records = this.replicated.get(key.slice(0, end))
    if (records === undefined) return false
    this.taking = true
    const taken = records.take(key.slice(end + 1), value)
    this.taking = false
    if (taken) this.keep(key, value)
    return taken
  }
}
