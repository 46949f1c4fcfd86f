// Writes results into MySQL or MariaDB. Its sessions are strict whatever the server's `sql_mode` says, so that the
// server refuses a value and does not cut it.
import { Effect } from "effect"
import { type BackendFailure, backendFailure } from "../../access/backends/Backend.ts"
import { type MysqlConnection, openMysql } from "../../access/backends/openMysql.ts"
import type { SqlRow } from "../../access/backends/SqlBackend.ts"
import { type OpenSink, SinkFailed } from "../Sink.ts"
import { databaseFailure } from "./databaseFailure.ts"
import { type Place, plainName } from "./sql/findPlaces.ts"
import { judgeMysql } from "./sql/mysqlErrors.ts"
import { anyPlace, mysqlWriter } from "./sql/mysqlTypes.ts"
import { openSqlSink, type Slot } from "./sql/sqlSink.ts"

type Parameter = string | Buffer

interface Session extends MysqlConnection {
  /** The server ends a connection that sends more at once. */
  readonly largestPacket: number
}

interface Table {
  readonly columns: ReadonlyArray<SqlRow>
  /** False for engines such as MyISAM. */
  readonly isAtomic: boolean
}

const ask = (connection: MysqlConnection, sql: string) => connection.query(sql, [], Infinity, false)

const startSession = Effect.fnUntraced(function* (connection: MysqlConnection) {
  const [{ mode = "", packet } = {}] = yield* ask(
    connection,
    "SELECT @@sql_mode AS mode, @@max_allowed_packet AS packet"
  )
  const kept = String(mode).split(",").filter((one) => /^\w+$/.test(one) && one !== "EMPTY_STRING_IS_NULL")
  const strict = [...kept, "STRICT_ALL_TABLES"].join()
  yield* ask(connection, `SET SESSION sql_mode = '${strict}', autocommit = 1, max_error_count = 65535`)
  return { ...connection, largestPacket: Number(packet) }
})

const engineQuery = `
  SELECT e.TRANSACTIONS AS is_atomic FROM information_schema.TABLES t JOIN information_schema.ENGINES e USING (ENGINE)
  WHERE t.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND t.TABLE_NAME = ?`

const readTable = Effect.fnUntraced(function* (connection: MysqlConnection, name: ReadonlyArray<string>) {
  const columns = yield* ask(connection, `SHOW COLUMNS FROM ${name.join(".")}`)
  // The case of a table's name counts.
  const [table = "", database = null] = name.map((part) => /^["`]/.test(part) ? plainName(part) : part).toReversed()
  const [engine] = yield* connection.query(engineQuery, [database, table], 1)
  return { columns, isAtomic: engine?.["is_atomic"] !== "NO" }
})

const slotOf = ({ target }: Place, index: number, tables: ReadonlyMap<string, Table>): Slot<Parameter> => {
  const { column = "", table = [] } = target ?? {}
  const columns = tables.get(table.join("."))?.columns ?? []
  const found = typeof column === "number"
    ? columns.filter(({ Extra }) => !String(Extra).includes("INVISIBLE"))[column]
    : columns.find(({ Field }) => String(Field).toLowerCase() === plainName(column).toLowerCase())
  if (found === undefined) return { title: `the placeholder ${index + 1}`, parameterOf: anyPlace }
  const type = String(found["Type"])
  return { title: `the column ${String(found["Field"])} of the type ${type}`, parameterOf: mysqlWriter(type) }
}

/** A duplicate key, and the hints that a statement is unsafe for replication or uses an old syntax. */
const harmlessWarnings: ReadonlySet<unknown> = new Set([1062, 1586, 1592, 1287, 1681])

/** IGNORE turns every error into a warning, and stores a value that is cut. Only duplicates may be ignored. */
const withoutWarnings = Effect.fnUntraced(
  function* (connection: MysqlConnection, write: Effect.Effect<unknown, BackendFailure>) {
    yield* ask(connection, "BEGIN")
    yield* Effect.tapError(write, () => ask(connection, "ROLLBACK"))
    const warnings = yield* ask(connection, "SHOW WARNINGS")
    const found = warnings.find(({ Code, Level }) => Level !== "Note" && !harmlessWarnings.has(Code))
    yield* ask(connection, found === undefined ? "COMMIT" : "ROLLBACK")
    if (found === undefined) return
    const reported = { code: "01000", number: Number(found["Code"]), text: String(found["Message"]) }
    return yield* Effect.fail({ ...backendFailure("refused", ""), reported })
  }
)

/** Each parameter has a type and a length besides its bytes. */
const packetSize = (parameters: ReadonlyArray<Parameter | null>): number =>
  parameters.reduce((sum, one) => sum + 12 + (one === null ? 0 : Buffer.byteLength(one)), 32)

export const openSink: OpenSink = (settings) => {
  const name = `sinks.${settings.name}`
  const failed = Effect.mapError(databaseFailure(name, judgeMysql))
  return openSqlSink<Session, Parameter>(settings, {
    open: (destination) => failed(Effect.flatMap(openMysql(name, destination), startSession)),
    sign: () => "?",
    plan: (connection, { places, template }) =>
      failed(Effect.gen(function* () {
        const tables = new Map<string, Table>()
        for (const { target } of places) {
          if (target === undefined || tables.has(target.table.join("."))) continue
          tables.set(target.table.join("."), yield* readTable(connection, target.table))
        }
        const ignores = /\b(?:insert|update)\s+(?:\w+\s+)?ignore\b/i.test(template.texts[0] ?? "")
        return {
          slots: places.map((place, index) => slotOf(place, index, tables)),
          isAtomic: [...tables.values()].every(({ isAtomic }) => isAtomic),
          run: (used, sql, parameters) => {
            if (packetSize(parameters) > used.largestPacket) {
              const message = `${name}: the result is larger than max_allowed_packet of the server`
              return Effect.fail(new SinkFailed({ trouble: "data", message }))
            }
            const write = used.query(sql, parameters, 0)
            return failed(ignores ? withoutWarnings(used, write) : Effect.asVoid(write))
          }
        }
      }))
  })
}
