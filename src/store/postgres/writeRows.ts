// Writes the rows of sessions, retained messages and records in PostgreSQL. Each operation needs one statement. The
// rows have no checksums of ours, because PostgreSQL has its own (`initdb --data-checksums`).
import { Effect } from "effect"
import { type LogRecord, Operation } from "../log/LogRecord.ts"
import { recordKeyOf, topicOf } from "../log/packBatch.ts"
import { bigints, bodies, numbers, type PgStep, type Query, recordKeyText, texts } from "./sql.ts"

const hash = (text: string): string => `sha256(convert_to(${text}, 'UTF8'))`

export const writeRows = (
  run: Query,
  schema: string,
  operation: number,
  records: ReadonlyArray<LogRecord>
): PgStep<unknown> => {
  const sessions = () => numbers(records.map(({ a }) => a))
  const packetIdentifiers = () => numbers(records.map(({ b }) => b))
  const topics = () => texts(records.map(topicOf))
  const rows = () => bodies(records.map(({ body }) => body))
  const recordKeys = () => {
    const keys = records.map(recordKeyOf)
    return [texts(keys.map(([kind]) => kind)), texts(keys.map(([, key]) => recordKeyText(key)))]
  }
  const orReplace = (key: string) => `ON CONFLICT (${key}) DO UPDATE SET body = excluded.body`
  switch (operation) {
    case Operation.EndSession:
      return Effect.forEach(
        ["session", "subscription", "awaiting_pubrel"],
        (table) => run(`DELETE FROM "${schema}".${table} WHERE session = ANY(${bigints(1)})`, sessions())
      )
    case Operation.PutSession:
      return run(
        `INSERT INTO "${schema}".session SELECT * FROM unnest(${bigints(1)}, $2::bytea[]) ${orReplace("session")}`,
        sessions(),
        rows()
      )
    case Operation.EndSubscription:
      return run(
        `DELETE FROM "${schema}".subscription s USING unnest(${bigints(1)}, $2::text[]) AS k(session, topic_filter) ` +
          `WHERE s.session = k.session AND s.filter_key = ${hash("k.topic_filter")}`,
        sessions(),
        topics()
      )
    case Operation.PutSubscription:
      return run(
        `INSERT INTO "${schema}".subscription SELECT k.session, ${hash("k.topic_filter")}, k.topic_filter, k.body ` +
          `FROM unnest(${bigints(1)}, $2::text[], $3::bytea[]) AS k(session, topic_filter, body) ` +
          orReplace("session, filter_key"),
        sessions(),
        topics(),
        rows()
      )
    case Operation.PutAwaitingPubrel:
      return run(
        `INSERT INTO "${schema}".awaiting_pubrel SELECT * FROM unnest(${bigints(1)}, ${bigints(2)}, $3::bytea[]) ` +
          orReplace("session, packet_identifier"),
        sessions(),
        packetIdentifiers(),
        rows()
      )
    case Operation.EndAwaitingPubrel:
      return run(
        `DELETE FROM "${schema}".awaiting_pubrel w USING unnest(${bigints(1)}, ${bigints(2)}) ` +
          "AS k(session, packet_identifier) WHERE w.session = k.session AND w.packet_identifier = k.packet_identifier",
        sessions(),
        packetIdentifiers()
      )
    case Operation.PutRetained:
      return run(
        `INSERT INTO "${schema}".retained SELECT ${hash("k.topic")}, k.topic, k.body ` +
          `FROM unnest($1::text[], $2::bytea[]) AS k(topic, body) ${orReplace("topic_key")}`,
        topics(),
        rows()
      )
    case Operation.EndRetained:
      return run(
        `DELETE FROM "${schema}".retained r USING unnest($1::text[]) AS k(topic) WHERE r.topic_key = ${
          hash("k.topic")
        }`,
        topics()
      )
    case Operation.PutRecord:
      return run(
        `INSERT INTO "${schema}".record SELECT k.kind, ${hash("k.key")}, k.key, k.body ` +
          `FROM unnest($1::text[], $2::text[], $3::bytea[]) AS k(kind, key, body) ${orReplace("kind, key_hash")}`,
        ...recordKeys(),
        rows()
      )
    case Operation.EndRecord:
      return run(
        `DELETE FROM "${schema}".record r USING unnest($1::text[], $2::text[]) AS k(kind, key) ` +
          `WHERE r.kind = k.kind AND r.key_hash = ${hash("k.key")}`,
        ...recordKeys()
      )
    default:
      return Effect.die(new Error(`unknown operation ${operation}`))
  }
}
