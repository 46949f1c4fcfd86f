// One connection to MySQL or MariaDB, for prepared queries. Loaded only if such a database is asked.
// Invariant: after an error that the server reports, the connection is still usable. All other failures are "away".
import { Effect, type Scope } from "effect"
import { type Connection, createConnection, type QueryError } from "mysql2"
import { isIP } from "node:net"
import { runtime } from "../../platform/runtimeName.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"
import type { SqlConnection, SqlRow } from "./SqlBackend.ts"
import { limitedStream, type ReachSettings, reasonOf, tlsOptions } from "./transport.ts"

/** If the library gives no server name, Deno and Node.js check the certificate against "localhost". */
const onBun = runtime === "bun"

/** A statement that is not kept cannot have parameters. */
export type MysqlConnection = SqlConnection<string | Buffer | null>

/** mysql://user@host:3306/database, or ?socket=/run/mysqld/mysqld.sock for a socket file */
export const openMysql = (
  name: string,
  settings: ReachSettings
): Effect.Effect<MysqlConnection, BackendFailure, Scope.Scope> =>
  Effect.gen(function* () {
    const { password, timeoutMillis } = settings
    const { hostname, pathname, port, searchParams, username } = new URL(settings.url)
    const socketPath = searchParams.get("socket")
    const host = hostname.replace(/^\[(.*)\]$/, "$1")
    const ssl = settings.tls ? yield* tlsOptions(name, settings, socketPath === null ? host : undefined) : undefined
    if (ssl !== undefined && settings.tlsVerify && socketPath === null && isIP(host) !== 0 && !onBun) {
      const message = `${name}: tls_verify needs the server's name in url on Deno and Node.js, not its IP address`
      return yield* Effect.fail(backendFailure("away", message))
    }
    const limited = yield* limitedStream(name, settings)
    let open = true
    const connection = yield* Effect.acquireRelease(
      Effect.sync((): Connection => {
        const made = createConnection({
          ...(socketPath === null ? { host, port: Number(port || 3306) } : { socketPath }),
          ...limited,
          user: decodeURIComponent(username),
          password,
          database: decodeURIComponent(pathname.slice(1)),
          ...(ssl === undefined ? {} : { ssl: { ...ssl, verifyIdentity: settings.tlsVerify } }),
          charset: "utf8mb4",
          connectTimeout: timeoutMillis,
          // The server has a limit for all its connections together.
          maxPreparedStatements: 100,
          dateStrings: true,
          supportBigNumbers: true
        })
        // Without these handlers, an idle connection that ends would end the process.
        made.on("error", () => open = false)
        made.on("end", () => open = false)
        return made
      }),
      (made) => Effect.sync(() => made.destroy())
    )
    yield* Effect.callback<void, BackendFailure>((resume) =>
      connection.connect((error) =>
        resume(
          error === null || error === undefined
            ? Effect.void
            : Effect.fail(backendFailure("away", `${name}: ${reasonOf(error)}`))
        )
      )
    )
    return {
      isOpen: () => open,
      query: (sql, parameters, most, isKept = true) =>
        Effect.callback<ReadonlyArray<SqlRow>, BackendFailure>((resume) => {
          const answered = (error: QueryError | null, rows: unknown) =>
            resume(
              error === null
                ? Effect.succeed(Array.isArray(rows) ? rows.slice(0, most).map(plainRow) : [])
                : Effect.fail(failureOf(name, error))
            )
          if (isKept) connection.execute(sql, [...parameters], answered)
          else connection.query(sql, answered)
        })
    }
  })

const failureOf = (name: string, error: QueryError): BackendFailure => {
  const text = reasonOf(error)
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
