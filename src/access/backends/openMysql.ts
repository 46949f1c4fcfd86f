// One connection to MySQL or MariaDB, for prepared queries. Loaded only if such a database is asked. After an error
// that the server reports, the connection is still usable. All other failures are "away".
import { Effect, type Scope } from "effect"
import { type Connection, createConnection, type QueryError } from "mysql2"
import { isIP } from "node:net"
import { keptAlive, type TlsOptions } from "../../base/platform/outbound/Database.ts"
import { runtime } from "../../base/platform/runtimeName.ts"
import { messageWithCauses } from "../../base/std/errors.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"
import type { SqlConnection, SqlRow } from "./makeSqlBackend.ts"
import { backendDialer, connectFailure, type ReachSettings, readDatabase } from "./transport.ts"

/** If the library gives no server name, Deno and Node.js check the certificate against "localhost". */
const onBun = runtime === "bun"

/** A statement that is not kept cannot have parameters. */
export type MysqlConnection = SqlConnection<string | Buffer | null>

/** mysql://user@host:3306/database, or ?socket=/run/mysqld/mysqld.sock for a socket file */
export const openMysql = Effect.fnUntraced(function* (
  name: string,
  settings: ReachSettings
): Effect.fn.Return<MysqlConnection, BackendFailure, Scope.Scope> {
  const { connection, isOpen } = yield* logIn(name, settings)
  return {
    isOpen,
    query: (sql, parameters, most, isKept = true) =>
      Effect.callback<ReadonlyArray<SqlRow>, BackendFailure>((resume) => {
        const onResult = (error: QueryError | null, rows: unknown) =>
          resume(
            error === null
              ? Effect.succeed(Array.isArray(rows) ? rows.slice(0, most).map(plainRow) : [])
              : Effect.fail(failureOf(name, error))
          )
        if (isKept) connection.execute(sql, [...parameters], onResult)
        else connection.query(sql, onResult)
      })
  }
})

/** ER_SECURE_TRANSPORT_REQUIRED */
const demandsTls = 3159

/** CLIENT_SSL */
const offersTls = 0x800

/**
 * The library breaks off the handshake with a server without TLS, and MySQL blocks a host that does so too often. So
 * the option depends on the server's greeting, which the library reads first.
 */
const useTlsIfOffered = (connection: Connection): void => {
  const { ssl } = connection.config
  const lacksTls = () => {
    const flags: unknown = Reflect.get(connection, "serverCapabilityFlags")
    return typeof flags === "number" && (flags & offersTls) === 0
  }
  Object.defineProperty(connection.config, "ssl", { get: () => lacksTls() ? false : ssl })
}

const logIn = Effect.fnUntraced(function* (name: string, settings: ReachSettings) {
  const database = yield* readDatabase("mysql", name, settings)
  const { dialer, tls } = yield* backendDialer(name, database)
  const { target } = dialer
  const { use, verify } = database.tls
  if (verify === "full" && "host" in target && isIP(target.host) !== 0 && !onBun) {
    const message = `${name}: tls_verify needs the server's name in url on Deno and Node.js, not its IP address`
    return yield* Effect.fail(backendFailure("away", message))
  }
  const attempt = Effect.fnUntraced(function* (ssl: TlsOptions | undefined) {
    let open = true
    const connection = yield* Effect.acquireRelease(
      Effect.sync((): Connection => {
        const made = createConnection({
          ...("path" in target ? { socketPath: target.path } : { host: target.host, port: target.port }),
          ...(database.dialLimits === undefined ? {} : { stream: () => dialer.plain(keptAlive) }),
          user: database.user,
          password: settings.password,
          database: database.database,
          ...(ssl === undefined ? {} : { ssl: { ...ssl, verifyIdentity: verify === "full" } }),
          charset: "utf8mb4",
          connectTimeout: settings.timeoutMillis,
          // The server has a limit for all its connections together.
          maxPreparedStatements: 100,
          dateStrings: true,
          supportBigNumbers: true,
          // The library gives the number in a BIT column as bytes.
          typeCast: (field, next) => {
            const value = next()
            return field.type === "BIT" && value instanceof Buffer
              ? String(BigInt(`0x${value.toString("hex")}`))
              : value
          }
        })
        if (use === "prefer") useTlsIfOffered(made)
        // Without these handlers, an idle connection that ends would end the process.
        made.on("error", () => open = false)
        made.on("end", () => open = false)
        return made
      }),
      (made) => Effect.sync(() => made.destroy())
    )
    yield* Effect.callback<void, QueryError>((resume) =>
      connection.connect((error) => resume(error === null || error === undefined ? Effect.void : Effect.fail(error)))
    ).pipe(Effect.tapError(() => Effect.sync(() => connection.destroy())))
    return { connection, isOpen: () => open }
  })
  return yield* attempt(use === "allow" ? undefined : tls).pipe(
    Effect.catch((error) => {
      if (use === "allow" && error.errno === demandsTls) return attempt(tls)
      // An old server may offer only versions of TLS that the runtime refuses.
      const mayGoPlain = use === "prefer" && verify === "nothing" && error.code === "HANDSHAKE_SSL_ERROR"
      return mayGoPlain ? attempt(undefined) : Effect.fail(error)
    }),
    Effect.mapError((error) => connectFailure(name, database, error))
  )
})

const failureOf = (name: string, error: QueryError): BackendFailure => {
  const text = messageWithCauses(error)
  const failure = backendFailure(isFatal(error) ? "away" : "refused", `${name}: ${text}`)
  const { errno: number = 0, sqlState: code } = error
  return code === undefined ? failure : { ...failure, reported: { code, text, number } }
}

const isFatal = (error: { readonly fatal?: unknown; readonly code?: unknown; readonly errno?: unknown }): boolean =>
  error.fatal === true || (typeof error.code === "string" && /^(?:PROTOCOL_|ECONN|EPIPE|ETIMEDOUT)/.test(error.code)) ||
  (typeof error.errno === "number" && sessionLost.has(error.errno))

/**
 * The errors that end a connection: too many connections, shutting down, aborted, network errors, too many connections
 * of this user, out of memory, killed, idle too long (MySQL 8). The messages are in the server's language, so only
 * codes count.
 */
const sessionLost: ReadonlySet<number> = new Set([
  1037,
  1040,
  1041,
  1053,
  1152,
  1158,
  1159,
  1160,
  1161,
  1184,
  1203,
  1226,
  1927,
  3169,
  4031
])

const plainRow = (row: unknown): SqlRow =>
  typeof row === "object" && row !== null
    ? Object.fromEntries(
      Object.entries(row).map((
        [column, value]: [string, unknown]
      ) => [column, value instanceof Uint8Array ? Buffer.from(value).toString("utf8") : value])
    )
    : {}

/** Runs a statement without parameters. */
export const ask = (connection: MysqlConnection, sql: string) => connection.query(sql, [], Infinity, false)

const modesThatChangeTexts = new Set(["EMPTY_STRING_IS_NULL", "PAD_CHAR_TO_FULL_LENGTH"])

/** The character set of a column lacks a character of a parameter. */
const foreignCharacter: ReadonlySet<unknown> = new Set([1267, 1270, 1271, 3988])

/**
 * Gives a connection to MySQL or MariaDB the same behaviour on every server, for users, access rules and sinks. It
 * sets only variables that need no privilege.
 */
export const openMysqlSession = Effect.fnUntraced(function* (name: string, settings: ReachSettings) {
  const connection = yield* openMysql(name, settings)
  const [{ modes = "" } = {}] = yield* ask(connection, "SELECT @@sql_mode AS modes")
  const kept = String(modes).split(",").filter((mode) => /^\w+$/.test(mode) && !modesThatChangeTexts.has(mode))
  const strict = [...kept, "STRICT_ALL_TABLES"].join()
  // A transaction that stays open would read old passwords, and never commit its rows.
  yield* ask(connection, `SET SESSION sql_mode = '${strict}', autocommit = 1, completion_type = 'NO_CHAIN'`)
  const query: MysqlConnection["query"] = (...request) =>
    Effect.mapError(
      connection.query(...request),
      (failure) => ({ ...failure, isBadValue: foreignCharacter.has(failure.reported?.number) })
    )
  return { ...connection, query }
})
