// Finds the stores in a database of PostgreSQL, and reads several of them as of one moment. Used by workerStores.ts.
import { Effect } from "effect"
import type { StoreSettings } from "../../config/sections/store.ts"
import type { Settings } from "../../config/Settings.ts"
import { schemaOf } from "../../config/storeUrl.ts"
import { firstMember, nameAsWorker, settingsOfWorker } from "../../config/workerSettings.ts"
import { ownershipOf } from "../openEngine.ts"
import { clusterSchemaOf } from "../postgres/cluster/clusterSchema.ts"
import { parseAddress, PgConnector } from "../postgres/PgConnector.ts"
import { openPostgresReader } from "../postgres/PostgresEngine.ts"
import { memberStore, possibleStores, type WorkerStore } from "./WorkerStore.ts"

const connect = ({ ca, url }: StoreSettings) =>
  Effect.acquireRelease(
    Effect.map(parseAddress(url, ca), (address) => new PgConnector(address, () => Effect.void, "export")),
    (connector) => connector.drop()
  )

const column = (connector: PgConnector, statement: string) =>
  Effect.map(
    connector.use((connection) => connection.query(statement, [], false)),
    ({ rows }) => rows.map((row) => String(Object.values(row)[0]))
  )

export const findSchemas = Effect.fnUntraced(function* (settings: Settings) {
  const connector = yield* connect(settings.store)
  const schemas = yield* column(connector, "SELECT schemaname::text FROM pg_tables WHERE tablename = 'highest'")
  const exists = ({ store }: WorkerStore) => schemas.includes(schemaOf(store.url))
  const choice = yield* ownershipOf(firstMember(settings))
  if (choice._tag === "Apart" || (choice._tag === "Member" && choice.hasGossiped)) {
    return possibleStores(settings).filter((one) => one.worker === 1 || exists(one))
  }
  const shared = clusterSchemaOf(settings.cluster.name)
  const hasMembers = yield* column(connector, `SELECT 1 WHERE to_regclass('${shared}.member') IS NOT NULL`)
  const members = hasMembers.length === 0 ? [] : yield* column(connector, `SELECT name FROM ${shared}.member`)
  const workers = yield* Effect.forEach(
    possibleStores(settings).filter((one) => exists(one) || members.includes(nameAsWorker(settings, one.worker))),
    ({ worker }) => memberStore(settingsOfWorker(settings, worker))
  )
  return withStoreOfNode(workers.filter(exists), yield* memberStore(settings), exists)
}, Effect.scoped)

/**
 * In a shared database, a node without workers is another member than its first worker. Both have a store until one of
 * them is adopted.
 */
const withStoreOfNode = (
  workers: ReadonlyArray<WorkerStore>,
  own: WorkerStore,
  exists: (one: WorkerStore) => boolean
) => {
  const isListed = workers.some(({ store }) => store.url === own.store.url)
  if (isListed || (workers.length > 0 && !exists(own))) return workers
  return workers[0]?.worker === 1
    ? [...workers, { ...own, worker: (workers.at(-1)?.worker ?? 0) + 1 }]
    : [own, ...workers]
}

export const openReader = ({ ca, url }: StoreSettings, snapshot = "") => openPostgresReader(url, ca, snapshot)

/** All stores have to be in one database. */
export const openReadersTogether = Effect.fnUntraced(function* (stores: ReadonlyArray<WorkerStore>) {
  const [first] = stores
  const snapshot = first === undefined || stores.length === 1 ? "" : yield* exportSnapshot(first.store)
  return yield* Effect.forEach(
    stores,
    (one) => Effect.map(openReader(one.store, snapshot), (reader) => ({ ...one, reader }))
  )
})

const exportSnapshot = Effect.fnUntraced(function* (store: StoreSettings) {
  const connector = yield* connect(store)
  yield* column(connector, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
  return (yield* column(connector, "SELECT pg_export_snapshot()")).join()
})

/** Only the owner of the tables may do this. */
export const reindex = Effect.fnUntraced(function* (store: StoreSettings) {
  const connector = yield* connect(store)
  const { schema } = yield* parseAddress(store.url, store.ca)
  yield* connector.use((connection) => connection.query(`REINDEX SCHEMA "${schema}"`, [], false), Infinity)
}, Effect.scoped)
