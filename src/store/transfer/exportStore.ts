// Reads a whole store page by page, for an export, and for a check that only reads every row once.
import { Effect } from "effect"
import { eachRecordPage } from "../eachRecord.ts"
import type { StoreFailure } from "../Engine.ts"
import type { ReadableStore } from "../StoreReader.ts"
import {
  deliveryLine,
  exportVersion,
  type Line,
  recordLine,
  retainedLine,
  sessionLine,
  subscriptionLine,
  versionWithWorkers
} from "./lines.ts"

const pageSize = 500

/** The first line of each store in an export. */
export const headerLine = ({ highest }: Pick<ReadableStore, "highest">, workers: ReadonlyArray<number>): Line => {
  const { committedAt, message, session } = highest
  const format = workers.length > 1 ? { version: versionWithWorkers, workers } : { version: exportVersion }
  return { emqttd_store: { ...format, session, message, committed_at: committedAt } }
}

/** Calls `write` with the lines of each page. `workers` lists all workers whose stores are in the export. */
export const exportStore = <E>(
  reader: ReadableStore,
  write: (lines: ReadonlyArray<Line>) => Effect.Effect<void, E>,
  workers: ReadonlyArray<number> = [1]
): Effect.Effect<void, E | StoreFailure> =>
  Effect.gen(function* () {
    yield* write([headerLine(reader, workers)])
    let after = 0
    while (true) {
      const sessions = yield* reader.readSessions(after, pageSize)
      const last = sessions.at(-1)
      if (last === undefined) break
      after = last.row.session
      for (const { awaitingPubrel, owed, row, subscriptions } of sessions) {
        yield* write([
          sessionLine(row),
          ...subscriptions.map(subscriptionLine),
          ...awaitingPubrel.map(({ packetIdentifier, since }): Line => ({
            awaiting_pubrel: { session: row.session, packet_identifier: packetIdentifier, since }
          }))
        ])
        if (owed > 0) yield* deliveries(reader, row.session, write)
      }
    }
    let topic = ""
    while (true) {
      const retained = yield* reader.readRetained(topic, pageSize)
      const last = retained.at(-1)
      if (last === undefined) break
      topic = last.topic
      yield* write(retained.map((one) => retainedLine(one.topic, one.message)))
    }
    for (const kind of yield* reader.recordKinds) {
      yield* eachRecordPage(reader, kind, (page) => write(page.map(recordLine)))
    }
  })

const deliveries = <E>(
  reader: ReadableStore,
  session: number,
  write: (lines: ReadonlyArray<Line>) => Effect.Effect<void, E>
): Effect.Effect<void, E | StoreFailure> =>
  Effect.gen(function* () {
    let after = 0
    while (true) {
      const page = yield* reader.readDeliveries(session, after, pageSize)
      const last = page.at(-1)
      if (last === undefined) return
      after = last.sequence
      yield* write(page.map((row) => deliveryLine(row, row.stored)))
    }
  })
