// The common part of the sinks for PostgreSQL and MySQL. It writes batches, and judges errors by their SQLSTATE.
import { Effect, type Scope } from "effect"
import type { BackendFailure } from "../../access/backends/Backend.ts"
import type { SqlConnection } from "../../access/backends/SqlBackend.ts"
import type { ReachSettings } from "../../access/backends/transport.ts"
import type { SinkSettings } from "../../config/Settings.ts"
import type { Envelope } from "../Envelope.ts"
import { type Sink, SinkFailed } from "../Sink.ts"
import type { Value } from "../sql/Value.ts"
import { eachAlone } from "./eachResult.ts"
import { KeptConnections } from "./KeptConnections.ts"
import { needsUrl, reach } from "./reach.ts"
import { parameterOf, parseStatement, queryFor, resultsAtOnce, type SqlStatement } from "./sqlStatement.ts"

export type OpenSql = (
  name: string,
  settings: ReachSettings
) => Effect.Effect<SqlConnection, BackendFailure, Scope.Scope>

/**
 * These classes of SQLSTATE are caused by the data: truncation (01), a repeated key in one batch (21), bad values (22),
 * constraints (23, 44), a value too large for an index (54), and triggers (45, P0).
 */
const aboutData = /^(?:01|2[123]|4[45]|54|P0)/
/** A conflict with another transaction (40), a lock (55), a statement that was cancelled (57, 70). */
const passing = /^(?:40|55|57|70)/

/** All other errors are caused by the statement, its rights or its tables. */
const failureOf = ({ kind, message, state = "" }: BackendFailure): SinkFailed => {
  const trouble = kind !== "refused" || passing.test(state) ? "passing" : aboutData.test(state) ? "data" : "setting"
  return new SinkFailed({ trouble, message })
}

/** The parts that differ between the databases. */
export interface SqlDialect {
  readonly open: OpenSql
  /** Writes the nth parameter, counted from 1, as a value of this type: `$1::int4` or `?`. */
  readonly sign: (n: number, type: string | undefined) => string
  /** Undefined: `parameterOf`. */
  readonly parameter?: (value: Value) => string | null
  /** Returns the types that the parameters of a statement for one result have. Undefined: they need no types. */
  readonly typesOf?: (connection: SqlConnection, sql: string) => Effect.Effect<ReadonlyArray<string>, BackendFailure>
}

const noTypes: ReadonlyArray<string> = []

export const openSqlSink = (
  settings: SinkSettings,
  { open, parameter = parameterOf, sign, typesOf }: SqlDialect
): Effect.Effect<Sink, SinkFailed, Scope.Scope> =>
  Effect.gen(function* () {
    yield* needsUrl(settings)
    const name = `sinks.${settings.name}`
    const connections = yield* KeptConnections.make(
      settings,
      Effect.flatMap(reach(settings), (destination) => Effect.mapError(open(name, destination), failureOf))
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
            // If the statement has a fault, it is reported later, when a single result is written.
            { onFailure: () => {}, onSuccess: (found) => types = found }
          )
        const writeTogether = (results: ReadonlyArray<Envelope>, known: ReadonlyArray<string>) =>
          connections.use((connection) => {
            const { parameters, sql } = queryFor(statement, results, (n) => sign(n, known[(n - 1) % known.length]))
            return Effect.asVoid(Effect.mapError(connection.query(sql, parameters.map(parameter), 0), failureOf))
          })
        return {
          // The server prepares and keeps a statement for each number of rows, so only a few numbers are used.
          fitting: (results) => {
            if (atOnce === 1) return results
            const most = Math.min(atOnce, settings.batchSize)
            return results >= most ? most : 2 ** Math.floor(Math.log2(results))
          },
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
