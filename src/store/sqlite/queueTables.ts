// Reads chunks and shared messages in SQLite.
import { headIn, type QueueTables, ready, sumsIn, usersIn } from "../log/Tables.ts"
import { bytesIn, type Row, type Statements } from "./Statements.ts"

/** `columns` gives those of `headIn`, and `first` names the column with the first sequence. */
export const headsOf = (
  statements: Statements,
  table: string,
  first: string,
  columns: string
): QueueTables<never>["readHeads"] => {
  // Node.js 22.17 and 24.0 to 24.6 cannot bind numbered parameters such as ?1.
  const select = `SELECT ${columns} FROM ${table} WHERE session = ? AND ${first} <= ? AND ${first} >= ` +
    `ifnull((SELECT max(${first}) FROM ${table} WHERE session = ? AND ${first} <= ?), 0) ORDER BY ${first} LIMIT ?`
  return (ranges, limit) =>
    ready(ranges.map(({ from, session, to }) => statements.all(select, session, to, session, from, limit).map(headIn)))
}

/** Runs `select` for each message, and leaves out those without a result. */
export const byMessage =
  <A>(statements: Statements, select: string, valueOf: (row: Row, message: number) => A | undefined) =>
  (numbers: ReadonlyArray<number>) => {
    const found = new Map<number, A>()
    for (const message of numbers) {
      const [row] = statements.all(select, message)
      const value = row === undefined ? undefined : valueOf(row, message)
      if (value !== undefined) found.set(message, value)
    }
    return ready(found)
  }

export const sumsOf = (statements: Statements, select: string) => (first: number, last: number) =>
  ready(statements.all(select, first, last).map(sumsIn))

export const count = (statements: Statements, table: string) => () =>
  ready(Number(statements.all(`SELECT count(*) AS n FROM ${table}`)[0]?.["n"]))

export const queueTables = (statements: Statements): QueueTables<never> => ({
  readSums: sumsOf(
    statements,
    "SELECT session, max(last) AS last, total(deliveries) AS deliveries, total(inline) AS inline, " +
      "total(owed_bytes) AS owed_bytes FROM queue WHERE session BETWEEN ? AND ? GROUP BY session"
  ),
  readHeads: headsOf(statements, "queue", "first", "session, first, last, deliveries, inline, owed_bytes, size"),
  readChunks: (heads) =>
    ready(
      heads.map(({ first, session }) =>
        bytesIn(statements.all("SELECT body FROM queue WHERE session = ? AND first = ?", session, first)[0]?.["body"])
      )
    ),
  readMessages: byMessage(statements, "SELECT body FROM shared_message WHERE message = ?", ({ body }) => bytesIn(body)),
  readUsers: byMessage(statements, "SELECT users FROM shared_message WHERE message = ?", ({ users }) => Number(users)),
  listUsers: (after, limit) =>
    ready(
      statements.all(
        "SELECT message, users, length(body) AS size FROM shared_message WHERE message > ? ORDER BY message LIMIT ?",
        after,
        limit
      )
        .map(usersIn)
    ),
  countMessages: count(statements, "shared_message")
})
