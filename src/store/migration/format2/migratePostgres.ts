// Turns a schema of the format 2 into one of format 3, when a broker opens it.
// The migration is one transaction. If it is interrupted, the schema is as before, and the former release still opens
// it.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import type { LogSink } from "../../../metrics/EventLog.ts"
import { type StoreFailure, storeFailure } from "../../Engine.ts"
import { migrateQueues } from "./queues.ts"
import type { LossRecorder } from "../../log/LossRecorder.ts"
import type { Damaged } from "../../log/Tables.ts"
import { type PgAccess, runSteps } from "../../postgres/PgAccess.ts"
import type { PgAddress } from "../../postgres/PgConnector.ts"
import { PgTables } from "../../postgres/PgTables.ts"
import { queueStatements } from "../../postgres/schema.ts"
import { bigints, numbers } from "../../postgres/sql.ts"
import { storeVersion } from "../../storeVersion.ts"
import { reportProgress } from "../progress.ts"
import { format3 } from "../versions.ts"

export const migrateTables = (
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
    // An administrator may have made the tables. They may also be left over, with rows, beside a restored backup.
    if (!(yield* ask("true", "log"))) yield* Effect.forEach(queueStatements(schema), (sql) => query(sql))
    for (const table of ["log", "queue", "shared_message"]) yield* query(`DELETE FROM "${schema}".${table}`)
    yield* runSteps(name, () =>
      migrateQueues({
        from: tablesOf(2).queues,
        to: tablesOf(format3),
        onDamage,
        onProgress: (part) => reportProgress(log, "store: migrating the tables", name, part)
      }))
    yield* runSteps(name, () => losses.write(tablesOf(format3)))
    yield* removeOld("delivery", ["session", "sequence"])
    yield* removeOld("message", ["message"])
    yield* query(`UPDATE "${schema}".highest SET version = ${format3}`)
    // The lease is locked only now, because its heartbeat must go on during a long migration.
    yield* access.requireLease
    yield* access.commit
  })
  return Effect.mapError(
    access.transaction(work, Infinity),
    ({ kind, message }) =>
      storeFailure(kind, `${message}; the migration to store version ${storeVersion} did not finish`)
  )
}
