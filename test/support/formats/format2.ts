// Stores of format 2, as 0.2.0 left them (released.ts). `moreRows` makes them larger.
// Invariant: this file uses no code of the store, so it writes format 2 whatever the store does today.
import { createHash } from "node:crypto"
import * as path from "node:path"
import { DatabaseSync } from "node:sqlite"
import { crc32 } from "node:zlib"
import type { Changes, MessageRow } from "../../../src/store/Engine.ts"
import type { PostgresDatabase } from "../PostgresServer.ts"
import { writePostgres, writeSqlite } from "./released.ts"

/** Sessions have no will, and subscriptions and deliveries have no options. All numbers must be new in the store. */
export type MoreRows = Pick<Changes, "sessions" | "subscriptions" | "messages" | "deliveries" | "retained">

const noRows: MoreRows = { sessions: [], subscriptions: [], messages: [], deliveries: [], retained: [] }

const float = (value: number) => Buffer.from(Float64Array.of(value).buffer)
const word = (value: number) => Buffer.from(Uint32Array.of(value).buffer)
const sized = (value: string | Uint8Array) => Buffer.concat([word(Buffer.byteLength(value)), Buffer.from(value)])

const messageBody = (
  { expiresAt, packet, publisher, receivedAt, shape }: Omit<MessageRow, "message">
) => [float(receivedAt), float(expiresAt), word(shape), sized(publisher), sized(packet)]

interface Row {
  readonly table: string
  /** The columns before the body. */
  readonly columns: ReadonlyArray<number | string | null>
  /** The two numbers that SQLite's checksum covers beside the body. */
  readonly keys: readonly [number, number]
  readonly body: Buffer
}

function* rowsOf({ deliveries, messages, retained, sessions, subscriptions }: MoreRows): Generator<Row> {
  const row = (table: string, columns: Row["columns"], keys: Row["keys"], parts: ReadonlyArray<Buffer>): Row => ({
    table,
    columns,
    keys,
    body: Buffer.concat(parts)
  })
  for (const { clientId, connected, expiresAt, expiryMillis, session } of sessions) {
    yield row("session", [session], [session, 0], [
      Buffer.of(+connected),
      float(expiryMillis),
      float(expiresAt),
      sized(clientId)
    ])
  }
  for (const { qos, session, topicFilter } of subscriptions) {
    yield row("subscription", [session, topicFilter], [session, 0], [Buffer.of(qos), word(0), sized(topicFilter)])
  }
  const byMessage = Map.groupBy(deliveries, ({ message }) => message)
  for (const stored of messages) {
    const { message, packet } = stored
    const own = byMessage.get(message) ?? []
    const isInline = own.length === 1 && packet.length <= 1_024
    if (!isInline) yield row("message", [message], [message, 0], messageBody(stored))
    for (const { qos, sequence, session, topicFilter } of own) {
      const head = [Buffer.of(qos - 1), float(message), sized(topicFilter), Buffer.of(0, 0)]
      const body = isInline ? [...head, ...messageBody(stored)] : head
      yield row("delivery", [session, sequence, isInline ? null : message, 0], [session, sequence], body)
    }
  }
  for (const { message, topic } of retained) {
    if (message !== null) yield row("retained", [topic], [0, 0], [sized(topic), ...messageBody(message)])
  }
}

const raiseHighest = ({ messages, sessions }: MoreRows, table: string): string =>
  sessions.length === 0
    ? ""
    : `UPDATE ${table} SET session = ${sessions.at(-1)?.session}, message = ${messages.at(-1)?.message};`

/** Writes the store into the directory `data`. Without more rows, most of it is still in the write-ahead log. */
export const writeSqlite2 = (data: string, moreRows?: MoreRows): void => {
  writeSqlite("0.2.0", data)
  if (moreRows === undefined) return
  const database = new DatabaseSync(path.join(data, "store.sqlite"))
  database.exec("PRAGMA synchronous = OFF; BEGIN")
  for (const { body, columns, keys, table } of rowsOf(moreRows)) {
    const sealed = Buffer.concat([body, word(crc32(Buffer.concat([...keys.map(float), body])))])
    database.prepare(`INSERT INTO ${table} VALUES (${"?, ".repeat(columns.length)}?)`).run(...columns, sealed)
  }
  database.exec(`${raiseHighest(moreRows, "highest")} COMMIT`)
  database.close()
}

/** Writes the store into a new schema. Texts in `moreRows` must have no tab, line break or backslash. */
export const writePostgres2 = (server: PostgresDatabase, schema: string, moreRows = noRows): void => {
  const bytea = (bytes: Buffer) => `\\\\x${bytes.toString("hex")}`
  // A text in a key has its hash in the column before it.
  const shown = (column: Row["columns"][number]) =>
    typeof column === "string" ? `${bytea(createHash("sha256").update(column).digest())}\t${column}` : column ?? "\\N"
  const copies = [...Map.groupBy(rowsOf(moreRows), ({ table }) => table)].flatMap(([table, rows]) => [
    `COPY emqttd.${table} FROM stdin;`,
    ...rows.map(({ body, columns }) => [...columns.map(shown), bytea(body)].join("\t")),
    "\\."
  ])
  writePostgres("0.2.0", server, schema, [...copies, raiseHighest(moreRows, "emqttd.highest")].join("\n"))
}
