// Writes the lines of an export into empty stores, in batches. All numbers stay the same, because deliveries in
// flight refer to them.
import { Array, Data, Effect } from "effect"
import { kindOf, sessionIdOfRow } from "../../config/sessionIds.ts"
import { eachSession } from "../eachRecord.ts"
import {
  type Changes,
  type Engine,
  type GrowingChanges,
  growingChanges,
  type MessageRow,
  noChanges,
  type ReadableStore,
  type StoreFailure,
  type StoreReader
} from "../Engine.ts"
import { currentChanges } from "../migration/exports.ts"
import { leaseOf } from "../shared/HeldLease.ts"
import type { OwnerChange } from "../shared/OwnerTable.ts"
import { isEmpty } from "./emptyStore.ts"
import { exportStore } from "./exportStore.ts"
import {
  deliveryOf,
  exportVersion,
  type Line,
  parseLine,
  recordOf,
  retainedOf,
  sessionOf,
  subscriptionOf
} from "./lines.ts"

/** The message is one clear line, with the line number in the export. */
export class ImportRefused extends Data.TaggedError("ImportRefused")<{ readonly message: string }> {}

const linesAtOnce = 1_000
const charactersAtOnce = 4_000_000

type Header = Extract<Line, { emqttd_store: unknown }>["emqttd_store"]
type Numbers = Pick<Header, "version" | "session" | "message">

const refused = (message: string) => new ImportRefused({ message })

/**
 * Returns the number of lines read. `open` opens the store of a worker. Nothing is written unless all stores that the
 * export needs are empty.
 */
export const importStores = Effect.fnUntraced(function* <R>(
  open: (worker: number, workers: ReadonlyArray<number>) => Effect.Effect<Engine, StoreFailure | ImportRefused, R>,
  texts: Iterable<string>,
  now: number
) {
  const lines = new NumberedLines(texts)
  const first = yield* lines.next
  if (first === undefined) return yield* refused("the export is empty")
  if (!("emqttd_store" in first) || first.emqttd_store.version > exportVersion) {
    return yield* refused(`line ${lines.number}: not an export, or one of a newer version`)
  }
  const { workers = [1] } = first.emqttd_store
  const engines = yield* Effect.forEach(workers, (worker) => Effect.tap(open(worker, workers), requireEmpty))
  let header: Header | undefined = first.emqttd_store
  for (const engine of engines) {
    if (header === undefined) return yield* refused(`the export is incomplete: it ends after line ${lines.number}`)
    // The broker's clock continues from the time of the last commit.
    header = yield* fill(engine, header, lines, header.committed_at || now)
  }
  if (header !== undefined) return yield* refused(`line ${lines.number}: another export begins here`)
  return lines.number
})

class NumberedLines {
  number = 0
  private readonly texts: Iterator<string>

  constructor(texts: Iterable<string>) {
    this.texts = texts[Symbol.iterator]()
  }

  /** Skips empty lines. Returns undefined at the end. */
  readonly next: Effect.Effect<Line | undefined, ImportRefused> = Effect.suspend(() => {
    for (let read = this.texts.next(); read.done !== true; read = this.texts.next()) {
      this.number++
      if (read.value === "") continue
      const line = parseLine(read.value)
      return line === undefined
        ? refused(`line ${this.number}: not a line of "emqttd store export"`)
        : Effect.succeed(line)
    }
    return Effect.undefined
  })
}

export const requireEmpty = Effect.fnUntraced(function* (store: Engine | StoreReader) {
  if (!(yield* isEmpty(store))) return yield* refused(`${store.description}: the store is not empty`)
})

/** Imports the lines of one store. Returns the header of the next store, if one follows. */
const fill = Effect.fnUntraced(function* (
  engine: Engine,
  header: Header,
  lines: NumberedLines,
  now: number
): Effect.fn.Return<Header | undefined, StoreFailure | ImportRefused> {
  const writer = new LineWriter(engine, header, now)
  let line = yield* lines.next
  for (; line !== undefined && !("emqttd_store" in line); line = yield* lines.next) yield* writer.write([line])
  yield* writer.end
  return line?.emqttd_store
})

/** Copies a store into an empty one. */
export const copyStore = Effect.fnUntraced(function* (from: ReadableStore, to: Engine) {
  const { committedAt, message, session } = from.highest
  const writer = new LineWriter(to, { version: exportVersion, session, message }, committedAt)
  yield* exportStore(from, (lines) => writer.write(lines))
  yield* writer.end
})

/** Commits the lines of one store in batches. */
class LineWriter {
  private readonly engine: Engine
  private readonly header: Numbers
  private readonly now: number
  private batch = growingChanges()
  private messages = new Map<number, MessageRow>()
  private lines = 0
  private characters = 0
  private highestSession = 0

  constructor(engine: Engine, header: Numbers, now: number) {
    this.engine = engine
    this.header = header
    this.now = now
  }

  write(lines: ReadonlyArray<Line>): Effect.Effect<void, StoreFailure> {
    for (const line of lines) {
      put(this.batch, this.messages, line)
      if ("session" in line) this.highestSession = Math.max(this.highestSession, line.session.session)
      this.characters += contentOf(line).length
    }
    this.lines += lines.length
    return this.lines >= linesAtOnce || this.characters >= charactersAtOnce ? this.flush : Effect.void
  }

  private readonly flush = Effect.suspend(() => {
    const full = { ...this.batch, messages: [...this.messages.values()] }
    this.batch = growingChanges()
    this.messages = new Map()
    this.lines = this.characters = 0
    return this.engine.commit(this.header.version < exportVersion ? currentChanges(full) : full, this.now)
  })

  readonly end = Effect.andThen(this.flush, () => keepHighest(this.engine, this.header, this.highestSession, this.now))
}

/** The part of a line that can be large. */
const contentOf = (line: Line): string => {
  if ("delivery" in line) return line.delivery.message.packet
  if ("retained" in line) return line.retained.message.packet
  return "record" in line ? line.record.value : ""
}

const put = (batch: GrowingChanges, messages: Map<number, MessageRow>, line: Line): void => {
  if ("session" in line) batch.sessions.push(sessionOf(line))
  else if ("subscription" in line) batch.subscriptions.push(subscriptionOf(line))
  else if ("retained" in line) batch.retained.push(retainedOf(line))
  else if ("record" in line) batch.records.push(recordOf(line))
  else if ("awaiting_pubrel" in line) {
    const { digest, packet_identifier, session } = line.awaiting_pubrel
    batch.awaitingPubrel.push({ session, packetIdentifier: packet_identifier, digest })
  } else if ("delivery" in line) {
    const { row, stored } = deliveryOf(line)
    batch.deliveries.push(row)
    messages.set(stored.message, stored)
  }
}

/**
 * Numbers must never be used again, even after their rows are gone. So this writes rows with the highest numbers and
 * deletes them, and the store remembers the numbers.
 */
const keepHighest = (engine: Engine, { message, session }: Numbers, imported: number, now: number) =>
  session === 0 ? Effect.void : Effect.andThen(
    engine.commit({ ...noChanges, ...mark(session, message, imported) }, now),
    engine.commit(
      imported < session
        ? { ...noChanges, sessionsEnded: [session] }
        : { ...noChanges, deliveriesDone: [{ session, sequence: markSequence }] },
      now
    )
  )

const markSequence = Number.MAX_SAFE_INTEGER

const mark = (session: number, message: number, imported: number): Partial<Changes> => ({
  sessions: imported < session
    ? [{ session, clientId: "", expiryMillis: 0, expiresAt: 0, connected: false, will: null }]
    : [],
  messages: [{ message, packet: new Uint8Array(0), shape: 0, publisher: "", receivedAt: 0, expiresAt: 0 }],
  deliveries: [{
    session,
    sequence: markSequence,
    message,
    qos: 1,
    retain: false,
    topicFilter: "",
    subscriptionIdentifiers: [],
    state: 0,
    packetIdentifier: 0
  }]
})

const changesAtOnce = 1_000

/**
 * Enters imported sessions in the table of owners of a shared database. There, a session without a row counts as ended.
 * Returns the number of sessions whose clients have a later session in the cluster. `self` names the member.
 */
export const enterOwners = Effect.fnUntraced(function* (engine: Engine, self: string) {
  const owners = leaseOf(engine)?.tenure.owners
  if (owners === undefined) return 0
  const tokens = new Map<string, number>()
  yield* eachSession(engine, ({ row }) => {
    const clientId = sessionIdOfRow(row)
    if (row.outdated !== true && kindOf(clientId) !== "rule") tokens.set(clientId, row.token ?? 0)
  })
  let outdated = 0
  for (const part of Array.chunksOf(tokens, changesAtOnce)) {
    const changes = part.map(([clientId, token]): OwnerChange => ({ _tag: "Enter", clientId, token, begins: false }))
    const rows = yield* owners.change(changes, 0)
    outdated += part.filter(([, token], at) => {
      const row = rows[at]
      return row?.node !== self || token < row.began
    }).length
  }
  return outdated
})
