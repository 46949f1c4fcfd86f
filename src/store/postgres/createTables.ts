// Creates tables and their schema. If the broker's user may not do that, the failure has the SQL for an administrator.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { storeFailure } from "../Engine.ts"
import { begin } from "./serverDefaults.ts"
import type { PgStep } from "./sql.ts"

export interface NewTables {
  readonly schema: string
  /** The name of the store, for messages. */
  readonly name: string
  /** Completes "the tables of …". */
  readonly purpose: string
  readonly statements: ReadonlyArray<string>
}

const isThere = (connection: PgConnection, question: string, name: string): PgStep<boolean> =>
  Effect.map(
    connection.query(`SELECT ${question}($1) IS NOT NULL AS there`, [PgTypes.text(name)]),
    ({ rows: [row] }) => row?.["there"] === true
  )

export const hasTable = (connection: PgConnection, schema: string, table: string): PgStep<boolean> =>
  isThere(connection, "to_regclass", `"${schema}".${table}`)

/** Runs all statements or none. Only one broker at a time can do this. */
export const changeTables = (connection: PgConnection, schema: string, statements: ReadonlyArray<string>): PgStep =>
  Effect.gen(function* () {
    yield* connection.query(begin)
    yield* connection.query("SELECT pg_advisory_xact_lock(hashtext($1), 1884)", [PgTypes.text(`emqttd ${schema}`)])
    for (const statement of statements) yield* connection.query(statement)
    yield* connection.query("COMMIT")
  })

/** Fails with the statements for an administrator, unless the broker's user may run them. */
export const requireRight = (
  connection: PgConnection,
  { name, purpose, schema, statements }: NewTables,
  hasSchema: boolean
): PgStep =>
  Effect.gen(function* () {
    const may = hasSchema
      ? `has_schema_privilege('${schema}', 'CREATE')`
      : "has_database_privilege(current_database(), 'CREATE')"
    const { rows: [row] } = yield* connection.query(`SELECT ${may} AS may, quote_ident(current_user) AS name`)
    if (row?.["may"] === true) return
    const user = String(row?.["name"])
    const all = [
      ...hasSchema ? [] : [`CREATE SCHEMA "${schema}"`],
      ...statements,
      `GRANT USAGE ON SCHEMA "${schema}" TO ${user}`,
      `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "${schema}" TO ${user}`
    ]
    return yield* Effect.fail(storeFailure(
      "read_only",
      `store ${name}: permission denied: the user ${user} may not create the tables of ${purpose}, ` +
        `so nothing was changed. Let an administrator run this: ${
          all.map((sql) => `${sql.replace(/\s+/g, " ")};`).join(" ")
        }`
    ))
  })

/** Several brokers may do this at the same time. */
export const createTables = (connection: PgConnection, tables: NewTables): PgStep =>
  Effect.gen(function* () {
    const { schema, statements } = tables
    const hasSchema = yield* isThere(connection, "to_regnamespace", schema)
    yield* requireRight(connection, tables, hasSchema)
    yield* changeTables(connection, schema, [
      ...hasSchema ? [] : [`CREATE SCHEMA IF NOT EXISTS "${schema}"`],
      ...statements
    ])
  })
