// The tables in PostgreSQL, in their own schema (docs/internals/store.md). The first node that uses the schema creates
// them. The broker never writes to a schema of a newer version. Topics and filters are keyed by a hash, because an
// index entry can have at most 2,700 bytes.
import type { PgConnection } from "@effect/sql-pg/PgConnection"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect } from "effect"
import { storeFailure } from "../Engine.ts"
import { storeVersion } from "../storeVersion.ts"
import { begin } from "./serverDefaults.ts"
import type { PgStep } from "./sql.ts"

/** `schema` has been validated: it has only letters, digits and underscores. */
export const recordStatements = (schema: string): ReadonlyArray<string> => [
  `CREATE TABLE IF NOT EXISTS "${schema}".record(kind text COLLATE "C" NOT NULL, key_hash bytea NOT NULL, key text COLLATE "C" NOT NULL,
    body bytea NOT NULL, PRIMARY KEY (kind, key_hash))`,
  `CREATE INDEX IF NOT EXISTS record_key ON "${schema}".record(kind, left(key, 600))`
]

/** Compressing the bodies of these tables would cost more time than writing them. */
export const queueStatements = (schema: string): ReadonlyArray<string> => [
  `CREATE TABLE IF NOT EXISTS "${schema}".log(batch bigint PRIMARY KEY, body bytea NOT NULL)`,
  `CREATE TABLE IF NOT EXISTS "${schema}".queue(session bigint NOT NULL, first bigint NOT NULL, last bigint NOT NULL, deliveries int NOT NULL,
    inline int NOT NULL, owed_bytes bigint NOT NULL, body bytea NOT NULL, PRIMARY KEY (session, first))`,
  `CREATE TABLE IF NOT EXISTS "${schema}".shared_message(message bigint PRIMARY KEY, users int NOT NULL, body bytea NOT NULL)`,
  `ALTER TABLE "${schema}".log ALTER body SET STORAGE EXTERNAL`,
  `ALTER TABLE "${schema}".queue ALTER body SET STORAGE EXTERNAL`
]

/** docs/internals/store.md lists these statements for administrators. */
export const statementsFor = (schema: string, version = storeVersion) => ({
  /** Needs the privilege CREATE on the database. */
  schema: `CREATE SCHEMA "${schema}"`,
  /** Need the privilege CREATE on the schema. */
  tables: [
    `CREATE TABLE IF NOT EXISTS "${schema}".highest(id int PRIMARY KEY CHECK (id = 1), version int NOT NULL, session bigint NOT NULL,
    message bigint NOT NULL, committed_at bigint NOT NULL)`,
    `CREATE TABLE IF NOT EXISTS "${schema}".session(session bigint PRIMARY KEY, body bytea NOT NULL)`,
    `CREATE TABLE IF NOT EXISTS "${schema}".subscription(session bigint NOT NULL, filter_key bytea NOT NULL, topic_filter text NOT NULL,
    body bytea NOT NULL, PRIMARY KEY (session, filter_key))`,
    `CREATE TABLE IF NOT EXISTS "${schema}".awaiting_pubrel(session bigint NOT NULL, packet_identifier int NOT NULL, body bytea NOT NULL,
    PRIMARY KEY (session, packet_identifier))`,
    `CREATE TABLE IF NOT EXISTS "${schema}".retained(topic_key bytea PRIMARY KEY, topic text COLLATE "C" NOT NULL, body bytea NOT NULL)`,
    `CREATE INDEX IF NOT EXISTS retained_topic ON "${schema}".retained(left(topic, 600))`,
    ...recordStatements(schema),
    ...queueStatements(schema)
  ],
  /** Inserts the only row of `highest`. */
  first: `INSERT INTO "${schema}".highest VALUES (1, ${version}, 0, 0, 0) ON CONFLICT DO NOTHING`
})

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
export const requireRight = Effect.fnUntraced(function* (
  connection: PgConnection,
  { name, purpose, schema, statements }: NewTables,
  hasSchema: boolean
) {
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

/** Creates tables and their schema. Several brokers may do this at the same time. */
export const createTables = Effect.fnUntraced(function* (connection: PgConnection, tables: NewTables) {
  const { schema, statements } = tables
  const hasSchema = yield* isThere(connection, "to_regnamespace", schema)
  yield* requireRight(connection, tables, hasSchema)
  yield* changeTables(connection, schema, [
    ...hasSchema ? [] : [`CREATE SCHEMA IF NOT EXISTS "${schema}"`],
    ...statements
  ])
})
