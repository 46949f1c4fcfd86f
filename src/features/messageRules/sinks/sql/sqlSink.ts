// The common part of the sinks for PostgreSQL and MySQL. Before each batch it asks for the types of the columns, so a
// changed table needs no reload. A value that its column would cut or round is refused, not sent.
import { Effect, Result, type Scope } from "effect"
import type { DatabaseConnection } from "../../../../access/backends/ConnectionPool.ts"
import type { SqlDialect } from "../../../../access/backends/scanSql.ts"
import type { ReachSettings } from "../../../../access/backends/transport.ts"
import { getOrInsert } from "../../../../base/std/collections.ts"
import type { SinkSettings } from "../../settings/sinks.ts"
import { failingWriter, type Sink, type SinkFailed } from "../../Sink.ts"
import type { Value } from "../../sql/Value.ts"
import { needsUrl, reach } from "../reach.ts"
import { sinkPool } from "../sinkPool.ts"
import { eachAlone, Unfit, writeFitting } from "../writeFitting.ts"
import {
  parseStatement,
  quotedPlaceholder,
  resultsAtOnce,
  sqlFor,
  type SqlStatement,
  valuesOf
} from "./sqlStatement.ts"

/** The column or expression that the values of one placeholder go to. */
export interface Slot<Parameter> {
  /** For reasons, such as "the column temp (numeric(5,2))". */
  readonly title: string
  /** Throws Unfit. The value is not null. */
  readonly parameterOf: (value: Value) => Parameter
}

/** Says how to write a batch into the tables as they are now. */
export interface Plan<Connection, Parameter> {
  /** One for each placeholder. */
  readonly slots: ReadonlyArray<Slot<Parameter>>
  /** False if a statement that fails may leave some of its rows behind. */
  readonly isAtomic: boolean
  readonly run: (
    connection: Connection,
    sql: string,
    parameters: ReadonlyArray<Parameter | null>
  ) => Effect.Effect<void, SinkFailed>
}

export interface SqlDriver<Connection, Parameter> {
  readonly open: (settings: ReachSettings) => Effect.Effect<Connection, SinkFailed, Scope.Scope>
  readonly dialect: SqlDialect
  readonly execute: (connection: Connection, sql: string) => Effect.Effect<unknown, SinkFailed>
  readonly plan: (
    connection: Connection,
    statement: SqlStatement,
    rows: ReadonlyArray<ReadonlyArray<Value>>
  ) => Effect.Effect<Plan<Connection, Parameter>, SinkFailed>
}

/** Statements for this many different numbers of rows are remembered. */
const rememberedTexts = 32

/** EXPLAIN checks tables, columns and rights of these statements, and does not run them. */
const canExplain = /^\s*(?:insert|update|delete|replace|merge)\s/i

const parametersOf = <Parameter>(slots: ReadonlyArray<Slot<Parameter>>, row: ReadonlyArray<Value>) =>
  slots.map(({ parameterOf, title }, index) => {
    const value = row[index] ?? null
    try {
      return value === null ? null : parameterOf(value)
    } catch (error) {
      throw error instanceof Unfit ? new Unfit(`${title} cannot take a value: ${error.message}`) : error
    }
  })

export const openSqlSink = Effect.fnUntraced(function* <Connection extends DatabaseConnection, Parameter>(
  settings: SinkSettings,
  { dialect, execute, open, plan }: SqlDriver<Connection, Parameter>
): Effect.fn.Return<Sink, SinkFailed, Scope.Scope> {
  yield* needsUrl(settings)
  const name = `sinks.${settings.name}`
  const connections = yield* sinkPool(settings, Effect.flatMap(reach(settings), open))
  return {
    probe: connections.use(() => Effect.succeed("the database accepts the user")),
    execute: (sql) => Effect.asVoid(connections.use((connection) => execute(connection, sql))),
    writer: (template) =>
      Result.map(parseStatement(template, dialect), (statement) => {
        if (statement.placeholders.some(({ isQuoted }) => isQuoted)) {
          return failingWriter(`${name}: ${quotedPlaceholder}`)
        }
        const atOnce = resultsAtOnce(statement)
        const texts = new Map<number, string>()
        const sqlOf = (rows: number): string => {
          if (texts.size > rememberedTexts) texts.clear()
          return getOrInsert(texts, rows, () => sqlFor(statement, rows))
        }
        const explain = Effect.fnUntraced(function* (connection: Connection) {
          const { run, slots } = yield* plan(connection, statement, [])
          yield* run(connection, `EXPLAIN ${sqlOf(1)}`, slots.map(() => null))
          return "the database accepts the statement"
        })
        return {
          check: canExplain.test(template) ? connections.use(explain) : Effect.undefined,
          // The server prepares and keeps a statement for each number of rows, so only a few numbers are used.
          fitting: (results) => {
            if (atOnce === 1) return results
            const most = Math.min(atOnce, settings.batchSize)
            return results >= most ? most : 2 ** Math.floor(Math.log2(results))
          },
          write: Effect.fnUntraced(function* (results) {
            const rows = results.map((result) => valuesOf(statement, result))
            const { isAtomic, run, slots } = yield* connections.use((connection) => plan(connection, statement, rows))
            const together = (some: ReadonlyArray<ReadonlyArray<Parameter | null>>) => {
              const parameters: Array<Parameter | null> = []
              for (const row of some) parameters.push(...row)
              const sql = sqlOf(some.length)
              return connections.use((connection) => run(connection, sql, parameters), [sql, ...parameters])
            }
            yield* writeFitting(
              name,
              rows,
              (row) => parametersOf(slots, row),
              (all) => isAtomic && all.length <= atOnce ? together(all) : eachAlone(all, (row) => together([row]))
            )
          })
        }
      })
  }
})
