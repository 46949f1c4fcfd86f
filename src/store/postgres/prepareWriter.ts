// Prepares a new writing connection before its first commit: settings, advisory lock, tables and lease. Used by
// PostgresEngine.ts. A schema that another running broker uses is not changed.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { storeFailure } from "../Engine.ts"
import { prepareFormerTables } from "../migration/format2/prepareFormerTables.ts"
import { hasLog, isKnownVersion } from "../migration/versions.ts"
import { storeVersion } from "../storeVersion.ts"
import { inUse, type Lease } from "./Lease.ts"
import { createTables, hasTable, statementsFor } from "./schema.ts"
import { terminate } from "./terminate.ts"

export interface WriterOptions {
  readonly schema: string
  /** The name of the store, for messages. */
  readonly name: string
  readonly lease: Lease
  /** True if the store belongs to a dead member of the cluster, whose connection may still be open. */
  readonly adopts: boolean
  /** The version of the store, if it has to be created. */
  readonly newVersion: number
}

/** After a broker was killed, the server closes its connection within moments. The next broker waits for that. */
const lockWithin = "3s"

const lockKeys = "hashtext($1), 1883"
const lockName = (schema: string) => [PgTypes.text(`emqttd ${schema}`)]

/** The lock lasts as long as the connection. */
const lock = Effect.fnUntraced(function* (connection: PgConnection, { name, schema }: WriterOptions) {
  // With these settings, the server closes the connection of a machine that lost power, and releases its lock.
  yield* connection.query("SET tcp_keepalives_idle = 10")
  yield* connection.query("SET tcp_keepalives_interval = 5")
  yield* connection.query("SET tcp_keepalives_count = 3")
  yield* connection.query(`SET lock_timeout = '${lockWithin}'`)
  yield* connection.query(`SELECT pg_advisory_lock(${lockKeys})`, lockName(schema)).pipe(
    Effect.catchIf(
      ({ reason }) => reason._tag === "LockTimeoutError",
      () => inUse(name)
    )
  )
  yield* connection.query("SET lock_timeout = 0")
})

/** Returns the server process that has the lock. */
const lockHolder = Effect.fnUntraced(function* (connection: PgConnection, schema: string) {
  const { rows: [row] } = yield* connection.query(
    "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND granted AND objid = 1883 " +
      "AND classid = (hashtext($1)::bigint & 4294967295)::oid " +
      "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())",
    lockName(schema)
  )
  return row === undefined ? undefined : Number(row["pid"])
})

/** A frozen broker keeps its connection and so its lock. This closes the connection, if that broker has no right to it. */
const evictHolder = Effect.fnUntraced(
  function* (connection: PgConnection, { adopts, lease, name, schema }: WriterOptions) {
    const pid = yield* lockHolder(connection, schema)
    if (pid === undefined) return
    if (!(yield* lease.isGranted(connection))) {
      if (!adopts) return
      yield* lease.requireSilence(connection)
    }
    // Another member may have adopted the store in the meantime.
    if ((yield* lockHolder(connection, schema)) !== pid) return
    if (yield* terminate(connection, "pid = $1", [PgTypes.int4(pid)])) return
    return yield* Effect.fail(storeFailure(
      "locked",
      `store ${name}: a silent emqttd keeps this store through server process ${pid}, which this role may not end. ` +
        `End that emqttd, or run as an administrator: SELECT pg_terminate_backend(${pid})`
    ))
  }
)

/**
 * A pooler gives the connection to other clients after each transaction. So this only checks that no other broker has
 * the lock.
 */
const requireUnlocked = Effect.fnUntraced(function* (connection: PgConnection, { name, schema }: WriterOptions) {
  const pid = yield* lockHolder(connection, schema)
  if (pid === undefined) return
  return yield* Effect.fail(storeFailure(
    "locked",
    `store ${name}: another emqttd uses this store, through server process ${pid}; if no other emqttd runs, ` +
      "the pooler has kept the lock of a former process, and this statement releases it: " +
      `SELECT pg_terminate_backend(${pid})`
  ))
})

export const versionOf = Effect.fnUntraced(function* (connection: PgConnection, schema: string, name: string) {
  const { rows } = yield* connection.query(`SELECT version FROM "${schema}".highest`)
  const version = Number(rows[0]?.["version"] ?? 0)
  if (isKnownVersion(version)) return version
  return yield* Effect.fail(storeFailure(
    "newer_version",
    `store ${name}: written by a newer emqttd (store version ${version}, this version supports ${storeVersion})`
  ))
})

/** Keeps tables that an administrator has created. */
const prepareTables = Effect.fnUntraced(function* (connection: PgConnection, options: WriterOptions) {
  const { name, newVersion, schema } = options
  const has = (table: string) => hasTable(connection, schema, table)
  const { first, tables } = statementsFor(schema, newVersion)
  const newTables = { name, schema, purpose: `store version ${storeVersion}` }
  if (!(yield* has("highest"))) yield* createTables(connection, { ...newTables, statements: [...tables, first] })
  const version = yield* versionOf(connection, schema, name)
  // An administrator has made the tables, but not their first row.
  if (version === 0 && (yield* has("log"))) return yield* Effect.asVoid(connection.query(first))
  if (!hasLog(version)) yield* prepareFormerTables(connection, newTables, version)
})

export const prepareWriter = (options: WriterOptions, durability: "fsync" | "process") =>
  Effect.fnUntraced(function* (connection: PgConnection, isPooled: boolean) {
    const { wasTaken } = options.lease
    if (!wasTaken) yield* evictHolder(connection, options)
    if (isPooled) yield* requireUnlocked(connection, options)
    else {
      yield* connection.query(`SET synchronous_commit = ${synchronous(durability)}`)
      yield* lock(connection, options)
    }
    // If the tables are missing later, the store was adopted or a backup is being restored. New tables would be in the way.
    if (!wasTaken) yield* prepareTables(connection, options)
    yield* options.lease.take(connection, isPooled)
  })

export const synchronous = (durability: "fsync" | "process"): "on" | "off" => durability === "fsync" ? "on" : "off"
