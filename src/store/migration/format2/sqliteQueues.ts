// Shows the SQLite tables `delivery` and `message` of the formats 1 and 2 as chunks and shared messages.
import { checksumSize } from "../../log/LogRecord.ts"
import { type ChunkHead, type OnDamage, type QueueTables, ready } from "../../log/Tables.ts"
import { contentOf } from "../../sqlite/checksum.ts"
import { byMessage, count, headsOf, sumsOf } from "../../sqlite/queueTables.ts"
import { bytesIn, type Row, type Statements } from "../../sqlite/Statements.ts"
import { chunkOf, fixedDeliveryBytes, messageRecordOf } from "./queues.ts"
import { openExchange } from "./sqliteSchema.ts"

const withMessage = "delivery d LEFT JOIN message m ON m.message = d.message"
const messageSize = `ifnull(length(m.body) - ${checksumSize}, 0)`

export const oldQueueTables = (statements: Statements, onDamage: OnDamage): QueueTables<never> => {
  /** These heads follow each other in one session. One statement for all of them halves the time of a migration. */
  const readChunks = ([session, heads]: readonly [number, ReadonlyArray<ChunkHead>]) => {
    const rows = statements.all(
      `SELECT sequence, d.exchange, d.body, d.message, ${messageSize} AS size FROM ${withMessage} ` +
        "WHERE session = ? AND sequence BETWEEN ? AND ?",
      session,
      heads[0]?.first ?? 0,
      heads.at(-1)?.first ?? 0
    )
    const bySequence = new Map(rows.map((row) => [row["sequence"], row]))
    return heads.map(({ first }) => chunkIn(session, first, bySequence.get(first)))
  }
  const chunkIn = (session: number, sequence: number, row: Row = {}): Uint8Array => {
    const body = contentOf(session, sequence, row["body"])
    const exchange = openExchange(session, sequence, row["exchange"])
    const message = typeof row["message"] === "number" ? row["message"] : null
    if (body !== undefined && exchange !== undefined) {
      return chunkOf({ session, sequence, message, exchange, body }, Number(row["size"]))
    }
    onDamage({ table: "delivery", key: [session, sequence], bytes: bytesIn(row["body"]) })
    return new Uint8Array(0)
  }
  return {
    readSums: sumsOf(
      statements,
      "SELECT session, max(sequence) AS last, count(*) AS deliveries, total(d.message IS NULL) AS inline, " +
        `total(length(d.body) - ${fixedDeliveryBytes + checksumSize} + ${messageSize}) AS owed_bytes ` +
        `FROM ${withMessage} WHERE session BETWEEN ? AND ? GROUP BY session`
    ),
    readHeads: headsOf(
      statements,
      "delivery",
      "sequence",
      "session, sequence AS first, sequence AS last, 1 AS deliveries, message IS NULL AS inline, 0 AS owed_bytes, " +
        "length(body) AS size"
    ),
    readChunks: (heads) => ready([...Map.groupBy(heads, ({ session }) => session)].flatMap(readChunks)),
    readMessages: byMessage(statements, "SELECT body FROM message WHERE message = ?", ({ body }, message) => {
      const content = contentOf(message, 0, body)
      if (content !== undefined) return messageRecordOf(message, content)
      onDamage({ table: "message", key: [message], bytes: bytesIn(body) })
      return undefined
    }),
    readUsers: byMessage(
      statements,
      "SELECT count(*) AS users FROM delivery WHERE message = ? GROUP BY message",
      ({ users }) => Number(users)
    ),
    countMessages: count(statements, "message")
  }
}
