// One connection to PostgreSQL, for queries. Loaded only if such a database is asked. After an error that the server
// reports, the connection is still usable. All other failures are "away".
import type { ErrorFields } from "@effect/sql-pg/PgProtocol"
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Effect, type Scope } from "effect"
import type { SqlError } from "effect/sql/SqlError"
import { findPostgres, WrongRole } from "../../base/platform/outbound/findPostgres.ts"
import { messageWithCauses } from "../../base/std/errors.ts"
import { type BackendFailure, backendFailure, type ServerError } from "./Backend.ts"
import type { SqlConnection } from "./makeSqlBackend.ts"
import { type ReachSettings, readDatabase } from "./transport.ts"

export interface PostgresUse {
  /** The highest number of bytes in one row or error. */
  readonly maxMessageSize?: number
  /** True if a read-only server will not do, whatever the URL says. */
  readonly writes?: boolean
}

/** postgres://user@host:5432/database, or ?host=/run/postgresql for a socket file. */
export const openPostgres = Effect.fnUntraced(function* (
  name: string,
  settings: ReachSettings,
  use: PostgresUse = {}
): Effect.fn.Return<SqlConnection, BackendFailure, Scope.Scope> {
  const connection = yield* connect(name, settings, use)
  /** The server cannot infer the parameter types of these queries, as in concat($1, $2). */
  const asText = new Set<string>()
  const ask = (sql: string, parameters: ReadonlyArray<string | null>, isKept: boolean) =>
    // Without a type, the server converts each value to the type of its column: uuid, integer, citext.
    connection.query(sql, asText.has(sql) ? parameters.map(PgTypes.text) : parameters, isKept)
  let isOpen = true
  return {
    // A connection that the server has closed fails at its next query, which is then repeated on a new one.
    isOpen: () => isOpen,
    query: (sql, parameters, most, isKept = true) =>
      ask(sql, parameters, isKept).pipe(
        Effect.catch((error) => {
          if (asText.has(sql) || !needsType.has(stateOf(error) ?? "")) return Effect.fail(error)
          asText.add(sql)
          // The table may be repaired meanwhile, so only types that work are remembered.
          return Effect.tapError(
            ask(sql, parameters, isKept),
            (again) => Effect.sync(() => stateOf(again)?.startsWith("42") === true && asText.delete(sql))
          )
        }),
        Effect.map(({ rows }) => rows.slice(0, most)),
        Effect.tapError((error) =>
          Effect.sync(() => isOpen &&= kindOf(error) !== "away" && stateOf(error) !== readOnly)
        ),
        Effect.mapError((error) => ({
          ...backendFailure(kindOf(error), `${name}: ${messageOf(error)}`),
          isBadValue: badValue.has(stateOf(error) ?? ""),
          ...reportOf(error)
        }))
      )
  }
})

const connect = Effect.fnUntraced(function* (
  name: string,
  settings: ReachSettings,
  { maxMessageSize = 16 * 1024 * 1024, writes = false }: PostgresUse
) {
  const ofUrl = yield* readDatabase("postgres", name, settings)
  const database = { ...ofUrl, password: settings.password || ofUrl.password }
  const { role, servers } = database
  const options = { timeoutMillis: settings.timeoutMillis, maxMessageSize }
  const { connection } = yield* Effect.mapError(
    findPostgres(database, writes && servers.length > 1 ? "read-write" : role, options),
    (failures) => {
      const reasons = failures.map((one) => one instanceof WrongRole ? one.message : messageOf(one))
      return backendFailure("away", `${name}: ${reasons.join("; ")}`)
    }
  )
  return connection
})

const reportOf = (error: SqlError): { readonly reported?: ServerError } => {
  const code = stateOf(error)
  // The library ends the connection if it cannot decode a row of the response. 0A000 is "feature not supported".
  if (error.reason.cause instanceof PgTypes.CodecError) return { reported: { code: "0A000", text: messageOf(error) } }
  if (code === undefined) return {}
  const fields: ErrorFields = Object.assign({}, error.reason.cause)
  const { position, routine, where = "" } = fields
  // The context is in the server's language, but only that of a parameter names it as $1.
  const isParameter = /^[^\n"]*\$\d+(?: = '[^]*')?$/.test(where.slice(where.lastIndexOf("\n") + 1))
  const source = position !== undefined ? "statement" : isParameter ? "parameter" : undefined
  return { reported: { code, text: messageOf(error), source, routine } }
}

const messageOf = ({ reason }: SqlError): string => messageWithCauses(reason.cause ?? new Error(reason.message))

/**
 * Returns the server's SQLSTATE, or undefined if the error did not come from the server. The messages are in the
 * server's language, so only codes count.
 */
const stateOf = ({ reason: { cause } }: SqlError): string | undefined =>
  // Errors of the socket have a code too, such as EPIPE.
  cause instanceof Error && "severity" in cause && "code" in cause && typeof cause.code === "string"
    ? cause.code
    : undefined

/** read_only_sql_transaction: a new connection may find another host. */
const readOnly = "25006"

/** indeterminate_datatype, ambiguous_function, datatype_mismatch */
const needsType: ReadonlySet<string> = new Set(["42P18", "42725", "42804"])

/** The codes for a value that does not fit its column's type: an invalid integer, uuid or date, or one out of range. */
const badValue: ReadonlySet<string> = new Set(["22P02", "22003", "22007", "22008", "22021"])

/**
 * These SQLSTATE classes concern the connection: connection error, authorization (of the broker itself), insufficient
 * resources (too many clients), operator intervention (shutting down, starting up, connection terminated) and system
 * error. A cancelled statement says nothing about the connection.
 */
const kindOf = (error: SqlError): BackendFailure["kind"] => {
  const state = stateOf(error)
  if (state === undefined) return "away"
  return state !== "57014" && /^(?:08|28|53|57|58)/.test(state) ? "away" : "refused"
}
