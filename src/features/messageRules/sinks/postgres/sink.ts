// Writes results into PostgreSQL, and into databases that speak its protocol, such as Timescale. Parameters are texts
// without a type, so the server reads each one as the type of its column.
import { Effect } from "effect"
import type { BackendFailure, ServerError } from "../../../../access/backends/Backend.ts"
import type { SqlConnection, SqlRow } from "../../../../access/backends/makeSqlBackend.ts"
import { openPostgres } from "../../../../access/backends/openPostgres.ts"
import { fnv1a } from "../../../../base/std/hash.ts"
import type { OpenSink, Verdict } from "../../Sink.ts"
import type { Value } from "../../sql/Value.ts"
import { databaseFailure } from "../sinkPool.ts"
import { openSqlSink, type Slot } from "../sql/sqlSink.ts"
import { type Placeholder, plainName, sqlFor, type SqlStatement } from "../sql/sqlStatement.ts"
import { hexBytes, plainText, postgresWriter } from "./postgresTypes.ts"

/** An error can quote a whole value. */
const largestResponse = 512 * 1024 * 1024

/** Follows domains and arrays down to a plain type. It needs no right on the table. */
const columnsQuery = `
  WITH RECURSIVE found AS (
    SELECT attnum, attname, atttypid, atttypmod, atttypid AS type, atttypmod AS modifier, false AS is_array
    FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped
    UNION ALL
    SELECT attnum, attname, atttypid, atttypmod, CASE WHEN typtype = 'd' THEN typbasetype ELSE typelem END,
      CASE WHEN typtype = 'd' THEN typtypmod ELSE modifier END, is_array OR typtype <> 'd'
    FROM found JOIN pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A'
  )
  SELECT attname::text AS name, atttypid::text AS id, format_type(atttypid, atttypmod) AS shown,
    typname::text AS base, modifier, is_array
  FROM found JOIN pg_type ON oid = type WHERE typtype <> 'd' AND typcategory <> 'A' ORDER BY attnum`

/** Other databases with this protocol may lack the catalogues. An error in the statement is reported when it runs. */
const orNothing = (asked: Effect.Effect<ReadonlyArray<SqlRow>, BackendFailure>) =>
  Effect.catchIf(
    asked,
    ({ reported }) => reported !== undefined && classifyPostgres(reported)[0] !== "passing",
    () => Effect.succeed([])
  )

/** A table, schema, column or function is missing. Its type is unknown, so no value can be validated. */
const isMissing = ({ reported }: BackendFailure): boolean => /^(?:42P01|3F000|42703|42883)$/.test(reported?.code ?? "")

/** The transaction keeps a pooler from changing the session. */
const parameterTypes = Effect.fnUntraced(function* (connection: SqlConnection, statement: SqlStatement) {
  const ask = (sql: string) => connection.query(sql, [], Infinity, false)
  // The statement is sent as the text of a block, so that its placeholders do not count as parameters here.
  const prepare = `DO $emqttd$ BEGIN EXECUTE $sql$PREPARE emqttd_types AS ${sqlFor(statement, 1)}$sql$; END $emqttd$`
  const read = "SELECT unnest(parameter_types)::text AS type FROM pg_prepared_statements WHERE name = 'emqttd_types'"
  let refusal: BackendFailure | undefined
  const rows = yield* orNothing(
    ask("BEGIN").pipe(
      Effect.andThen(Effect.tapError(ask(prepare), (failure) => Effect.sync(() => refusal = failure))),
      Effect.andThen(ask(read)),
      Effect.tap(ask("DEALLOCATE emqttd_types"))
    )
  )
  yield* orNothing(ask("ROLLBACK"))
  if (refusal !== undefined && isMissing(refusal)) return yield* Effect.fail(refusal)
  return rows.map(({ type }) => type)
})

/** A parameter of the type bytea needs another form for these values than one of the type text. */
const dependsOnType = (value: Value | undefined): boolean =>
  typeof value === "string" ? /[\\\0]/.test(value) : typeof value === "object" && value !== null

/** A cast to another type, or to a float, says that the operator wants the database to convert the value. */
const columnOf = (
  { cast, target }: Placeholder,
  tables: ReadonlyMap<string, ReadonlyArray<SqlRow>>
): SqlRow | undefined => {
  if (target === undefined) return undefined
  const { column, table } = target
  const columns = tables.get(table.join(".")) ?? []
  const found = typeof column === "number" ? columns[column] : columns.find(({ name }) => name === plainName(column))
  const type = cast === "decimal" || cast === "dec" ? "numeric" : cast
  return type === undefined || (type === found?.["base"] && !type.startsWith("float")) ? found : undefined
}

const slotOf = ({ base, is_array, modifier, name, shown }: SqlRow): Slot<string> => ({
  title: `the column ${String(name)} of the type ${String(shown)}`,
  parameterOf: postgresWriter({ name: String(base), modifier: Number(modifier), isArray: is_array === true })
})

export const openSink: OpenSink = (settings) => {
  const name = `sinks.${settings.name}`
  const failed = Effect.mapError(databaseFailure(name, classifyPostgres))
  return openSqlSink<SqlConnection, string>(settings, {
    open: (destination) => failed(openPostgres(name, destination, { maxMessageSize: largestResponse, writes: true })),
    dialect: "postgres",
    execute: (connection, sql) => failed(connection.query(sql, [], 0, false)),
    plan: (connection, statement, rows) =>
      failed(Effect.gen(function* () {
        const { placeholders } = statement
        const tables = new Map<string, ReadonlyArray<SqlRow>>()
        for (const table of new Set(placeholders.flatMap(({ target }) => target?.table.join(".") ?? []))) {
          tables.set(table, yield* orNothing(connection.query(columnsQuery, [table], Infinity)))
        }
        const columns = placeholders.map((placeholder) => columnOf(placeholder, tables))
        const needsTypes = placeholders.some(({ cast }, index) =>
          cast === undefined && columns[index] === undefined && rows.some((row) => dependsOnType(row[index]))
        )
        const types = needsTypes ? yield* parameterTypes(connection, statement) : []
        // A prepared statement keeps the types of its parameters, so other columns need another statement.
        const all = [...tables.values()].flat()
        const version = fnv1a(all.map((column) => `${String(column["name"])} ${String(column["id"])}`).join())
        return {
          slots: placeholders.map(({ cast }, index) => {
            const column = columns[index]
            if (column !== undefined) return slotOf(column)
            return {
              title: `the placeholder ${index + 1}`,
              parameterOf: (cast ?? types[index]) === "bytea" ? hexBytes : plainText
            }
          }),
          isAtomic: true,
          run: (used, sql, parameters) =>
            failed(Effect.asVoid(used.query(`/* ${version} */ ${sql}`, parameters, 0, all.length > 0)))
        }
      }))
  })
}

// --- errors ----------------------------------------------------------------------------------------------------------
// Decides for each class of PostgreSQL's error codes (appendix A of its manual) whether a value, the settings or the
// moment is to blame.

/** The first line that matches the SQLSTATE counts. */
const classes: ReadonlyArray<readonly [codes: RegExp, Verdict, meaning: string]> = [
  [/^(?:08|57|58|72|F0|HV|XX00[12])/, "passing", "the server or the connection has failed"],
  [/^53/, "passing", "the server lacks memory, disk or connections"],
  [/^(?:40(?!002)|55006|55P0[34])/, "passing", "another transaction is in the way"],
  [/^25006/, "passing", "the server only reads"],
  // A pooler can hand out a session in any state.
  [/^(?:25|26|42P05)/, "passing", "the session is in an unexpected state"],
  [/^(?:28|3D)/, "setting", "the user or the database is wrong"],
  [/^42501/, "setting", "the user lacks a right"],
  [/^(?:42P01|3F)/, "setting", "a table or schema is missing"],
  [/^42P07/, "setting", "the table exists already"],
  [/^42703/, "setting", "a column is missing"],
  [/^(?:22|0[12]|54000|54001)/, "data", "a value does not fit"],
  [/^(?:21|23|27|44|40002)/, "data", "a constraint is violated"],
  [/^(?:09|20|P0|2F000|38000|39004)/, "data", "a trigger or function has raised an error"],
  // Functions such as to_tsquery and those of PostGIS use these codes for their arguments.
  [/^(?:42601|42602|42622|42704|0A|XX)/, "doubtful", "the statement or a value is wrong"],
  [/^(?:03|0[BFLPZ]|24|2[BDF]|3[489B]|42|54|55)/, "setting", "the statement is wrong"]
]

const classifyPostgres = ({ code, routine, source }: ServerError): readonly [Verdict, meaning: string] => {
  // A trigger can raise a code of its own.
  const [, verdict = "data", meaning = "a trigger or function has raised an error"] =
    classes.find(([codes]) => codes.test(code)) ?? []
  if (verdict === "passing") return [verdict, meaning]
  // Types read their text with any code: 42601 for tsvector, 42P01 for regclass.
  if (source === "parameter") return ["data", "a value does not fit"]
  if (routine === "ExecWithCheckOptions") return ["data", "a policy forbids the row"]
  if (source === "statement" && verdict !== "setting") return ["setting", "the statement is wrong"]
  return [verdict, meaning]
}
