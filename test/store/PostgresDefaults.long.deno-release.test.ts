// The store works whatever defaults an administrator has given its database.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { ClusterConnection } from "../../src/store/postgres/cluster/ClusterConnection.ts"
import { parseAddress } from "../../src/store/postgres/PgConnector.ts"
import { openPostgres, openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { missingPgBouncer, PgBouncer } from "../support/PgBouncer.ts"
import { missingPostgres, PostgresDatabase } from "../support/PostgresServer.ts"

const limits = ["statement_timeout", "lock_timeout", "idle_session_timeout", "idle_in_transaction_session_timeout"]

const strictDatabase = (): PostgresDatabase => {
  const database = PostgresDatabase.create()
  const defaults = [
    "default_transaction_isolation = 'repeatable read'",
    "client_min_messages = error",
    ...limits.map((name) => `${name} = '1h'`)
  ]
  database.query(defaults.map((one) => `ALTER DATABASE ${database.name} SET ${one}`).join(";"))
  return database
}

const connect = (url: string) => Effect.flatMap(parseAddress(url, ""), (address) => ClusterConnection.open(address))

const warningsAtStart = Effect.fnUntraced(function* (url: string) {
  const lines: Array<string> = []
  yield* openPostgres({ url, durability: "fsync", log: (_, line) => void lines.push(line) })
  return lines.join("\n")
})

describe.skipIf(missingPostgres ?? missingPgBouncer)("the defaults of PostgreSQL", () => {
  it.live("are overridden or reported, and a reserved word can name the schema", () =>
    Effect.gen(function* () {
      const url = strictDatabase().url("full")
      const settings = ["transaction_isolation", "client_min_messages", ...limits].map((name) =>
        `current_setting('${name}')`
      )
      const rows = yield* (yield* connect(url)).query(`SELECT concat_ws(',', ${settings.join()}) AS found`)
      assert.strictEqual(rows[0]?.["found"], "read committed,warning,0,0,0,0")
      assert.match(yield* warningsAtStart(url), /^.*the server has fsync = off.*$/)
      yield* openPostgresReader(url)
    }).pipe(Effect.scoped))

  it.live("fail no statement of a cluster behind a pooler", () =>
    Effect.gen(function* () {
      const database = strictDatabase()
      database.query("CREATE TABLE counter AS SELECT 0 AS n")
      const pooler = yield* Effect.acquireRelease(
        Effect.promise(() => PgBouncer.start(database.url("any"))),
        (started) => Effect.promise(() => started.stop())
      )
      const count = Effect.flatMap(connect(pooler.url("any")), (connection) =>
        Effect.replicateEffect(connection.query("UPDATE counter SET n = n + 1 WHERE pg_sleep(0.02) IS NOT NULL"), 5))
      yield* Effect.all([count, count], { concurrency: 2 })
      assert.strictEqual(database.query("SELECT n FROM counter"), "10")
      assert.include(yield* warningsAtStart(pooler.url("any")), "ALTER ROLE")
    }).pipe(Effect.scoped))
})
