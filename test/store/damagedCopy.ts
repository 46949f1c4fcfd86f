// A small store with every table in use, as a stop and as a kill leave it. Tests damage a copy and open it in their thread.
import { Effect } from "effect"
import * as fs from "node:fs"
import type { Changes } from "../../src/store/Engine.ts"
import { defaultLimits } from "../../src/store/log/limits.ts"
import { packBatch } from "../../src/store/log/packBatch.ts"
import { PageReader } from "../../src/store/log/PageReader.ts"
import type { Lost } from "../../src/store/log/Tables.ts"
import { type Loss, lossKind } from "../../src/store/Loss.ts"
import { readersFor } from "../../src/store/migration/versions.ts"
import { StoreFile } from "../../src/store/sqlite/StoreFile.ts"
import { storeContent } from "../support/storeContent.ts"
import { bytes, changes, message, numbers, packetOf, queued, session, subscription } from "./rows.ts"
import type { SqliteFolder } from "./sqliteFolder.ts"

export interface Files {
  readonly database: Buffer
  readonly wal?: Buffer
}

export interface Row extends Lost {
  readonly value: unknown
}

export const pageBytes = 4096
export const frameBytes = 24 + pageBytes
const limits = { ...defaultLimits, chunkBytes: 600, smallChunkBytes: 1 }
const optionsOf = (file: string, sync: boolean) => ({ file, name: file, sync, maxBytes: Infinity, limits })

/** Long keys give the trees two levels with few rows. */
const long = (name: string) => name.padEnd(300, "-")
const record = (kind: string, number: number, size = 20) => ({
  kind,
  key: long(`${number}`),
  value: packetOf(number, size)
})
const retained = (number: number) => ({ topic: long(`topic/${number}`), message: message(0) })

const checkpointed: ReadonlyArray<Changes> = [
  changes({
    sessions: numbers(8).map((number) => session(number, { clientId: `${number}`.repeat(600) })),
    subscriptions: numbers(10).map((number) => subscription(1 + number % 8, long(`filter/${number}`))),
    awaitingPubrel: numbers(4).map((number) => ({ session: number, packetIdentifier: 7, digest: 5 })),
    retained: numbers(16).map(retained),
    records: [
      ...numbers(16).map((number) => record(number % 2 === 0 ? "rule" : "user", number)),
      { kind: "ban", key: "a\0key that overflows its page".repeat(40), value: bytes("") },
      record("stream_block", 1, 9_000)
    ]
  }),
  queued(numbers(30), (number) => number % 3 === 0 ? [1, 4] : [2 + number % 2 * 4], 450)
]

const logged: ReadonlyArray<Changes> = [
  changes({ records: [record("rule", 20), { ...record("user", 3), value: null }] }),
  queued([31, 32], () => [1, 2], 2_500),
  changes({ sessions: [session(9)], retained: [retained(20), { ...retained(5), message: null }] }),
  changes({ records: [record("stream_block", 2, 17_000)] }),
  changes({ deliveriesDone: [{ session: 1, sequence: 3 }], unsubscriptions: [subscription(2, long("filter/1"))] }),
  queued([33], () => [9])
]

export const writeStores = ({ file }: SqliteFolder) => {
  const run = (batches: ReadonlyArray<Changes>) => {
    const store = new StoreFile(optionsOf(file, false), () => {})
    const walSizes = batches.map((batch) => {
      store.commit(packBatch(batch, 1_800_000_000_000))
      return fs.statSync(`${file}-wal`).size
    })
    const killed = { database: fs.readFileSync(file), wal: fs.readFileSync(`${file}-wal`) }
    store.close()
    return { killed, lastCommitAt: walSizes.at(-2) ?? 0, stopped: { database: fs.readFileSync(file) } }
  }
  const { stopped } = run(checkpointed)
  return { ...run(logged), stopped }
}

export const putFiles = (folder: SqliteFolder, { database, wal }: Files): void => {
  for (const name of folder.names()) if (!name.endsWith(".lock")) fs.rmSync(`${folder.directory}/${name}`)
  fs.writeFileSync(folder.file, database)
  if (wal !== undefined) fs.writeFileSync(`${folder.file}-wal`, wal)
}

export const flipped = (original: Buffer, at: number, bit: number): Buffer => {
  const copy = Buffer.from(original)
  copy.writeUInt8(copy.readUInt8(at) ^ 1 << bit, at)
  return copy
}

/** Opens the store and reads each row once. Like a broker, it asks for the kinds that it knows. */
export const readAll = ({ file }: SqliteFolder, sync = false) => {
  const losses: Array<Loss> = []
  const errors: Array<string> = []
  const store = new StoreFile(optionsOf(file, sync), (_, line) => errors.push(line), (loss) => losses.push(loss))
  try {
    const reader = new PageReader((request) => Effect.sync(() => store.read(request)), () => readersFor(store.version))
    Object.defineProperty(reader, "recordKinds", { value: Effect.succeed(["ban", "rule", "stream_block", "user"]) })
    const highest = store.highest()
    const content = Effect.runSync(storeContent(Object.assign(reader, { description: file, highest }), 7))
    const rows: ReadonlyArray<Row> = [
      ...content.sessions.flatMap(({ awaitingPubrel, deliveries, lastSequence, pending, row, subscriptions }) => [
        { table: "session", key: [row.session], value: row },
        ...subscriptions.map((value) => ({ table: "subscription", key: [row.session, value.topicFilter], value })),
        ...awaitingPubrel.map((value) => ({
          table: "awaiting_pubrel",
          key: [row.session, value.packetIdentifier],
          value
        })),
        // A session reads no more than its sums promise.
        ...deliveries.slice(0, pending).filter(({ sequence }) => sequence <= lastSequence)
          .map((value) => ({ table: "delivery", key: [row.session, value.sequence], value }))
      ]),
      ...content.retained.map((value) => ({ table: "retained", key: [value.topic], value })),
      ...content.records.map((value) => ({ table: "record", key: [value.kind, value.key], value })),
      ...highest.committedAt === 0 ? [] : [{ table: "highest", key: [], value: highest.committedAt }]
    ]
    return {
      rows: new Map(rows.map((row) => [`${row.table} ${row.key.join(" ")}`, row])),
      // The checkpoint at the end may find more.
      losses: [...losses],
      storedLosses: Effect.runSync(reader.readRecords(lossKind, "", 1_000)).map(({ key }) => key),
      errors
    }
  } finally {
    store.close()
  }
}
