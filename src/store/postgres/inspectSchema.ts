// Finds out whether a schema could take a copy of a store. It changes nothing.
import { Effect } from "effect"
import { storeFailure } from "../Engine.ts"
import { storeVersion } from "../storeVersion.ts"
import { ClusterConnection } from "./cluster/ClusterConnection.ts"
import { parseAddress } from "./PgConnector.ts"
import { hasTable, requireRight, statementsFor } from "./schema.ts"

/** True if the schema has the tables of a store. */
export const hasStore = Effect.fnUntraced(function* (url: string, ca: string) {
  const { connector, schema } = yield* Effect.flatMap(parseAddress(url, ca), ClusterConnection.open)
  return yield* connector.use((connection) => hasTable(connection, schema, "highest"))
}, Effect.scoped)

/** Fails unless the user can create a store in the schema, or has one there, which takes every text. */
export const requireUsable = Effect.fnUntraced(function* (url: string, ca: string) {
  const address = yield* parseAddress(url, ca)
  const { name, schema } = address
  const client = yield* ClusterConnection.open(address)
  const [row] = yield* client.query(
    `SELECT current_setting('server_encoding') AS encoding, to_regnamespace('${schema}') IS NOT NULL AS has_schema`
  )
  const encoding = String(row?.["encoding"])
  if (encoding !== "UTF8" && encoding !== "SQL_ASCII") {
    return yield* Effect.fail(
      storeFailure("other", `store ${name}: the database needs the encoding UTF8, not ${encoding}`)
    )
  }
  if (yield* hasStore(url, ca)) return
  const { first, tables } = statementsFor(schema)
  const wanted = { name, schema, purpose: `store version ${storeVersion}`, statements: [...tables, first] }
  yield* client.connector.use((connection) => requireRight(connection, wanted, row?.["has_schema"] === true))
}, Effect.scoped)
