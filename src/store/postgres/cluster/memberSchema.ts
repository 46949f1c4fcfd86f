// Finds the schema with the store of a member. The node and the commands that read its store use the same rules.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { createHash } from "node:crypto"
import { schemaOf, withSchema } from "../../../config/storeUrl.ts"
import type { StoreFailure } from "../../Engine.ts"
import { markBytes, markIn } from "../Lease.ts"
import { parseAddress, type PgAddress } from "../PgConnector.ts"
import { ClusterConnection } from "./ClusterConnection.ts"
import { clusterSchemaOf, derivedSchemaOf } from "./clusterSchema.ts"

export interface ClusterLocation {
  /** `store.url` and `store.ca`. */
  readonly url: string
  readonly ca: string
  /** `cluster.name`. */
  readonly cluster: string
}

export const clusterAddress = ({ ca, cluster, url }: ClusterLocation): Effect.Effect<PgAddress, StoreFailure> =>
  Effect.andThen(parseAddress(url, ca), parseAddress(withSchema(url, clusterSchemaOf(cluster)), ca))

/** The lease of a store has this mark while the store belongs to this member. */
export const markOf = (cluster: string, node: string): string =>
  createHash("sha256").update(JSON.stringify([cluster, node])).digest().toString("hex", 0, markBytes)

/** A member keeps the schema that is recorded for it. A new one gets the schema in `url` if it exists and is free. */
export const memberSchema = Effect.fnUntraced(function* (
  connection: ClusterConnection,
  { cluster, url }: ClusterLocation,
  node: string
): Effect.fn.Return<string, StoreFailure> {
  const finds = (sql: string, ...names: ReadonlyArray<string>) =>
    Effect.map(connection.query(sql, ...names.map((name) => PgTypes.text(name))), (rows) => rows.length > 0)
  const canRead = (schema: string, table: string) =>
    finds(
      "SELECT 1 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = $2 " +
        "AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')",
      schema,
      table
    )
  const exists = (schema: string) => finds("SELECT 1 FROM pg_namespace WHERE nspname = $1", schema)

  const members = (yield* canRead(connection.schema, "member"))
    ? yield* connection.query(`SELECT name, store FROM ${connection.schema}.member`)
    : []
  const recorded = members.find(({ name }) => name === node)
  if (recorded !== undefined) return String(recorded["store"])

  const [derived, named] = [derivedSchemaOf(cluster, node), schemaOf(url)]
  if (members.some(({ store }) => store === named) || (yield* exists(derived)) || !(yield* exists(named))) {
    return derived
  }
  const mark = (yield* canRead(named, "record")) ? yield* connection.connector.use((one) => markIn(one, named)) : ""
  return mark === "" || mark === markOf(cluster, node) ? named : derived
})

/** Returns `url` with the schema of this member's store. It changes nothing in the database. */
export const memberStoreUrl = Effect.fnUntraced(function* (location: ClusterLocation, node: string) {
  const connection = yield* ClusterConnection.open(yield* clusterAddress(location))
  return withSchema(location.url, yield* memberSchema(connection, location, node))
}, Effect.scoped)
