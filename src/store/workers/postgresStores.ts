// Finds the stores in a database of PostgreSQL, and reads several of them as of one moment. Used by workerStores.ts.
import { Effect } from "effect"
import type { StoreSettings } from "../../config/sections/store.ts"
import { parseAddress } from "../postgres/address.ts"
import { PgConnector } from "../postgres/PgConnector.ts"
import { openPostgresReader } from "../postgres/PostgresEngine.ts"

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

export const schemasWithStores = Effect.fnUntraced(function* (store: StoreSettings) {
  return new Set(
    yield* column(yield* connect(store), "SELECT schemaname::text FROM pg_tables WHERE tablename = 'highest'")
  )
}, Effect.scoped)

export const openReader = ({ ca, url }: StoreSettings, snapshot = "") => openPostgresReader(url, ca, snapshot)

/** All stores have to be in one database. */
export const openReadersTogether = Effect.fnUntraced(function* (stores: ReadonlyArray<StoreSettings>) {
  const [first] = stores
  if (first === undefined || stores.length === 1) return yield* Effect.forEach(stores, (store) => openReader(store))
  const connector = yield* connect(first)
  yield* column(connector, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
  const [snapshot] = yield* column(connector, "SELECT pg_export_snapshot()")
  return yield* Effect.forEach(stores, (store) => openReader(store, snapshot))
})
