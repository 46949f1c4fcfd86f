// Finds the schema with the store of a member. The node and the commands that read its store use the same rules.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, type Scope } from "effect"
import { createHash } from "node:crypto"
import { schemaOf, withSchema } from "../../../config/storeUrl.ts"
import type { StoreFailure } from "../../Engine.ts"
import type { ListedMember, Survey } from "../../shared/chooseOwnership.ts"
import { readStoredMember } from "../../workers/storedMember.ts"
import { markBytes, markIn } from "../Lease.ts"
import { readMemberStores } from "../MemberStores.ts"
import { parseAddress, type PgAddress } from "../PgConnector.ts"
import { openPostgresReader } from "../PostgresEngine.ts"
import { ClusterConnection } from "./ClusterConnection.ts"
import { clusterSchemaOf, derivedSchemaOf } from "./clusterSchema.ts"

export interface ClusterLocation {
  /** `store.url` and `store.ca`. */
  readonly url: string
  readonly ca: string
  /** `cluster.name`. */
  readonly cluster: string
  /** True if a new member gets the schema in `url` also if it does not exist yet. */
  readonly createsSchema?: boolean
}

export const clusterAddress = ({ ca, cluster, url }: ClusterLocation): Effect.Effect<PgAddress, StoreFailure> =>
  Effect.andThen(parseAddress(url, ca), parseAddress(withSchema(url, clusterSchemaOf(cluster)), ca))

/** The lease of a store has this mark while the store belongs to this member. */
export const markOf = (cluster: string, node: string): string =>
  createHash("sha256").update(JSON.stringify([cluster, node])).digest().toString("hex", 0, markBytes)

const finds = (connection: ClusterConnection, sql: string, ...names: ReadonlyArray<string>) =>
  Effect.map(connection.query(sql, ...names.map((name) => PgTypes.text(name))), (rows) => rows.length > 0)

const canRead = (connection: ClusterConnection, schema: string, table: string) =>
  finds(
    connection,
    "SELECT 1 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = $2 " +
      "AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')",
    schema,
    table
  )

const readMembers = Effect.fnUntraced(function* (connection: ClusterConnection) {
  if (!(yield* canRead(connection, connection.schema, "member"))) return []
  const rows = yield* connection.query(`SELECT name, store FROM ${connection.schema}.member`)
  return rows.map(({ name, store }): ListedMember => ({ name: String(name), schema: String(store) }))
})

/** Undefined if the schema has no store. */
const readMark = Effect.fnUntraced(function* (connection: ClusterConnection, schema: string) {
  if (!(yield* canRead(connection, schema, "record"))) return undefined
  return yield* connection.connector.use((one) => markIn(one, schema))
})

/** A member keeps the schema that is recorded for it. A new one gets the schema in `url` if that is free. */
export const memberSchema = Effect.fnUntraced(function* (
  connection: ClusterConnection,
  { cluster, createsSchema = false, url }: ClusterLocation,
  node: string
): Effect.fn.Return<string, StoreFailure> {
  const exists = (schema: string) => finds(connection, "SELECT 1 FROM pg_namespace WHERE nspname = $1", schema)
  const members = yield* readMembers(connection)
  const recorded = members.find(({ name }) => name === node)
  if (recorded !== undefined) return recorded.schema

  const [derived, named] = [derivedSchemaOf(cluster, node), schemaOf(url)]
  if (members.some(({ schema }) => schema === named) || (yield* exists(derived))) return derived
  if (!(yield* exists(named))) return createsSchema ? named : derived
  const mark = (yield* readMark(connection, named)) ?? ""
  return mark === "" || mark === markOf(cluster, node) ? named : derived
})

/** It changes nothing in the database. Only for a node of a cluster does it look into the store. */
export const surveyDatabase = Effect.fnUntraced(function* (
  location: ClusterLocation,
  readsStore: boolean
): Effect.fn.Return<Survey, StoreFailure, Scope.Scope> {
  const connection = yield* ClusterConnection.open(yield* clusterAddress(location))
  const isUnlisted = (yield* readMark(connection, schemaOf(location.url))) === ""
  const unlisted = isUnlisted && readsStore ? yield* readUnlisted(location) : { name: undefined, peers: [] }
  // The members are read last, so they include one that has just taken the store.
  const members = yield* readMembers(connection)
  return { members, unlisted: isUnlisted ? unlisted : undefined, obstacle: yield* findObstacle(connection) }
}, Effect.scoped)

const readUnlisted = Effect.fnUntraced(function* ({ ca, url }: ClusterLocation) {
  const reader = yield* openPostgresReader(url, ca)
  const peers = [...yield* readMemberStores(reader)].map(([name, { schema }]) => ({ name, schema }))
  return { name: (yield* readStoredMember(reader))?.name, peers }
})

const findObstacle = Effect.fnUntraced(function* (connection: ClusterConnection) {
  const [row] = yield* connection.query(
    "SELECT current_setting('server_version_num')::int >= 120000 AS is_recent, quote_ident(current_user) AS name, " +
      "coalesce((SELECT has_schema_privilege(oid, 'USAGE') FROM pg_namespace WHERE nspname = $1), " +
      "has_database_privilege(current_database(), 'CREATE')) AS may",
    PgTypes.text(connection.schema)
  )
  if (row?.["is_recent"] !== true) return "the server is older than PostgreSQL 12"
  if (row["may"] === true) return undefined
  return `the user ${String(row["name"])} may not create or use the schema ${connection.schema}. ` +
    "Give all nodes the same user, with the CREATE privilege on the database"
})

/** Undefined until the first member has created the shared tables. */
export const readDatabaseId = Effect.fnUntraced(function* (location: ClusterLocation) {
  const connection = yield* ClusterConnection.open(yield* clusterAddress(location))
  if (!(yield* canRead(connection, connection.schema, "cluster"))) return undefined
  const [row] = yield* connection.query(`SELECT database_id FROM ${connection.schema}.cluster`)
  return String(row?.["database_id"])
}, Effect.scoped)

/** Returns `url` with the schema of this member's store. It changes nothing in the database. */
export const memberStoreUrl = Effect.fnUntraced(function* (location: ClusterLocation, node: string) {
  const connection = yield* ClusterConnection.open(yield* clusterAddress(location))
  return withSchema(location.url, yield* memberSchema(connection, location, node))
}, Effect.scoped)
