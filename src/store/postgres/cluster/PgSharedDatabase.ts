// The members of a cluster, their leases and the owners of sessions in PostgreSQL. The holder of a lease has one
// connection for its renewals and its changes of owners.
// Invariant: no two holders ever have the same fencing token. So a statement finds the row of its holder by that alone.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, Schema, type Scope } from "effect"
import { withSchema } from "../../../config/storeUrl.ts"
import type { LogSink } from "../../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../Engine.ts"
import { type OwnerChange, type OwnerTable, Stage } from "../../shared/OwnerTable.ts"
import type { LeaseRequest, MemberRow, Roster, SharedDatabase, Tenure } from "../../shared/SharedDatabase.ts"
import { markIn } from "../Lease.ts"
import { readMemberStores } from "../MemberStores.ts"
import { parseAddress, type PgAddress } from "../PgConnector.ts"
import { openPostgres, openPostgresReader } from "../PostgresEngine.ts"
import { createTables, hasTable } from "../schema.ts"
import { bigint, bigints, bodies, bytesIn, number, numbers, type Row, texts } from "../sql.ts"
import { ClusterConnection } from "./ClusterConnection.ts"
import { clusterStatements, clusterVersion, derivedSchemaOf, idPrefix, withSettings } from "./clusterSchema.ts"
import { LeaseHolder, ownPid } from "./LeaseHolder.ts"
import { clusterAddress, type ClusterLocation, markOf, memberSchema } from "./memberSchema.ts"

export interface SharedOptions extends ClusterLocation {
  readonly durability: "fsync" | "process"
  readonly log: LogSink
  /** That of the node. It keeps the position of its own store there. */
  readonly dataDirectory?: string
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
        } FROM fresh ON CONFLICT DO NOTHING RETURNING token, beats`,
      ...holder,
      PgTypes.text(store)
    )
    : connection.query(
      `${fresh} UPDATE ${schema}.member AS m SET host = $2, epoch = ${bigint(3)}, token = fresh.token, ` +
        `pid = ${ownPid(connection)}, released = false FROM fresh ` +
        `WHERE name = $1 AND m.token = ${bigint(4)} AND beats = ${bigint(5)} RETURNING m.token, beats`,
      ...holder,
      number(seen.token),
      number(seen.beats)
    )
}

/** Drops only a schema that the broker has named and made. It waits for the locks of that schema before any other. */
const removal = (schema: string, derived: string) => (token: string): string =>
  `DO $$ DECLARE gone ${schema}.member; BEGIN
    PERFORM ${withSettings};
    SELECT * INTO gone FROM ${schema}.member WHERE token = ${token} AND NOT released;
    IF EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = gone.store AND nspname = '${derived}' AND pg_has_role(nspowner, 'USAGE'))
    THEN DROP SCHEMA ${derived} CASCADE; END IF;
    UPDATE ${schema}.cluster SET removed_epoch = greatest(removed_epoch, gone.epoch);
    DELETE FROM ${schema}.member WHERE token = ${token} AND NOT released;
    IF FOUND THEN DELETE FROM ${schema}.owner WHERE node = gone.name; ELSE ROLLBACK; END IF;
  END $$`

const takeLease = Effect.fnUntraced(function* (
  options: SharedOptions,
  address: PgAddress,
  request: LeaseRequest
): Effect.fn.Return<Tenure | undefined, StoreFailure, Scope.Scope> {
  const { ca, cluster, durability, log, url } = options
  const { epoch, host, name, seen } = request
  const connection = yield* ClusterConnection.open(address)
  const store = yield* memberSchema(connection, options, name)
  const derived = derivedSchemaOf(cluster, name)
  if (seen === undefined && store === derived) yield* requireNoFormerStore(connection, options, name)
  const [taken] = yield* takeRow(connection, store, request)
  if (taken === undefined) return yield* Effect.as(connection.connector.drop(), undefined)

  const token = Number(taken["token"])
  const held = `${address.schema}.member WHERE token = ${token}`
  const storeUrl = withSchema(url, store)
  const storeName = (yield* parseAddress(storeUrl, ca)).name
  const holder = new LeaseHolder(connection, { name, token, epoch, beats: Number(taken["beats"]), store, storeName })
  // If this fails, the lease runs out by itself.
  yield* Effect.addFinalizer(() => Effect.ignore(Effect.timeoutOption(holder.release, "2 seconds")))
  if (seen === undefined) log("info", "store: this node is a new member in the database", { schema: store })

  const member = {
    token,
    mark: markOf(cluster, name),
    isHolder: `EXISTS (SELECT 1 FROM ${held})`,
    progress: holder.progress,
    markMembers: holder.markMembers.bind(holder)
  }
  const dataDirectory = host === "" ? options.dataDirectory : undefined
  // A node that could never open its store must not keep the schema from the broker that uses it.
  const withdraw = seen === undefined ? Effect.ignore(connection.query(`DELETE FROM ${held}`)) : Effect.void
  return {
    schema: store,
    owners: new PgOwnerTable(holder, name),
    renew: Effect.suspend(() => holder.change(`beats = beats + 1, pid = ${ownPid(connection)}`)).pipe(
      Effect.flatMap((isHolder) => isHolder ? readRoster(connection) : Effect.undefined)
    ),
    openStore: openPostgres({ url: storeUrl, ca, durability, adopts: host !== "", member, dataDirectory, log }).pipe(
      Effect.tapError(() => withdraw)
    ),
    remove: holder.run(removal(address.schema, derived))
  }
})

const namedStores = "SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace " +
  "WHERE relname = 'record_key' AND nspname ~ '^[a-z_][a-z0-9_]*$' AND nspname !~ '^emqttd_node_.*_[0-9a-f]{12}$' " +
  "AND has_schema_privilege(n.oid, 'USAGE')"

/**
 * Keeps a node from beginning with an empty store if its operator has removed `?schema=` too early. The node does not
 * take the store that it finds, because another cluster may have a node with the same name.
 */
const requireNoFormerStore = Effect.fnUntraced(function* (
  connection: ClusterConnection,
  { ca, url }: ClusterLocation,
  node: string
) {
  const isFormerStore = Effect.fnUntraced(function* (schema: string) {
    if ((yield* connection.connector.use((one) => markIn(one, schema))) !== "") return false
    const stores = yield* readMemberStores(yield* openPostgresReader(withSchema(url, schema), ca))
    return stores.get(node)?.schema === schema
  }, Effect.scoped)

  for (const { nspname } of yield* connection.query(namedStores)) {
    const schema = String(nspname)
    // A schema that this node could not read is not its store.
    const isFormer = yield* Effect.catchIf(
      isFormerStore(schema),
      ({ kind }) => kind !== "unreachable",
      () => Effect.succeed(false)
    )
    if (!isFormer) continue
    return yield* Effect.fail(storeFailure(
      "other",
      `store of ${node}: the schema ${schema} has the store of a node with this name. To keep its sessions, start once ` +
        `with ?schema=${schema} in store.url. If it belongs to another cluster, choose another node.name`
    ))
  }
})

const OwnerRows = Schema.Array(
  Schema.NullOr(Schema.Struct({ node: Schema.String, token: Schema.Finite, began: Schema.Finite }))
)
const decodeRows = Schema.decodeUnknownSync(Schema.fromJsonString(OwnerRows))

const clockAhead = "the clock of this node is more than a day ahead of the clock of the database; " +
  "correct the clock that is wrong, and then restart this node"

const decodeStage = Schema.decodeUnknownSync(Schema.Literals(Object.values(Stage)))

/** Each call needs one round trip. */
class PgOwnerTable implements OwnerTable {
  private readonly connection: ClusterConnection
  private readonly name: string
  private readonly holder: LeaseHolder
  private readonly lost: Effect.Effect<never, StoreFailure>

  constructor(holder: LeaseHolder, name: string) {
    this.connection = holder.connection
    this.name = name
    this.holder = holder
    this.lost = Effect.fail(storeFailure("locked", `store of ${name}: another emqttd has taken over this store`))
  }

  change(changes: ReadonlyArray<OwnerChange>, minToken: number) {
    const called = this.holder.query(
      (token) =>
        `CALL ${this.connection.schema}.change_owners(${token}, ${bigint(1)}, $2::text[], $3::bytea[], ${
          bigints(4)
        }, ` +
        "$5::text[], $6::text[]::boolean[], NULL)",
      [
        number(minToken),
        texts(changes.map(({ _tag }) => _tag)),
        bodies(changes.map(({ clientId }) => Buffer.from(clientId))),
        numbers(changes.map((change) => "token" in change ? change.token : 0)),
        texts(changes.map((change) => "from" in change ? change.from : "")),
        texts(changes.map((change) => String("begins" in change && change.begins)))
      ],
      ([result]) => result?.["answer"] !== null
    )
    return Effect.flatMap(called, (rows) => {
      if (rows === undefined) return this.lost
      const answer = rows[0]?.["answer"]
      if (answer === "ahead") return Effect.fail(storeFailure("failing", clockAhead))
      return Effect.succeed(decodeRows(answer).map((row) => row ?? undefined))
    })
  }

  readOwn(after: string, limit: number) {
    const { connection } = this
    const page = connection.query(
      `SELECT client_id, token FROM ${connection.schema}.owner WHERE node = $1 AND client_id > $2 ` +
        `AND ${idPrefix("client_id")} >= ${idPrefix("$2")} ORDER BY ${idPrefix("client_id")}, client_id LIMIT ${
          bigint(3)
        }`,
      PgTypes.text(this.name),
      PgTypes.bytea(Buffer.from(after)),
      number(limit)
    )
    return Effect.map(
      page,
      (rows) =>
        rows.map((row) => ({
          clientId: Buffer.from(bytesIn(row["client_id"])).toString(),
          token: Number(row["token"])
        }))
    )
  }

  reach(stage: Stage): Effect.Effect<ReadonlyMap<string, Stage>, StoreFailure> {
    const { connection } = this
    return Effect.gen({ self: this }, function* () {
      if (!(yield* this.holder.change("stage = greatest(stage, $1)", PgTypes.int4(stage)))) return yield* this.lost
      const rows = yield* connection.query(`SELECT name, stage FROM ${connection.schema}.member`)
      return new Map(rows.map((row) => [String(row["name"]), decodeStage(row["stage"])]))
    })
  }
}
