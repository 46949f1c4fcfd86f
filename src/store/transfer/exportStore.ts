// Reads a whole store page by page, for an export, and for a check that only reads every row once.
import { Effect } from "effect"
import { eachPage, eachRecordPage } from "../eachRecord.ts"
import type { ReadableStore, StoredSession, StoreFailure, StoreReader } from "../Engine.ts"
import { isOfReplication } from "../replication/records.ts"
import {
  deliveryLine,
  exportVersion,
  type Line,
  recordLine,
  retainedLine,
  sessionLine,
  subscriptionLine
} from "./lines.ts"

const pageSize = 500

/** The first line of each store in an export. */
export const headerLine = ({ highest }: Pick<ReadableStore, "highest">, workers: ReadonlyArray<number>): Line => {
  const { committedAt, message, session } = highest
  const format = { version: exportVersion, ...workers.length > 1 && { workers } }
  return { emqttd_store: { ...format, session, message, committed_at: committedAt } }
}

/** Calls `write` with the lines of each page. `workers` lists all workers whose stores are in the export. */
export const exportStore = Effect.fnUntraced(function* <E>(
  reader: ReadableStore,
  write: (lines: ReadonlyArray<Line>) => Effect.Effect<void, E>,
  workers: ReadonlyArray<number> = [1]
): Effect.fn.Return<void, E | StoreFailure> {
  const writeSession = Effect.fnUntraced(function* ({ awaitingPubrel, pending, row, subscriptions }: StoredSession) {
    yield* write([
      sessionLine(row),
      ...subscriptions.map(subscriptionLine),
      ...awaitingPubrel.map(({ digest, packetIdentifier }): Line => ({
        awaiting_pubrel: { session: row.session, packet_identifier: packetIdentifier, digest }
      }))
    ])
    if (pending <= 0) return
    const readDeliveries = (after: number) => reader.readDeliveries(row.session, after, pageSize)
    yield* eachPage(0, readDeliveries, ({ sequence }) => sequence, (page) => write(page.map(deliveryLine)))
  })
  const readSessions = (after: number) => reader.readSessions(after, pageSize)
  const readRetained = (after: string) => reader.readRetained(after, pageSize)

  yield* write([headerLine(reader, workers)])
  yield* eachPage(0, readSessions, ({ row }) => row.session, (page) => Effect.forEach(page, writeSession))
  yield* eachPage("", readRetained, ({ topic }) => topic, (page) => write(page.map(retainedLine)))
  for (const kind of yield* reader.recordKinds) {
    if (!isOfReplication(kind)) yield* eachRecordPage(reader, kind, (page) => write(page.map(recordLine)))
  }
})

/** Reads each row once. Returns their number, and one line for each error. */
export const checkStore = Effect.fnUntraced(function* (reader: StoreReader) {
  let rows = -1
  yield* exportStore(reader, (lines) => Effect.sync(() => rows += lines.length))
  return { rows, errors: [...(yield* reader.errors), ...[...reader.damaged].map((row) => `damaged row: ${row}`)] }
})
