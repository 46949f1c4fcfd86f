// The members of a cluster and their leases in PostgreSQL. The holder of a lease has one connection for its renewals and
// its changes of owners.
// Invariant: no two holders ever have the same token. So a statement of a holder finds its row by the token alone.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, type Scope } from "effect"
import { withSchema } from "../../../config/storeUrl.ts"
import type { LogSink } from "../../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../Engine.ts"
import type { LeaseRequest, MemberRow, Roster, SharedDatabase, Tenure } from "../../shared/SharedDatabase.ts"
import type { PgAddress } from "../address.ts"
import { createTables, hasTable } from "../createTables.ts"
import { openPostgres } from "../PostgresEngine.ts"
import { bigint, number, type Row } from "../sql.ts"
import { ClusterConnection } from "./ClusterConnection.ts"
import { clusterStatements, clusterVersion, derivedSchemaOf, withSettings } from "./clusterSchema.ts"
import { clusterAddress, type ClusterLocation, markOf, memberSchema } from "./memberSchema.ts"
import { decodeStage, PgOwnerTable } from "./PgOwnerTable.ts"
import { requireNoFormerStore } from "./requireNoFormerStore.ts"

export interface SharedOptions extends ClusterLocation {
  readonly durability: "fsync" | "process"
  readonly log: LogSink
}

/** Creates the shared tables if they are missing. */
export const openSharedDatabase = Effect.fnUntraced(function* (
  options: SharedOptions
): Effect.fn.Return<SharedDatabase, StoreFailure, Scope.Scope> {
  const address = yield* clusterAddress(options)
  // Only a node that starts uses this connection. It closes when the node has its lease.
  const client = yield* ClusterConnection.open(address)
  return {
    id: yield* prepareTables(client, address),
    call: Effect.fnUntraced(function* (name) {
      yield* client.query(
        `UPDATE ${address.schema}.member SET calls = calls + 1 WHERE ${withSettings} AND name = $1`,
        PgTypes.text(name)
      )
      // In this order, a member that is removed meanwhile counts in one of the two.
      const roster = yield* readRoster(client)
      const [row] = yield* client.query(`SELECT removed_epoch FROM ${address.schema}.cluster`)
      return { ...roster, removedEpoch: Number(row?.["removed_epoch"]) }
    }),
    take: (request) => Effect.andThen(client.connector.drop(), takeLease(options, address, request))
  }
})

/** Returns the id of the database. */
const prepareTables = Effect.fnUntraced(function* (client: ClusterConnection, { name, schema }: PgAddress) {
  yield* client.connector.use((connection) =>
    Effect.flatMap(
      hasTable(connection, schema, "cluster"),
      (isThere) =>
        isThere
          ? Effect.void
          : createTables(connection, { name, schema, purpose: "the cluster", statements: clusterStatements(schema) })
    )
  )
  const [row] = yield* client.query(`SELECT * FROM ${schema}.cluster`)
  const version = Number(row?.["version"])
  if (version <= clusterVersion) return String(row?.["database_id"])
  return yield* Effect.fail(storeFailure(
    "newer_version",
    `store ${name}: written by a newer emqttd (version ${version}, this version supports ${clusterVersion})`
  ))
})

const holderOf = ({ is_connected, pid, released }: Row): MemberRow["holder"] => {
  if (released === true) return "released"
  if (pid === null) return "unknown"
  return is_connected === true ? "connected" : "disconnected"
}

const readRoster = (connection: ClusterConnection): Effect.Effect<Roster, StoreFailure> =>
  Effect.map(
    connection.query(
      "SELECT *, pid IN (SELECT pid FROM pg_stat_activity) AS is_connected, " +
        `pg_postmaster_start_time()::text AS server FROM ${connection.schema}.member`
    ),
    (rows) => ({
      contact: `${connection.connects} ${String(rows[0]?.["server"])}`,
      members: rows.map((row) => ({
        name: String(row["name"]),
        token: Number(row["token"]),
        beats: Number(row["beats"]),
        calls: Number(row["calls"]),
        epoch: Number(row["epoch"]),
        host: String(row["host"]),
        holder: holderOf(row),
        stage: decodeStage(row["stage"])
      }))
    })
  )

/** The value of the column `pid`. It is right once the connection was made. */
const ownPid = ({ connector }: ClusterConnection): string => connector.isPooled ? "NULL" : "pg_backend_pid()"

/** Returns the row with its new token, or no row. */
const takeRow = (connection: ClusterConnection, store: string, { epoch, host, name, seen }: LeaseRequest) => {
  const { schema } = connection
  const fresh = `WITH fresh AS (UPDATE ${schema}.cluster SET token = token + 1 WHERE ${withSettings} RETURNING token)`
  const holder = [PgTypes.text(name), PgTypes.text(host), number(epoch)]
  return seen === undefined
    ? connection.query(
      `${fresh} INSERT INTO ${schema}.member(name, host, epoch, store, token, pid) ` +
        `SELECT $1, $2, ${bigint(3)}, $4, token, ${
          ownPid(connection)
        } FROM fresh ON CONFLICT DO NOTHING RETURNING token`,
      ...holder,
      PgTypes.text(store)
    )
    : connection.query(
      `${fresh} UPDATE ${schema}.member AS m SET host = $2, epoch = ${bigint(3)}, token = fresh.token, ` +
        `pid = ${ownPid(connection)}, released = false FROM fresh ` +
        `WHERE name = $1 AND m.token = ${bigint(4)} AND beats = ${bigint(5)} RETURNING m.token`,
      ...holder,
      number(seen.token),
      number(seen.beats)
    )
}

/** Drops only a schema that the broker has named and made. It waits for the locks of that schema before any other. */
const removal = (schema: string, token: number, derived: string): string =>
  `DO $$ DECLARE gone ${schema}.member; BEGIN
    PERFORM ${withSettings};
    SELECT * INTO gone FROM ${schema}.member WHERE token = ${token};
    IF EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = gone.store AND nspname = '${derived}' AND pg_has_role(nspowner, 'USAGE'))
    THEN DROP SCHEMA ${derived} CASCADE; END IF;
    UPDATE ${schema}.cluster SET removed_epoch = greatest(removed_epoch, gone.epoch);
    DELETE FROM ${schema}.member WHERE token = ${token};
    IF FOUND THEN DELETE FROM ${schema}.owner WHERE node = gone.name; ELSE ROLLBACK; END IF;
  END $$`

const takeLease = Effect.fnUntraced(function* (
  options: SharedOptions,
  address: PgAddress,
  request: LeaseRequest
): Effect.fn.Return<Tenure | undefined, StoreFailure, Scope.Scope> {
  const { ca, cluster, durability, log, url } = options
  const { host, name, seen } = request
  const connection = yield* ClusterConnection.open(address)
  const store = yield* memberSchema(connection, options, name)
  const derived = derivedSchemaOf(cluster, name)
  if (seen === undefined && store === derived) yield* requireNoFormerStore(connection, options, name)
  const [taken] = yield* takeRow(connection, store, request)
  if (taken === undefined) return yield* Effect.as(connection.connector.drop(), undefined)

  const token = Number(taken["token"])
  const held = `${address.schema}.member WHERE token = ${token}`
  const changeRow = (columns: string) =>
    connection.query(
      `UPDATE ${address.schema}.member SET ${columns} WHERE ${withSettings} AND token = ${
        bigint(1)
      } AND NOT released ` +
        "RETURNING name",
      number(token)
    )
  // If this fails, the lease runs out by itself.
  yield* Effect.addFinalizer(() => Effect.ignore(Effect.timeoutOption(changeRow("released = true"), "2 seconds")))
  if (seen === undefined) log("info", "store: this node is a new member in the database", { schema: store })

  const member = { token, mark: markOf(cluster, name), isHolder: `EXISTS (SELECT 1 FROM ${held})` }
  // A node that could never open its store must not keep the schema from the broker that uses it.
  const withdraw = seen === undefined ? Effect.ignore(connection.query(`DELETE FROM ${held}`)) : Effect.void
  return {
    schema: store,
    owners: new PgOwnerTable(connection, name, token),
    renew: Effect.suspend(() => changeRow(`beats = beats + 1, pid = ${ownPid(connection)}`)).pipe(
      Effect.flatMap((rows) => rows.length === 0 ? Effect.undefined : readRoster(connection))
    ),
    openStore: openPostgres({ url: withSchema(url, store), ca, durability, adopts: host !== "", member, log }).pipe(
      Effect.tapError(() => withdraw)
    ),
    remove: Effect.asVoid(connection.query(removal(address.schema, token, derived)))
  }
})
