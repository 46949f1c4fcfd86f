// The declaration of a kind of record that all nodes of a cluster share, such as users or bans. app/recordKinds.ts
// lists the kinds. Loading, replication, joins, backups and exports follow from that list.
import { Option, Schema } from "effect"
import type { Settings } from "../config/Settings.ts"
import type { RecordRow } from "./Engine.ts"
import type { RecordShare } from "./RecordShare.ts"

interface RecordCodec<A> {
  /** Returns undefined if the record is invalid. */
  decode(key: string, value: Uint8Array): A | undefined
  encode(entry: A): Uint8Array
}

export interface RecordKind<A = unknown> {
  /** Stores and other nodes know the kind by this name, so it never changes. */
  readonly name: string
  /** A plural for messages, such as "API keys". */
  readonly title: string
  readonly codec: RecordCodec<A>
  /** The largest number of records. */
  readonly limit: (settings: Settings) => number
  /** Says how one tenant is kept from using up the room of the others. */
  readonly share: RecordShare<A>
  readonly join: JoinPolicy
  /**
   * "permanent": the tombstone stays, so no returning node brings the record back. Credentials and permissions need this.
   * "expires": the tombstone ends after `cluster.forget_after`. Use it if clients can cause deletions.
   * "never": records are not deleted, and a deletion by another node is ignored.
   */
  readonly deletion: "permanent" | "expires" | "never"
  /** A lost record is always reported. "lock" also locks the node. Use it if the loss could give someone a right. */
  readonly damage: "lock" | "report"
  /** For a backup without secrets. `withoutSecrets` returns the same entry if it has none, or null to leave it out. */
  readonly backup: "whole" | { withoutSecrets(entry: A): A | null }
  /** True if a node may leave its cluster before another member has committed these records. */
  readonly isExpendable?: boolean
  /** Only for a kind that belongs to another state than "access". That state restores the records. */
  readonly state?: "settings" | "bridge_queues"
}

/** The node that runs `emqttd store prepare-join --merge`, and the time in ms since 1970. */
export interface Merge {
  readonly node: string
  readonly time: number
}

/** Decides about the records that a joining node has from outside the cluster. */
interface JoinPolicy {
  /** True if this record needs the operator's consent. The cluster refuses the node until `prepare-join` has run. */
  readonly needsConsent: (key: string) => boolean
  /** The records that stay after `prepare-join`. They lose against those of the cluster. */
  readonly kept: (rows: ReadonlyArray<RecordRow>, merge: Merge | undefined) => ReadonlyArray<RecordRow>
  /** Lines for the report of `prepare-join`. By default it lists the keys. */
  readonly describe?: (rows: ReadonlyArray<RecordRow>) => ReadonlyArray<string>
}

/** The usual policy: each record needs consent, and a merge keeps it unless the cluster has one with the same key. */
export const mergeByKey: JoinPolicy = { needsConsent: () => true, kept: (rows, merge) => merge ? rows : [] }

/** Stores an entry as JSON, so `emqttd store export` shows it. */
export const jsonCodec = <A>(schema: Schema.Codec<A, unknown>): RecordCodec<A> => {
  const json = Schema.fromJsonString(schema)
  const [decode, encode] = [Schema.decodeUnknownOption(json), Schema.encodeSync(json)]
  return {
    decode: (_key, value) => Option.getOrUndefined(decode(new TextDecoder().decode(value))),
    encode: (entry) => new TextEncoder().encode(encode(entry))
  }
}
