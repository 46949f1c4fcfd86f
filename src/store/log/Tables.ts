// The tables of a database, as the LogStore needs them. SQLite and PostgreSQL implement only this; all decisions are
// made above it, once for both. docs/internals/store.md describes the layout.
import type { StoredHighest } from "../Engine.ts"
import type { Loss } from "../Loss.ts"
import type { LogRecord } from "./LogRecord.ts"

/**
 * Work for `yield*` in a generator. PostgreSQL's steps are effects, and `Effect.gen` runs the generator. SQLite's steps
 * never wait, so its thread runs the same generator without loading Effect.
 */
export type Step<Wait, A = void> = Iterable<Wait, A>

/** A step whose result is there. */
// oxlint-disable-next-line require-yield
export function* ready<A>(value: A): Step<never, A> {
  return value
}

export const runNow = <A>(step: Step<never, A>): A => step[Symbol.iterator]().next().value

/** The sequences from `from` to `to` of one session, with these two. */
export interface QueueRange {
  readonly session: number
  readonly from: number
  readonly to: number
}

export const lastSequence = Number.MAX_SAFE_INTEGER

export interface QueueSums {
  readonly session: number
  readonly last: number
  readonly deliveries: number
  /** The number of deliveries that contain their message. */
  readonly inline: number
  /** The sum of `deliveryBytes` (records/rows.ts). */
  readonly pendingBytes: number
}

/** A chunk has consecutive deliveries of one session. The chunks of a session do not overlap. */
export interface ChunkHead extends QueueSums {
  readonly first: number
  /** The size of the body in bytes. */
  readonly size: number
}

export interface Chunk extends ChunkHead {
  readonly body: Uint8Array
}

/** `users` is the number of deliveries in chunks that refer to the message. */
export interface MessageUsers {
  readonly message: number
  readonly users: number
}

/** The changes of one transaction. Chunks are removed before others are added. */
export interface Writes {
  /** These rows are removed first. Chunks, shared messages and commits among them are left to the checkpoint. */
  readonly damaged?: ReadonlyArray<Damaged>
  /** Each list has records of one operation, for the tables other than the queue. Each row occurs once. */
  readonly rows: ReadonlyArray<readonly [operation: number, records: ReadonlyArray<LogRecord>]>
  readonly removedChunks: ReadonlyArray<ChunkHead>
  readonly addedChunks: ReadonlyArray<Chunk>
  /** They replace messages of the same number. */
  readonly addedMessages: ReadonlyArray<MessageUsers & { readonly record: LogRecord }>
  readonly changedMessages: ReadonlyArray<MessageUsers>
  readonly removedMessages: ReadonlyArray<number>
  /** The tables now have all changes of the log up to this row. These rows are deleted. */
  readonly checkpointed?: { readonly through: number; readonly highest: StoredHighest } | undefined
}

export const noWrites: Writes = {
  rows: [],
  removedChunks: [],
  addedChunks: [],
  addedMessages: [],
  changedMessages: [],
  removedMessages: []
}

/** A row of a table with its key. `body` is encoded as in records/rows.ts, and its checksum was right. */
export interface KeyedRow<Key> {
  readonly key: Key
  readonly body: Uint8Array
}

export interface SessionRows {
  readonly subscriptions: ReadonlyArray<KeyedRow<string> & { readonly session: number }>
  readonly awaitingPubrel: ReadonlyArray<KeyedRow<number> & { readonly session: number }>
}

/** The queues of all sessions. The migration shows the tables of other formats in the same way. */
export interface QueueTables<Wait> {
  /** One result for each session from `first` to `last` that has deliveries. */
  readSums(first: number, last: number): Step<Wait, ReadonlyArray<QueueSums>>
  /** For each range, up to `limit` chunks in their order. They begin with the last chunk that starts at or before it. */
  readHeads(ranges: ReadonlyArray<QueueRange>, limit: number): Step<Wait, ReadonlyArray<ReadonlyArray<ChunkHead>>>
  /** The bodies of these chunks, in the same order. */
  readChunks(heads: ReadonlyArray<ChunkHead>): Step<Wait, ReadonlyArray<Uint8Array>>
  /** These two omit messages that do not exist. */
  readMessages(numbers: ReadonlyArray<number>): Step<Wait, ReadonlyMap<number, Uint8Array>>
  readUsers(numbers: ReadonlyArray<number>): Step<Wait, ReadonlyMap<number, number>>
  /** The messages above `after`, ascending, with their bytes. Missing in the tables that the migration shows. */
  listUsers?(after: number, limit: number): Step<Wait, ReadonlyArray<MessageUsers & { readonly size: number }>>
  countMessages(): Step<Wait, number>
}

/** Lists are in the order of their keys, and begin above `after`. Only an empty list means the end. */
export interface Tables<Wait> {
  readonly queues: QueueTables<Wait>
  readLog(after: number, limit: number): Step<Wait, ReadonlyArray<KeyedRow<number>>>
  /** Finishes when the row is as durable as configured. It replaces a row of the same number. */
  append(number: number, batch: Uint8Array): Step<Wait>
  /** Like `append`, and the same transaction writes these records with `PutRecord` into their table. */
  appendWith?(number: number, batch: Uint8Array, records: ReadonlyArray<LogRecord>): Step<Wait>
  /** Need not be durable before the next `append` is, because the log still has these changes. */
  write(writes: Writes): Step<Wait>
  readHighest(): Step<Wait, StoredHighest>
  readSessions(after: number, limit: number): Step<Wait, ReadonlyArray<KeyedRow<number>>>
  /** The rows of the sessions from `first` to `last`. */
  readSessionRows(first: number, last: number): Step<Wait, SessionRows>
  readRetained(after: string, limit: number): Step<Wait, ReadonlyArray<KeyedRow<string>>>
  readRecords(kind: string, after: string, limit: number): Step<Wait, ReadonlyArray<KeyedRow<string>>>
  readRecordKinds(): Step<Wait, ReadonlyArray<string>>
  /** The size on disk in bytes. */
  readSize(): Step<Wait, number>
}

export type CheckpointTables<Wait> = Pick<Tables<Wait>, "queues" | "write">

export type Lost = Pick<Loss, "key" | "table">

/** Bytes with a wrong checksum. The store goes on without them. `table` and `key` name them for the operator. */
export interface Damaged {
  readonly table: string
  readonly key: ReadonlyArray<number | string>
  readonly bytes: Uint8Array
  /** The lost rows, if `table` and `key` do not name them for certain. */
  readonly lost?: ReadonlyArray<Lost>
}

export type OnDamage = (damaged: Damaged) => void

type Row = { readonly [column: string]: unknown }

/** The tables whose damaged rows `write` removes. */
export const keyColumns: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["session", ["session"]],
  ["subscription", ["session", "topic_filter"]],
  ["awaiting_pubrel", ["session", "packet_identifier"]],
  ["retained", ["topic"]],
  ["record", ["kind", "key"]]
])

/** Both databases give these columns the same names. */
export const sumsIn = (row: Row): QueueSums => ({
  session: Number(row["session"]),
  last: Number(row["last"]),
  deliveries: Number(row["deliveries"]),
  inline: Number(row["inline"]),
  pendingBytes: Number(row["owed_bytes"])
})

export const usersIn = (row: Row) => ({
  message: Number(row["message"]),
  users: Number(row["users"]),
  size: Number(row["size"])
})

export const headIn = (row: Row): ChunkHead => ({
  ...sumsIn(row),
  first: Number(row["first"]),
  size: Number(row["size"])
})
