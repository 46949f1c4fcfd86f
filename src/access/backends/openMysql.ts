// One connection to MySQL or MariaDB, for prepared queries. Loaded only if such a database is asked.
// Invariant: after an error that the server reports, the connection is still usable. All other failures are "away".
import { Effect, type Scope } from "effect"
import { type Connection, createConnection } from "mysql2"
import { isIP } from "node:net"
import { runtimeName } from "../../platform/runtimeName.ts"
import { type BackendFailure, backendFailure } from "./Backend.ts"
import type { SqlConnection, SqlRow } from "./SqlBackend.ts"
import { type ReachSettings, reasonOf, tlsOptions } from "./transport.ts"

/** If the library gives no server name, Deno checks the certificate against "localhost". */
const onBun = runtimeName.startsWith("bun")

/** mysql://user@host:3306/database, or ?socket=/run/mysqld/mysqld.sock for a socket file */
export const openMysql = (
  name: string,
  settings: ReachSettings
): Effect.Effect<SqlConnection, BackendFailure, Scope.Scope> =>
  Effect.gen(function* () {
    const { password, timeoutMillis } = settings
    const { hostname, pathname, port, searchParams, username } = new URL(settings.url)
    const socketPath = searchParams.get("socket")
    const host = hostname.replace(/^\[(.*)\]$/, "$1")
    const ssl = settings.tls ? yield* tlsOptions(name, settings, socketPath === null ? host : undefined) : undefined
    if (ssl !== undefined && settings.tlsVerify && socketPath === null && isIP(host) !== 0 && !onBun) {
      const message = `${name}: tls_verify needs the server's name in url on Deno, not its IP address`
      return yield* Effect.fail(backendFailure("away", message))
    }
    let open = true
    const connection = yield* Effect.acquireRelease(
      Effect.sync((): Connection => {
        const made = createConnection({
          ...(socketPath === null ? { host, port: Number(port || 3306) } : { socketPath }),
          user: decodeURIComponent(username),
          password,
          database: decodeURIComponent(pathname.slice(1)),
          ...(ssl === undefined ? {} : { ssl: { ...ssl, verifyIdentity: settings.tlsVerify } }),
          charset: "utf8mb4",
          connectTimeout: timeoutMillis,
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
      query: (sql, parameters, most) =>
        Effect.callback<ReadonlyArray<SqlRow>, BackendFailure>((resume) => {
          connection.execute(sql, [...parameters], (error, rows) => {
            if (error === null) resume(Effect.succeed(Array.isArray(rows) ? rows.slice(0, most).map(plainRow) : []))
            else {
              const failure = backendFailure(isFatal(error) ? "away" : "refused", `${name}: ${reasonOf(error)}`)
              const isBadValue = badValues.has(error.errno ?? 0)
              const state = "sqlState" in error && typeof error.sqlState === "string"
                ? { state: isBadValue ? "22000" : error.sqlState }
                : {}
              resume(Effect.fail({ ...failure, ...state }))
            }
          })
        })
    }
  })

/**
 * The errors for a value that does not fit its column or a CHECK. Unlike MariaDB, MySQL gives them only the general
 * SQLSTATE.
 */
const badValues: ReadonlySet<number> = new Set([1366, 3819])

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
