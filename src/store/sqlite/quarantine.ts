// Copies damaged rows and records into the table `damaged`, where they do no harm and an operator can inspect them.
// The LogStore removes damaged records itself; rows of other tables are deleted here.
import type { LogSink } from "../../metrics/EventLog.ts"
import { type Damaged, keyColumns, type OnDamage } from "../log/Tables.ts"
import type { Statements } from "./Statements.ts"

/** Rows that belong to a session. Without the session nobody can use them. */
const belongings = [["subscription", "topic_filter"], ["awaiting_pubrel", "packet_identifier"], ["queue", "first"]]

const into = "INSERT INTO damaged(found_at, from_table, key_1, key_2, body)"

export const logDamage = (name: string, notice: LogSink): OnDamage => ({ key, table }) =>
  notice("error", `store ${name}: a damaged row was moved to the table "damaged"`, { table, key: key.join(" ") })

export const keepCopy = (statements: Statements, { bytes, key, table }: Damaged): void =>
  statements.run(`${into} VALUES(unixepoch(), ?, ?, ?, ?)`, table, key[0] ?? null, key[1] ?? null, bytes)

/** The LogStore ends the queue of a lost session. */
export const quarantine = (statements: Statements, damaged: Damaged): void => {
  const { key, table } = damaged
  keepCopy(statements, damaged)
  const where = keyColumns.get(table)?.map((column) => `${column} = ?`).join(" AND ")
  if (where !== undefined) statements.run(`DELETE FROM ${table} WHERE ${where}`, ...key)
  for (const [own, column] of table === "session" ? belongings : []) {
    statements.run(
      `${into} SELECT unixepoch(), '${own}', session, ${column}, body FROM ${own} WHERE session = ?`,
      ...key
    )
    if (own !== "queue") statements.run(`DELETE FROM ${own} WHERE session = ?`, ...key)
  }
}
