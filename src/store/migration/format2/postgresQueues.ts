// Shows the PostgreSQL tables `delivery` and `message` of the formats 1 and 2 as chunks and shared messages.
import { Effect } from "effect"
import { catching } from "../../../base/std/errors.ts"
import {
  byMessage,
  count,
  headsOf,
  keys,
  keysOf,
  ofMessages,
  ofSessions,
  type PgQueueTables,
  sumsOf,
  unreadable
} from "../../postgres/queueTables.ts"
import { bytesIn, type Query } from "../../postgres/sql.ts"
import { chunkOf, fixedDeliveryBytes, messageRecordOf } from "./queues.ts"

/** The old rows have no checksums. So damage shows only if a row is shorter than its sizes say. */
const converted = (convert: () => Uint8Array): Uint8Array => {
  const row = catching(RangeError, convert)
  return row instanceof Error ? unreadable : row
}

export const oldQueueTables = (run: Query, schema: string): PgQueueTables => {
  const [deliveries, messages] = [`"${schema}".delivery`, `"${schema}".message`]
  return {
    readSums: sumsOf(
      run,
      "SELECT session::float8, max(sequence)::float8 AS last, count(*)::float8 AS deliveries, " +
        "(count(*) - count(message))::float8 AS inline, " +
        `sum(length(d.body) + coalesce(length(m.body), 0) - ${fixedDeliveryBytes})::float8 AS owed_bytes ` +
        `FROM ${deliveries} d LEFT JOIN ${messages} m USING (message) ${ofSessions}`
    ),
    readHeads: headsOf(
      run,
      deliveries,
      "sequence",
      "session::float8, sequence::float8 AS first, sequence::float8 AS last, 1 AS deliveries, " +
        "(message IS NULL)::int AS inline, 0 AS owed_bytes, length(body) AS size"
    ),
    readChunks: (heads) =>
      Effect.map(
        run(
          "SELECT d.session::float8, d.sequence::float8, d.message::float8, d.exchange, d.body, " +
            `coalesce((SELECT length(m.body) FROM ${messages} m WHERE m.message = d.message), 0) AS size ` +
            `FROM ${keys} JOIN ${deliveries} d ON d.session = k.session AND d.sequence = k.first ORDER BY position`,
          ...keysOf(heads)
        ),
        (rows) =>
          rows.map(({ body, exchange, message, sequence, session, size }) =>
            converted(() =>
              chunkOf({
                session: Number(session),
                sequence: Number(sequence),
                message: message === null ? null : Number(message),
                exchange: Number(exchange),
                body: bytesIn(body)
              }, Number(size))
            )
          )
      ),
    readMessages: byMessage(
      run,
      `SELECT message::float8, body FROM ${messages} ${ofMessages}`,
      ({ body }, message) => converted(() => messageRecordOf(message, bytesIn(body)))
    ),
    readUsers: byMessage(
      run,
      `SELECT message::float8, count(*)::float8 AS users FROM ${deliveries} ${ofMessages} GROUP BY message`,
      ({ users }) => Number(users)
    ),
    countMessages: count(run, messages),
    write: () => Effect.die(new Error("these tables are only read"))
  }
}
