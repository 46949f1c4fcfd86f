// The record in which a store says under which name and epoch it last took part in a cluster. Other stores keep messages
// for that name. The name changes with the number of workers, and a backup may be restored under another one.
import { Effect, Option, Schema } from "effect"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { eachRecord } from "../eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../Engine.ts"

export const storedMemberKind = "cluster_self"
/** The record of cluster/membership/Provenance.ts. */
export const provenanceKind = "cluster_provenance"
/** The record of cluster/membership/ClusterVersion.ts. */
export const versionKind = "cluster_version"
/** The records of cluster/forward/ReplacedStores.ts. The key is the name of a peer. */
export const peerStoreKind = "cluster_peer_store"
/**
 * The records that name all other members. Each of them may keep messages for this node. The value is a zero byte, and
 * then the host of a worker (cluster/membership/Machines.ts).
 */
export const memberKind = "cluster_member"
/** The records of app/cluster/rememberMembers.ts. The key is the name of a member, or of a node that has left. */
export const memberEntryKind = "cluster_member_entry"

const StoredMember = Schema.Struct({
  name: Schema.String,
  epoch: Schema.Finite,
  /** Identifies the store: the epoch of its first start, or of the first one after a restore. 0 if unknown. */
  since: Schema.Union([Schema.Finite, Schema.Literal("restored")]),
  /** The name of the member at `since`, if it has changed. */
  origin: Schema.optionalKey(Schema.String),
  /** The first start after a restore or an import. The operator has chosen this store, so older replicas do not count. */
  chosen: Schema.optionalKey(Schema.Union([Schema.Finite, Schema.Literal("restored")]))
})
export type StoredMember = typeof StoredMember.Type

const decode = Schema.decodeUnknownOption(Schema.fromJsonString(StoredMember))

export const storedMemberRecord = ({ chosen, epoch, name, origin, since }: StoredMember): RecordRow => ({
  kind: storedMemberKind,
  key: "member",
  value: Buffer.from(JSON.stringify({ name, epoch, since, origin: origin === name ? undefined : origin, chosen }))
})

export type StartedMember = StoredMember & { readonly since: number; readonly chosen?: number }

/** The record after a start. `isUnnumbered`: the store has no numbered commit, as after an import. */
export const startedMember = (
  former: StoredMember | undefined,
  { epoch, name }: Pick<StoredMember, "epoch" | "name">,
  isUnnumbered: boolean
): StartedMember => {
  if (former === undefined) return { name, epoch, since: epoch }
  if (former.since === "restored") return { name, epoch, since: epoch, chosen: epoch }
  const chosen = isUnnumbered || former.chosen === "restored" ? epoch : former.chosen
  return { name, epoch, since: former.since, origin: former.origin ?? former.name, ...chosen && { chosen } }
}

/** All copies of a store have the same text, and no other store has it. */
export const storeIdOf = ({ name, origin = name, since }: StoredMember): string => `${origin} ${since}`

/** Undefined if the store has no such record. It may have been in a cluster all the same. */
export const readStoredMember = (
  store: Pick<Engine, "readRecords">
): Effect.Effect<StoredMember | undefined, StoreFailure> =>
  Effect.map(
    store.readRecords(storedMemberKind, "", 1),
    ([row]) => row && Option.getOrUndefined(decode(Buffer.from(row.value).toString()))
  )

export const readOtherMembers = Effect.fnUntraced(function* (store: Pick<Engine, "readRecords">) {
  const names: Array<string> = []
  yield* eachRecord(store, memberKind, ({ key }) => void names.push(key))
  return names
})

/** Like `readOtherMembers`, without the workers that this node has or had. */
export const readOtherNodes = Effect.fnUntraced(function* (store: Pick<Engine, "readRecords">) {
  const { name: own = "" } = (yield* readStoredMember(store)) ?? {}
  const nodeOf = (name: string) => nodeOfWorker(name) ?? name
  return (yield* readOtherMembers(store)).filter((name) => nodeOf(name) !== nodeOf(own))
})
