// What the sinks for PostgreSQL and MySQL have in common: they write batches, and judge errors by their SQLSTATE.
import { Effect, type Scope } from "effect"
import type { BackendFailure } from "../../access/backends/Backend.ts"
import type { SqlConnection } from "../../access/backends/SqlBackend.ts"
import type { ReachSettings } from "../../access/backends/transport.ts"
import type { SinkSettings } from "../../config/Settings.ts"
import type { Envelope } from "../Envelope.ts"
import { type Sink, SinkFailed } from "../Sink.ts"
import { eachAlone } from "./eachResult.ts"
import { KeptConnections } from "./KeptConnections.ts"
import { needsUrl, reach } from "./reach.ts"
import { parseStatement, queryFor, resultsAtOnce, type SqlStatement } from "./sqlStatement.ts"

export type OpenSql = (
  name: string,
  settings: ReachSettings
) => Effect.Effect<SqlConnection, BackendFailure, Scope.Scope>

/**
 * Class 22 is about values, and 23 about constraints: another value would be accepted. Class 40 is a conflict with another
 * transaction. Everything else that the database refuses lies in the statement, its rights or its tables.
 */
const failureOf = ({ kind, message, state = "" }: BackendFailure): SinkFailed => {
  const trouble = kind !== "refused" || state.startsWith("40") ? "passing" : /^2[23]/.test(state) ? "data" : "setting"
  return new SinkFailed({ trouble, message })
}

/** What differs between the databases. */
export interface SqlDialect {
  readonly open: OpenSql
  /** Writes the nth parameter, counted from 1, as a value of this type: `$1::int4` or `?`. */
  readonly sign: (n: number, type: string | undefined) => string
  /** Returns the types that the parameters of a statement for one result have. Undefined: they need no types. */
  readonly typesOf?: (connection: SqlConnection, sql: string) => Effect.Effect<ReadonlyArray<string>, BackendFailure>
}

const noTypes: ReadonlyArray<string> = []

export const openSqlSink = (
  settings: SinkSettings,
  { open, sign, typesOf }: SqlDialect
): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.gen(function* () {
    yield* needsUrl(settings)
    const name = `sinks.${settings.name}`
    const connections = yield* KeptConnections.make(
      settings,
      Effect.flatMap(reach(settings), (place) => Effect.mapError(open(name, place), failureOf))
    )
    return {
      writer: (template) => {
        const statement = parseStatement(template)
        if (typeof statement === "string") return statement
        const atOnce = resultsAtOnce(statement)
        let types: ReadonlyArray<string> | undefined = typesOf === undefined ? noTypes : undefined
        const findTypes = (connection: SqlConnection) =>
          typesOf === undefined || types !== undefined ? Effect.void : Effect.match(
            typesOf(connection, numberedFor(statement, sign)),
            // A fault of the statement shows when a result is written alone.
            { onFailure: () => {}, onSuccess: (found) => types = found }
          )
        const writeTogether = (results: ReadonlyArray<Envelope>, known: ReadonlyArray<string>) =>
          connections.use((connection) => {
            const { parameters, sql } = queryFor(statement, results, (n) => sign(n, known[(n - 1) % known.length]))
            return Effect.asVoid(Effect.mapError(connection.query(sql, parameters, 0), failureOf))
          })
        return {
          write: (results) =>
            Effect.gen(function* () {
              const isSeveral = results.length > 1 && results.length <= atOnce
              if (isSeveral) yield* connections.use(findTypes)
              if (isSeveral && types !== undefined) return yield* writeTogether(results, types)
              yield* eachAlone(results, (result) => writeTogether([result], noTypes))
            })
        }
      }
    }
  })

const numberedFor = (statement: SqlStatement, sign: SqlDialect["sign"]): string =>
  queryFor(statement, [{ id: "", clientId: "", topic: "", hops: 0, fields: {} }], (n) => sign(n, undefined)).sql
