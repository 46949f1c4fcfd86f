// The engine that stores everything in one SQLite database. A separate thread (writer.ts) uses the database; the event
// loop only encodes batches and decodes answers.
// Invariant: if the thread dies, its open requests fail, and the next request starts a new thread.
import { Effect } from "effect"
import * as path from "node:path"
import { Worker } from "node:worker_threads"
import type { LogSink } from "../../metrics/EventLog.ts"
import { threadUrl } from "../../platform/threadUrl.ts"
import {
  type Changes,
  type Engine,
  type OpenEngine,
  type StoredHighest,
  type StoreFailure,
  storeFailure,
  type StoreStats
} from "../Engine.ts"
import { packBatch } from "../records/packBatch.ts"
import type { Answer, Ask, FromWriter, OpenOptions } from "./protocol.ts"
import { networkFileSystem } from "./networkFileSystem.ts"
import { decodeDeliveries, decodeRecords, decodeRetained, decodeSessions } from "./decodePages.ts"

export interface SqliteOptions {
  /** The path of the database, such as "./data/store.sqlite". */
  readonly file: string
  readonly durability: "fsync" | "process"
  readonly log: LogSink
}

type Resume = (result: Effect.Effect<Answer, StoreFailure>) => void

const mostStarts = 3

class Writer {
  private readonly options: OpenOptions
  private readonly log: LogSink
  private thread: Worker | undefined
  private readonly waiting = new Map<number, Resume>()
  private lastId = 0
  /** Requests to a new thread that has not answered yet. Null once it has answered. */
  private unheard: Array<{ readonly id: number; readonly ask: Ask; readonly isGone: boolean }> | null = null
  private starts = 0

  constructor(options: OpenOptions, log: LogSink) {
    this.options = options
    this.log = log
  }

  ask(ask: Ask, transfer: Array<ArrayBuffer> = []): Effect.Effect<Answer, StoreFailure> {
    return Effect.callback((resume) => {
      if (this.thread === undefined && ask._tag !== "Open") {
        this.send({ _tag: "Open", options: this.options }, [], () => {})
      }
      this.send(ask, transfer, resume)
    })
  }

  /** Ends the thread. */
  async end(): Promise<void> {
    const { thread } = this
    this.thread = undefined
    await thread?.terminate()
  }

  private send(ask: Ask, transfer: Array<ArrayBuffer>, resume: Resume): void {
    const id = ++this.lastId
    this.waiting.set(id, resume)
    if (this.thread === undefined) {
      this.thread = this.start()
      this.unheard = []
      this.starts = 1
    }
    this.unheard?.push({ id, ask, isGone: transfer.length > 0 })
    this.thread.postMessage({ id, ask }, transfer)
  }

  /**
   * If a thread ended before its first answer, this starts it again with the same requests. Deno sometimes cannot read
   * a module while another thread ends. Returns false if there were too many attempts, or if a request cannot be
   * repeated.
   */
  private startedAgain(): boolean {
    const asked = this.unheard
    if (asked === null || this.starts >= mostStarts || asked.some(({ isGone }) => isGone)) return false
    this.starts++
    const thread = this.thread = this.start()
    for (const { ask, id } of asked) thread.postMessage({ id, ask }, [])
    return true
  }

  private start(): Worker {
    const thread = new Worker(threadUrl(import.meta.url, "./writer.ts", "./store/sqlite/writer.ts"))
    thread.on("message", (message: FromWriter) => this.hear(message))
    thread.on("error", (error) => this.died(thread, error instanceof Error ? error.message : String(error)))
    thread.on("exit", (code) => this.died(thread, `exit code ${code}`))
    return thread
  }

  private hear(message: FromWriter): void {
    this.unheard = null
    if (message._tag === "Notice") return this.log("error", message.message, message.fields)
    const resume = this.waiting.get(message.id)
    this.waiting.delete(message.id)
    if (message._tag === "Done") resume?.(Effect.succeed(message.answer))
    else resume?.(Effect.fail(storeFailure(message.kind, message.message)))
  }

  private died(thread: Worker, reason: string): void {
    if (this.thread !== thread || this.startedAgain()) return
    this.thread = undefined
    const asked = [...this.waiting.values()]
    this.waiting.clear()
    const failure = storeFailure("other", `store ${this.options.name}: the writer's thread ended (${reason})`)
    for (const resume of asked) resume(Effect.fail(failure))
  }
}

const bytesOf = (answer: Answer): Uint8Array =>
  answer instanceof ArrayBuffer ? new Uint8Array(answer) : new Uint8Array(0)

class SqliteEngine implements Engine {
  readonly description: string
  readonly highest: StoredHighest
  usedBytes: number | undefined
  private readonly writer: Writer

  constructor(description: string, highest: StoredHighest, writer: Writer) {
    this.description = description
    this.highest = highest
    this.writer = writer
  }

  commit(changes: Changes, now: number) {
    return Effect.suspend(() => {
      const { buffer, length } = packBatch(changes, now)
      return Effect.map(this.writer.ask({ _tag: "Commit", batch: buffer, length }, [buffer]), (used) => {
        this.usedBytes = Number(used)
      })
    })
  }

  readSessions(after: number, limit: number) {
    return Effect.map(
      this.writer.ask({ _tag: "ReadSessions", after, limit }),
      (answer) => decodeSessions(bytesOf(answer))
    )
  }

  readDeliveries(session: number, after: number, limit: number) {
    return Effect.map(
      this.writer.ask({ _tag: "ReadDeliveries", session, after, limit }),
      (answer) => decodeDeliveries(bytesOf(answer), session)
    )
  }

  nextDelivery(session: number, after: number) {
    return Effect.map(this.writer.ask({ _tag: "NextDelivery", session, after }), Number)
  }

  readRetained(after: string, limit: number) {
    return Effect.map(
      this.writer.ask({ _tag: "ReadRetained", after, limit }),
      (answer) => decodeRetained(bytesOf(answer))
    )
  }

  readRecords(kind: string, after: string, limit: number) {
    return Effect.map(
      this.writer.ask({ _tag: "ReadRecords", kind, after, limit }),
      (answer) => decodeRecords(bytesOf(answer))
    )
  }

  get recordKinds() {
    return Effect.map(this.writer.ask({ _tag: "RecordKinds" }), (answer) => Array.isArray(answer) ? answer : [])
  }

  get tidy() {
    return Effect.map(this.writer.ask({ _tag: "Tidy" }), (answer) => answer === true)
  }

  get stats() {
    return Effect.map(this.writer.ask({ _tag: "Stats" }), (answer) => isStats(answer) ? answer : noStats)
  }
}

const noStats: StoreStats = {
  sessions: 0,
  subscriptions: 0,
  messages: 0,
  deliveries: 0,
  retained: 0,
  records: 0,
  bytes: 0
}

const isStats = (answer: Answer): answer is StoreStats =>
  typeof answer === "object" && answer !== null && "deliveries" in answer

const isHighest = (answer: Answer): answer is StoredHighest =>
  typeof answer === "object" && answer !== null && "committedAt" in answer

/** When the scope ends, the database is closed, and SQLite moves its log into the database file. */
export const openSqlite = (options: SqliteOptions): OpenEngine =>
  Effect.gen(function* () {
    const open: OpenOptions = {
      file: path.resolve(options.file),
      name: options.file,
      sync: options.durability === "fsync"
    }
    const writer = yield* Effect.acquireRelease(
      Effect.sync(() => new Writer(open, options.log)),
      (writer) => Effect.promise(() => writer.end())
    )
    const found = yield* writer.ask({ _tag: "Open", options: open })
    const network = networkFileSystem(path.dirname(open.file))
    if (network !== undefined) {
      options.log(
        "warning",
        "store: the data directory is on a network file system, which may lose data; use a local disk or PostgreSQL",
        {
          file: options.file,
          file_system: network
        }
      )
    }
    yield* Effect.addFinalizer(() => Effect.ignore(writer.ask({ _tag: "Close" })))
    const highest = isHighest(found) ? found : { session: 0, message: 0, committedAt: 0 }
    return new SqliteEngine(`sqlite ${options.file}`, highest, writer)
  })
