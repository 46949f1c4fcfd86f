// Decides where each SQLite store of a node goes in PostgreSQL, and whether it may. It changes nothing. The command, its
// dry run and the start that moves the stores all call it.
import { Data, Effect } from "effect"
import { versionsSpoken } from "../../cluster/links/handshake.ts"
import { versionCodec } from "../../cluster/membership/ClusterVersion.ts"
import { isOnNetwork, nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { firstMember, nodeOfWorker, settingsOfWorker } from "../../config/workerSettings.ts"
import type { StoreReader } from "../../store/Engine.ts"
import { locationOf, ownershipOf, storeUrlOf } from "../../store/openEngine.ts"
import { markOf, surveyDatabase } from "../../store/postgres/cluster/memberSchema.ts"
import { hasStore, requireUsable } from "../../store/postgres/inspectSchema.ts"
import { parseAddress } from "../../store/postgres/PgConnector.ts"
import { openPostgresReader } from "../../store/postgres/PostgresEngine.ts"
import { isEmpty } from "../../store/transfer/emptyStore.ts"
import { readOtherNodes, readStoredMember, versionKind } from "../../store/workers/storedMember.ts"
import { memberStore, type WorkerStore } from "../../store/workers/WorkerStore.ts"
import { findStores, openAllReaders } from "../../store/workers/workerStores.ts"

export class MoveRefused extends Data.TaggedError("MoveRefused")<{ readonly message: string }> {}

/** The database has data under the name of this node. Its SQLite store may be an outdated copy. */
export class TargetInUse extends Data.TaggedError("TargetInUse")<{ readonly message: string }> {}

/** The kind of the record that marks a copy as unfinished. Its key is the id of the move. */
export const tagKind = "store_move"

export interface Transfer {
  readonly source: WorkerStore
  /** With the schema. */
  readonly url: string
  /** `url` without the password. */
  readonly name: string
  /** Marks the store as that of its member. "" outside a shared database. */
  readonly mark: string
}

export const inSqlite = (settings: Settings): Settings => ({
  ...settings,
  store: { ...settings.store, engine: "sqlite" }
})

const inPostgres = (settings: Settings): Settings => ({ ...settings, store: { ...settings.store, engine: "postgres" } })

/** The settings that each worker has in PostgreSQL, or those of the node if it has no workers. */
const membersOf = (given: Settings): ReadonlyArray<Settings> => {
  const settings = inPostgres(given)
  const { workers } = settings.node
  return workers === 1 ? [settings] : Array.from({ length: workers }, (_, at) => settingsOfWorker(settings, at + 1))
}

/** It changes with each setting that leads to other schemas. */
export const targetOf = Effect.fnUntraced(function* (settings: Settings) {
  const { name } = yield* parseAddress(settings.store.url, settings.store.ca)
  return `${name} (${membersOf(settings).map(nodeNameOf).join(", ")} of the cluster ${settings.cluster.name})`
})

export const transfersOf = Effect.fnUntraced(function* (settings: Settings) {
  const transfers: Array<Transfer> = []
  for (const member of membersOf(settings)) {
    const choice = yield* ownershipOf(member)
    if (choice._tag !== "Member" && choice.reason !== undefined) {
      return yield* new MoveRefused({ message: choice.reason })
    }
    const url = yield* storeUrlOf(member)
    transfers.push({
      source: yield* memberStore(inSqlite(member)),
      url,
      name: (yield* parseAddress(url, member.store.ca)).name,
      mark: choice._tag === "Member" ? markOf(member.cluster.name, nodeNameOf(member)) : ""
    })
  }
  return transfers
})

/** `id` is that of the move, which may have left unfinished copies. A worker without a store has no transfer. */
export const examineMove = Effect.fnUntraced(function* (settings: Settings, id: string) {
  const { cluster, node, store: { ca } } = settings
  if (cluster.ownership === "gossip" && isOnNetwork(settings)) {
    return yield* new MoveRefused({ message: `remove cluster.ownership = "gossip", so that the database can decide` })
  }
  const readers = yield* openAllReaders(inSqlite(settings))
  const surplus = readers.find(({ worker }) => worker > node.workers)
  if (surplus !== undefined) {
    const message = `${surplus.file} has the data of a former worker. Start the node once with these workers first`
    return yield* new MoveRefused({ message })
  }
  const others = (yield* Effect.forEach(readers, ({ reader }) => readOtherNodes(reader))).flat()
  const names = membersOf(settings).map(nodeNameOf)
  for (const { file, reader, worker } of others.length > 0 || readers.length > 1 ? readers : []) {
    const stored = (yield* readStoredMember(reader))?.name
    if (stored === names[worker - 1] && (others.length === 0 || isOnNetwork(settings))) continue
    const message = `${file} is the store of ${stored ?? "a node"} in a cluster, and these settings do not fit that. ` +
      "Give the command the settings with which the node has last started"
    return yield* new MoveRefused({ message })
  }
  if (others.length > 0) yield* Effect.forEach(readers, ({ reader }) => requireCurrentVersion(reader))
  yield* requireOwnCluster(inPostgres(settings), others)
  const existing = (yield* findStores(inSqlite(settings))).map(({ worker }) => worker)
  const transfers = (yield* transfersOf(settings)).filter(({ source }) => existing.includes(source.worker))
  for (const transfer of transfers) {
    yield* requireUsable(transfer.url, ca)
    yield* requireFree(transfer, ca, id)
  }
  return transfers
}, Effect.scoped)

/** The copy has today's format, which every member must be able to adopt. */
const requireCurrentVersion = Effect.fnUntraced(function* (reader: StoreReader) {
  const [row] = yield* reader.readRecords(versionKind, "", 1)
  if (row !== undefined && versionCodec.decode(row.key, row.value)?.version === versionsSpoken.highest) return
  return yield* new MoveRefused({
    message: "the version of the cluster has not risen yet. Upgrade all nodes first (emqttd ctl cluster status)"
  })
})

/** `others` are the members that the SQLite store knows. */
const requireOwnCluster = Effect.fnUntraced(function* (settings: Settings, others: ReadonlyArray<string>) {
  const first = firstMember(settings)
  if ((yield* ownershipOf(first))._tag !== "Member") return
  const { members, obstacle } = yield* surveyDatabase(locationOf(first), false)
  if (obstacle !== undefined) return yield* new MoveRefused({ message: obstacle })
  const own = members.find(({ name }) => [name, nodeOfWorker(name)].includes(nodeNameOf(settings)))
  if (own !== undefined) {
    return yield* new TargetInUse({ message: `the database already has the store of ${own.name}, in ${own.schema}` })
  }
  if (others.length === 0 || members.length === 0 || members.some(({ name }) => others.includes(name))) return
  return yield* new MoveRefused({
    message: `the database has another cluster with the name "${settings.cluster.name}". Check store.url`
  })
})

const requireFree = Effect.fnUntraced(function* ({ name, url }: Transfer, ca: string, id: string) {
  if (!(yield* hasStore(url, ca))) return
  const reader = yield* openPostgresReader(url, ca)
  const [tag] = yield* reader.readRecords(tagKind, "", 1)
  if (tag?.key === id || (yield* isEmpty(reader))) return
  return yield* new TargetInUse({ message: `${name} already has a store with data` })
}, Effect.scoped)
