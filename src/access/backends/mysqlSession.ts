// Gives a connection to MySQL or MariaDB the same behaviour on every server, for users, access rules and sinks. It sets
// only variables that need no privilege.
import { Effect } from "effect"
import { type MysqlConnection, openMysql } from "./openMysql.ts"
import type { ReachSettings } from "./transport.ts"

/** Runs a statement without parameters. */
export const ask = (connection: MysqlConnection, sql: string) => connection.query(sql, [], Infinity, false)

const modesThatChangeTexts = new Set(["EMPTY_STRING_IS_NULL", "PAD_CHAR_TO_FULL_LENGTH"])

/** The character set of a column lacks a character of a parameter. */
const foreignCharacter: ReadonlySet<unknown> = new Set([1267, 1270, 1271, 3988])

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
