// Copies damaged rows and records into the table `damaged`, where they do no harm and an operator can inspect them.
// The LogStore removes damaged records itself; rows of other tables are deleted here.
import type { Damaged } from "../log/Tables.ts"
import type { Statements } from "./Statements.ts"

const keyColumns: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["session", ["session"]],
  ["subscription", ["session", "topic_filter"]],
  ["awaiting_pubrel", ["session", "packet_identifier"]],
  ["retained", ["topic"]],
  ["record", ["kind", "key"]]
])

/** Rows that belong to a session. Without the session nobody can use them. */
const belongings = [["subscription", "topic_filter"], ["awaiting_pubrel", "packet_identifier"], ["queue", "first"]]

const into = "INSERT INTO damaged(found_at, from_table, key_1, key_2, body)"

/** Returns the sessions that were lost. The caller ends their queues. */
export const setAside = (statements: Statements, damaged: ReadonlyArray<Damaged>): ReadonlyArray<number> =>
  statements.transaction(() =>
    damaged.flatMap(({ bytes, key, table }) => {
      statements.run(`${into} VALUES(unixepoch(), ?, ?, ?, ?)`, table, key[0] ?? null, key[1] ?? null, bytes)
      const where = keyColumns.get(table)?.map((column) => `${column} = ?`).join(" AND ")
      if (where !== undefined) statements.run(`DELETE FROM ${table} WHERE ${where}`, ...key)
      if (table !== "session") return []
      for (const [own, column] of belongings) {
        statements.run(
          `${into} SELECT unixepoch(), '${own}', session, ${column}, body FROM ${own} WHERE session = ?`,
          ...key
        )
        if (own !== "queue") statements.run(`DELETE FROM ${own} WHERE session = ?`, ...key)
      }
      return Number(key[0])
    })
  )
