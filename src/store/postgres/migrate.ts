// Turns a schema of the format 2 into one of today, when its own broker opens it. An adoption leaves the format alone.
// Invariant: the migration is one transaction. If it is interrupted, the schema is as before, and the former release
// still opens it.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { LogSink } from "../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { migrateQueues } from "../log/format2.ts"
import type { OnDamage } from "../log/Tables.ts"
import type { PgAddress } from "./address.ts"
import { type PgAccess, runSteps } from "./PgAccess.ts"
import { PgTables } from "./PgTables.ts"
import { oldQueueTables } from "./queueTables.ts"
import { queueStatements, storeVersion } from "./schema.ts"

export const migrate = (
  access: PgAccess,
  { name, schema }: PgAddress,
  log: LogSink,
  onDamage: OnDamage
): Effect.Effect<void, StoreFailure> => {
  const { query } = access
  const fields = { store: name, from_version: 2, to_version: storeVersion }
  const ask = (question: string, table: string) =>
    Effect.map(
      query(`SELECT 1 FROM pg_class WHERE oid = to_regclass($1) AND ${question}`, PgTypes.text(`${schema}.${table}`)),
      (rows) => rows.length > 0
    )
  const work = Effect.gen(function* () {
    const began = performance.now()
    // An administrator may have made the tables.
    if (!(yield* ask("true", "log"))) yield* Effect.forEach(queueStatements(schema), (sql) => query(sql))
    const messages = yield* runSteps(name, () =>
      migrateQueues({
        from: oldQueueTables(query, schema),
        to: new PgTables({ query }, schema, storeVersion),
        onDamage,
        onProgress: ({ done, total }) => log("info", "store: migrating", { ...fields, messages: done, of: total })
      }))
    for (const table of ["delivery", "message"]) {
      const isOwner = yield* ask("pg_has_role(relowner, 'USAGE')", table)
      yield* query(`${isOwner ? "DROP TABLE" : "DELETE FROM"} ${schema}.${table}`)
    }
    yield* query(`UPDATE ${schema}.highest SET version = ${storeVersion}`)
    // The lease is locked only now, because its heartbeat must go on during a long migration.
    yield* access.requireLease
    yield* access.commit
    log("info", "store: migrated", { ...fields, messages, milliseconds: Math.round(performance.now() - began) })
  })
  return Effect.mapError(
    access.transaction(work, Infinity),
    ({ kind, message }) =>
      storeFailure(kind, `${message}; the migration to store version ${storeVersion} did not finish`)
  )
}
