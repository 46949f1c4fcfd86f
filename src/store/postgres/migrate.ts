// Turns a schema of the format 2 into one of today, when its own broker opens it. An adoption leaves the format alone.
// The migration is one transaction. If it is interrupted, the schema is as before, and the former release still opens
// it.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { LogSink } from "../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"
import { migrateQueues } from "../log/format2.ts"
import type { LossRecorder } from "../log/LossRecorder.ts"
import type { Damaged } from "../log/Tables.ts"
import { type PgAccess, runSteps } from "./PgAccess.ts"
import type { PgAddress } from "./PgConnector.ts"
import { PgTables } from "./PgTables.ts"
import { queueStatements, storeVersion } from "./schema.ts"
import { bigints, numbers } from "./sql.ts"

export const migrate = (
  access: PgAccess,
  { name, schema }: PgAddress,
  log: LogSink,
  losses: LossRecorder
): Effect.Effect<void, StoreFailure> => {
  const { isInTransaction, query } = access
  const damaged: Array<Damaged> = []
  const onDamage = (one: Damaged) => {
    damaged.push(one)
    losses.onDamage(one)
  }
  const tablesOf = (version: number) => new PgTables({ query, isInTransaction, onDamage }, schema, version)
  const fields = { store: name, from_version: 2, to_version: storeVersion }
  const ask = (question: string, table: string) =>
    Effect.map(
      query(`SELECT 1 FROM pg_class WHERE oid = to_regclass($1) AND ${question}`, PgTypes.text(`"${schema}".${table}`)),
      (rows) => rows.length > 0
    )
  /** Damaged rows stay in their table, because the server may be unable to copy them. */
  const removeOld = Effect.fnUntraced(function* (table: string, key: ReadonlyArray<string>) {
    const kept = damaged.filter((one) => one.table === table)
    if (kept.length === 0 && (yield* ask("pg_has_role(relowner, 'USAGE')", table))) {
      return yield* query(`DROP TABLE "${schema}".${table}`)
    }
    const keptKeys = `SELECT * FROM unnest(${key.map((_, at) => bigints(at + 1)).join()})`
    return yield* query(
      `DELETE FROM "${schema}".${table} WHERE (${key.join()}) NOT IN (${keptKeys})`,
      ...key.map((_, at) => numbers(kept.map((one) => Number(one.key[at]))))
    )
  })
  const work = Effect.gen(function* () {
    const began = performance.now()
    // An administrator may have made the tables. They may also be left over, with rows, beside a restored backup.
    if (!(yield* ask("true", "log"))) yield* Effect.forEach(queueStatements(schema), (sql) => query(sql))
    for (const table of ["log", "queue", "shared_message"]) yield* query(`DELETE FROM "${schema}".${table}`)
    const messages = yield* runSteps(name, () =>
      migrateQueues({
        from: tablesOf(2).queues,
        to: tablesOf(storeVersion),
        onDamage,
        onProgress: ({ done, total }) => log("info", "store: migrating", { ...fields, messages: done, of: total })
      }))
    yield* runSteps(name, () => losses.write(tablesOf(storeVersion)))
    yield* removeOld("delivery", ["session", "sequence"])
    yield* removeOld("message", ["message"])
    yield* query(`UPDATE "${schema}".highest SET version = ${storeVersion}`)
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
