// Prepares a PostgreSQL schema of the formats 1 and 2 for its migration, before the broker has its lease.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import { Effect } from "effect"
import {
  changeTables,
  hasTable,
  type NewTables,
  queueStatements,
  recordStatements,
  requireRight,
  statementsFor
} from "../../postgres/schema.ts"

/** Checks the rights before anything changes, and gives format 1 the table of format 2 that the lease needs. */
export const prepareFormerTables = Effect.fnUntraced(function* (
  connection: PgConnection,
  newTables: Omit<NewTables, "statements">,
  version: number
) {
  const { schema } = newTables
  const has = (table: string) => hasTable(connection, schema, table)
  const records = (yield* has("record")) ? [] : recordStatements(schema)
  const missing = [...records, ...(yield* has("log")) ? [] : queueStatements(schema)]
  if (missing.length > 0) yield* requireRight(connection, { ...newTables, statements: missing }, true)
  if (version < 2) {
    yield* changeTables(connection, schema, [
      ...records,
      statementsFor(schema).first,
      `UPDATE "${schema}".highest SET version = 2`
    ])
  }
})
