// Writes results into MySQL or MariaDB. It needs no other privileges than those of the statement. NOW() and times
// without a zone stay in the time zone of the server.
import { Effect } from "effect"
import { type BackendFailure, backendFailure, type ServerError } from "../../../../access/backends/Backend.ts"
import type { SqlRow } from "../../../../access/backends/makeSqlBackend.ts"
import { ask, type MysqlConnection, openMysqlSession } from "../../../../access/backends/openMysql.ts"
import { sumOf } from "../../../../base/std/collections.ts"
import { type OpenSink, SinkFailed, type Verdict } from "../../Sink.ts"
import { databaseFailure } from "../sinkPool.ts"
import { openSqlSink, type Slot } from "../sql/sqlSink.ts"
import { type Placeholder, plainName, type SqlStatement, type Target } from "../sql/sqlStatement.ts"
import { Unfit } from "../writeFitting.ts"
import { addMinutes, anyColumn, convertedTime, isTimestamp, mysqlWriter, type Parameter } from "./mysqlTypes.ts"

interface Session extends MysqlConnection {
  /** The server ends a connection that sends more at once. */
  readonly largestPacket: number
  readonly isInUtc: boolean
}

interface Table {
  readonly columns: ReadonlyArray<SqlRow>
  /** False for engines such as MyISAM. */
  readonly isAtomic: boolean
}

const startSession = Effect.fnUntraced(function* (connection: MysqlConnection) {
  // Only MariaDB runs the comment. It lists 64 warnings by default. MySQL lists 1024, and more need a privilege.
  yield* ask(connection, "SET @emqttd_zone = @@time_zone /*M! , SESSION max_error_count = 65535 */")
  const [{ packet, zone } = {}] = yield* ask(
    connection,
    "SELECT @@max_allowed_packet AS packet, IF(@@time_zone = 'SYSTEM', @@system_time_zone, @@time_zone) AS zone"
  )
  return { ...connection, largestPacket: Number(packet), isInUtc: zone === "UTC" || zone === "+00:00" }
})

const engineQuery = `
  SELECT e.TRANSACTIONS AS is_atomic FROM information_schema.TABLES t JOIN information_schema.ENGINES e USING (ENGINE)
  WHERE t.TABLE_SCHEMA = COALESCE(?, DATABASE()) AND t.TABLE_NAME = ?`

/** SHOW COLUMNS refuses a user with only INSERT on the whole database. */
const columnsQuery = `
  SELECT COLUMN_NAME AS Field, COLUMN_TYPE AS Type, EXTRA AS Extra FROM information_schema.COLUMNS
  WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ? ORDER BY ORDINAL_POSITION`

const readTable = Effect.fnUntraced(function* (connection: MysqlConnection, name: ReadonlyArray<string>) {
  // The case of a table's name counts.
  const [table = "", database = null] = name.map((part) => /^["`]/.test(part) ? plainName(part) : part).toReversed()
  const listed = yield* connection.query(columnsQuery, [database, table], Infinity)
  // The error of SHOW COLUMNS says why there are none.
  const columns = listed.length > 0 ? listed : yield* ask(connection, `SHOW COLUMNS FROM ${name.join(".")}`)
  const [engine] = yield* connection.query(engineQuery, [database, table], 1)
  return { columns, isAtomic: engine?.["is_atomic"] !== "NO" }
})

const columnOf = (target: Target | undefined, tables: ReadonlyMap<string, Table>) => {
  const { column = "", table = [] } = target ?? {}
  const columns = tables.get(table.join("."))?.columns ?? []
  const found = typeof column === "number"
    ? columns.filter(({ Extra }) => !String(Extra).includes("INVISIBLE"))[column]
    : columns.find(({ Field }) => String(Field).toLowerCase() === plainName(column).toLowerCase())
  return found && { name: String(found["Field"]), type: String(found["Type"]) }
}

const slotOf = (
  { call, cast, target }: Placeholder,
  index: number,
  tables: ReadonlyMap<string, Table>
): Slot<Parameter> => {
  const isConverted = call?.isDirect === true && /^date(?:time)?$/.test(cast ?? call.name)
  const column = columnOf(isConverted ? call.target : target, tables)
  if (column === undefined) return { title: `the placeholder ${index + 1}`, parameterOf: anyColumn }
  const { name, type } = column
  return {
    title: `the column ${name} of the type ${type}`,
    parameterOf: isConverted ? convertedTime(type) : mysqlWriter(type)
  }
}

/** Each parameter has a type and a length besides its bytes. */
const packetSize = (parameters: ReadonlyArray<string | Buffer | null>): number =>
  32 + sumOf(parameters, (one) => 12 + (one === null ? 0 : Buffer.byteLength(one)))

const isPlain = (one: Parameter | null): one is string | Buffer | null =>
  one === null || typeof one === "string" || one instanceof Uint8Array

/** `offset` is that of the session's time zone, in minutes. */
const valuesOf = (parameters: ReadonlyArray<Parameter | null>, offset: number) =>
  parameters.map((one) => isPlain(one) ? one : one.kind === "instant" ? addMinutes(one.value, offset) : one.value)

/** The writer halves a batch with this error, until the result that causes it is alone. */
const unfit = (reason: string) => Effect.fail(new Unfit(reason))

type Write = Effect.Effect<unknown, BackendFailure | Unfit>

/** A duplicate key, and the hints that a statement is unsafe for replication or uses an old syntax. */
const harmlessWarnings: ReadonlySet<unknown> = new Set([1062, 1586, 1592, 1287, 1681, 4095, 4096])

const checkWarnings = Effect.fnUntraced(function* (connection: MysqlConnection) {
  const warnings = yield* ask(connection, "SHOW WARNINGS")
  const found = warnings.find(({ Code, Level }) => Level !== "Note" && !harmlessWarnings.has(Code))
  if (found !== undefined) {
    const reported = { code: "01000", number: Number(found["Code"]), text: String(found["Message"]) }
    return yield* Effect.fail<BackendFailure>({ ...backendFailure("refused", ""), reported })
  }
  const [count = {}] = yield* ask(connection, "SHOW COUNT(*) WARNINGS")
  if (Number(Object.values(count)[0]) > warnings.length) {
    return yield* unfit("the result causes more warnings than max_error_count of the server lets it list")
  }
})

/** IGNORE turns every error into a warning, and stores a value that is cut. Only duplicates may be ignored. */
const withoutWarnings = Effect.fnUntraced(function* (connection: MysqlConnection, write: Write) {
  yield* ask(connection, "START TRANSACTION")
  yield* Effect.tapError(Effect.andThen(write, checkWarnings(connection)), () => ask(connection, "ROLLBACK"))
  yield* ask(connection, "COMMIT")
})

/**
 * A TIMESTAMP passes through the zone of the session, where the end of summer time repeats an hour. So the statement
 * runs with the present offset of that zone, in which each instant has a text of its own.
 */
const withFixedOffset = Effect.fnUntraced(function* (connection: MysqlConnection, write: (offset: number) => Write) {
  const [row] = yield* ask(connection, "SELECT TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), NOW()) AS minutes")
  const offset = Number(row?.["minutes"])
  const clock = new Date(Math.abs(offset) * 60_000).toISOString().slice(11, 16)
  yield* ask(connection, `SET time_zone = '${offset < 0 ? "-" : "+"}${clock}'`)
  const restore = ask(connection, "SET time_zone = @emqttd_zone")
  yield* Effect.tapError(write(offset), () => restore)
  yield* restore
})

const checkJsonFloats = Effect.fnUntraced(function* (connection: MysqlConnection, floats: ReadonlyArray<string>) {
  const [row] = yield* connection.query("SELECT CAST(CAST(? AS JSON) AS CHAR) AS list", [`[${floats.join()}]`], 1)
  const stored = String(row?.["list"]).slice(1, -1).split(",")
  if (floats.some((sent, index) => Number(sent) !== Number(stored[index]))) {
    return yield* unfit("this server would change the last digit of a number in a json column. Use longtext")
  }
})

const plan = Effect.fnUntraced(function* (connection: Session, { placeholders, template }: SqlStatement) {
  const tables = new Map<string, Table>()
  for (const { call, target = call?.target } of placeholders) {
    if (target === undefined || tables.has(target.table.join("."))) continue
    tables.set(target.table.join("."), yield* readTable(connection, target.table))
  }
  const ignores = /\b(?:insert|update)\s+(?:\w+\s+)?ignore\b/i.test(template.texts[0] ?? "")
  const unixTimes = placeholders.filter(({ call }) => call?.name === "from_unixtime")
  const makesInstants = unixTimes.length > 0 &&
    unixTimes.every(({ call }) => isTimestamp(columnOf(call?.target, tables)?.type ?? ""))
  return {
    slots: placeholders.map((placeholder, index) => slotOf(placeholder, index, tables)),
    isAtomic: [...tables.values()].every(({ isAtomic }) => isAtomic),
    run: Effect.fnUntraced(function* (session: Session, sql: string, parameters: ReadonlyArray<Parameter | null>) {
      const inUtc = valuesOf(parameters, 0)
      if (packetSize(inUtc) > session.largestPacket) {
        return yield* unfit("the result is larger than max_allowed_packet of the server")
      }
      const typed = parameters.flatMap((one) => isPlain(one) ? [] : [one])
      const floats = typed.flatMap((one) => one.kind === "json" ? one.longFloats : [])
      if (floats.length > 0) yield* checkJsonFloats(session, floats)
      const write = (offset: number): Write => {
        const query = session.query(sql, offset === 0 ? inUtc : valuesOf(parameters, offset), 0)
        return ignores ? withoutWarnings(session, query) : query
      }
      const hasLocalTime = typed.some(({ kind }) => kind === "local")
      const hasInstant = typed.some(({ kind }) => kind === "instant") || (makesInstants && !hasLocalTime)
      if (session.isInUtc || !hasInstant) return yield* write(0)
      if (hasLocalTime) return yield* unfit("the timestamp columns get times with and without a zone. Give each a zone")
      return yield* withFixedOffset(session, write)
    })
  }
})

export const openSink: OpenSink = (settings) => {
  const name = `sinks.${settings.name}`
  const failed = Effect.mapError((error: BackendFailure | Unfit) =>
    error instanceof Unfit
      ? new SinkFailed({ kind: "data", message: `${name}: ${error.message}` })
      : databaseFailure(name, classifyMysql)(error)
  )
  return openSqlSink<Session, Parameter>(settings, {
    open: (destination) => failed(Effect.flatMap(openMysqlSession(name, destination), startSession)),
    dialect: "mysql",
    execute: (connection, sql) => failed(ask(connection, sql)),
    plan: (connection, statement) =>
      Effect.map(failed(plan(connection, statement)), ({ run, ...rest }) => ({
        ...rest,
        run: (session, sql, parameters) => failed(Effect.asVoid(run(session, sql, parameters)))
      }))
  })
}

// --- errors ----------------------------------------------------------------------------------------------------------
// Decides for the errors of MySQL and MariaDB whether a value, the settings or the moment is to blame. Their numbers
// come first, because most errors have the SQLSTATE HY000 or 42000, and some have a misleading one.

type Class = readonly [Verdict, meaning: string]

const badValue: Class = ["data", "a value does not fit"]
const constraint: Class = ["data", "a constraint is violated"]
const raised: Class = ["data", "a trigger or procedure has raised an error"]
const wrong: Class = ["setting", "the statement is wrong"]
const conflict: Class = ["passing", "another transaction is in the way"]
const failing: Class = ["passing", "the server or the connection has failed"]

const byNumber: ReadonlyArray<readonly [numbers: ReadonlyArray<number>, Class]> = [
  // Too large: a row, an undo record, a packet, a result of a function.
  [[1118, 1153, 1256, 1301, 1713], badValue],
  // Characters that a character set lacks.
  [[1300, 1366, 1977, 3854, 3988], badValue],
  // Arguments of functions: dates, patterns, base64, geometry, vectors.
  [[1139, 1411, 1441, 1525, 1958, 3037, 3048, 3049, 3616, 3617, 6136, 6138], badValue],
  // Patterns in MySQL.
  [[3685, 3686, 3688, 3689, 3690, 3691, 3692, 3693, 3694, 3695, 3696, 3697, 3698, 3699, 3700], badValue],
  // JSON: the first line is of MySQL, the second of MariaDB.
  [[3069, 3140, 3141, 3144, 3150, 3151, 3155, 3156, 3157, 3903, 3904, 3907], badValue],
  [[4035, 4036, 4037, 4038, 4039, 4040, 4048, 4049, 4050], badValue],
  // No partition for the row, the CHECK of a view or table, more than one row for a variable.
  [[1172, 1369, 1526, 1591, 1748, 3819], constraint],
  [[1643, 1644], raised],
  [[1205, 1206, 1213, 1412, 1615, 1689, 3058, 3101, 3572], conflict],
  [[1021, 1037, 1038, 1040, 1041, 1114, 1135, 1197, 1203, 1226, 1461, 3019], [
    "passing",
    "the server lacks memory, disk or connections"
  ]],
  [[1207, 1223, 1290, 1792, 1836, 1874, 3989], ["passing", "the server only reads"]],
  // Errors of the storage engine or of a commit, crashed tables, time limits, ended sessions.
  [[1030, 1034, 1180, 1181, 1184, 1194, 1195, 1243, 1317, 1927, 1969, 3024, 3100, 3169, 4031], failing],
  [[1044, 1045, 1142, 1143, 1227, 1370, 1449, 1820, 1862], ["setting", "the user lacks a right"]],
  [[1046, 1049, 1146, 1932], ["setting", "a table or database is missing"]],
  [[1050], ["setting", "the table exists already"]],
  [[1054], ["setting", "a column is missing"]],
  [[1364, 1423], ["setting", "the statement leaves out a column that has no default"]],
  // An ambiguous column, wrong numbers of columns, tables and columns that cannot be written.
  [[1036, 1052, 1058, 1093, 1136, 1222, 1241, 1288, 1295, 1348, 1356, 1390, 1442, 1471, 1906, 3105], wrong]
]

const byState: ReadonlyArray<readonly [states: RegExp, Class]> = [
  [/^(?:01|22)/, badValue],
  [/^(?:21|23|44)/, constraint],
  [/^(?:02|20|45)/, raised],
  [/^(?:40|XA)/, conflict],
  [/^(?:08|25|70|HY001)/, failing],
  [/^(?:0A|0K|24|28|2F|35|3D|42)/, wrong]
]

const classifyMysql = ({ code, number = 0 }: ServerError): Class =>
  byNumber.find(([numbers]) => numbers.includes(number))?.[1] ?? byState.find(([states]) => states.test(code))?.[1] ??
    ["doubtful", "the statement or a value is wrong"]
