// The engine that stores everything in one SQLite database. A separate thread (writer.ts) uses the database; the event
// loop only encodes batches and decodes responses. If the thread dies, its open requests fail, and the next request
// starts a new thread.
import { Effect, Latch, Predicate } from "effect"
import { statfsSync } from "node:fs"
import * as path from "node:path"
import { missingSqlite } from "../../base/platform/sqlite.ts"
import type { LeanThread } from "../../base/platform/threads.ts"
import { sumOf } from "../../base/std/collections.ts"
import { errorMessage, tryOr } from "../../base/std/errors.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import {
  type Changes,
  type Engine,
  type OpenEngine,
  type PackedBatches,
  type StoredHighest,
  type StoreFailure,
  storeFailure
} from "../Engine.ts"
import { defaultLimits, type LogLimits } from "../log/limits.ts"
import { packBatch } from "../log/packBatch.ts"
import { PageReader } from "../log/PageReader.ts"
import { LossFeed } from "../Loss.ts"
import { EngineMigration } from "../migration/EngineMigration.ts"
import type { MigrationProgress } from "../migration/RowMigration.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { rowReaders, rowWriters } from "../records/rows.ts"
import { endingTerm } from "../replication/records.ts"
import type { Space } from "../Space.ts"
import { storeVersion } from "../storeVersion.ts"
import type { Ask, FromWriter, OpenedStore, OpenOptions, StoreResult } from "./protocol.ts"
import { startWriter } from "./startWriter.ts"

export interface SqliteOptions {
  /** The path of the database, such as "./data/store.sqlite". */
  readonly file: string
  readonly durability: "fsync" | "process"
  readonly log: LogSink
  /** `store.max_size`; 0 = no limit. */
  readonly maxBytes?: number
  readonly storesOnDisk?: OpenOptions["storesOnDisk"]
  readonly watchMillis?: OpenOptions["watchMillis"]
  readonly cacheBytes?: OpenOptions["cacheBytes"]
  readonly savesMemory?: OpenOptions["savesMemory"]
  readonly copyMillis?: OpenOptions["copyMillis"]
  readonly limits?: LogLimits
}

type Resume = (result: Effect.Effect<StoreResult, StoreFailure>) => void

const maxStarts = 3

class Writer {
  readonly losses = new LossFeed()
  readonly displaced = Latch.makeUnsafe()
  readonly measured = Latch.makeUnsafe()
  usedBytes: number | undefined
  space: Space | undefined
  private readonly options: OpenOptions
  private readonly log: LogSink
  private thread: LeanThread<FromWriter> | undefined
  private readonly waiting = new Map<number, Resume>()
  private lastId = 0
  /** Requests to a new thread that has not responded yet. Null once it has responded. */
  private unheard: Array<{ readonly id: number; readonly ask: Ask; readonly isGone: boolean }> | null = null
  private starts = 0
  private hasEnded = false

  constructor(options: OpenOptions, log: LogSink) {
    this.options = options
    this.log = log
  }

  ask(ask: Ask, transfer: Array<ArrayBuffer> = []): Effect.Effect<StoreResult, StoreFailure> {
    return Effect.callback((resume) => {
      // A late request, as of a health check, would start a thread that holds the lock for ever.
      if (this.hasEnded) return resume(Effect.fail(storeFailure("other", `store ${this.options.name}: it is closed`)))
      if (this.thread === undefined && ask._tag !== "Open") {
        this.send({ _tag: "Open", options: this.options }, [], () => {})
      }
      this.send(ask, transfer, resume)
    })
  }

  async end(): Promise<void> {
    const { thread } = this
    this.hasEnded = true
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
   * If a thread ended before its first response, this starts it again with the same requests. Deno sometimes cannot
   * read a module while another thread ends. Returns false if there were too many attempts, or if a request cannot be
   * repeated.
   */
  private startedAgain(): boolean {
    const asked = this.unheard
    if (asked === null || this.starts >= maxStarts || asked.some(({ isGone }) => isGone)) return false
    this.starts++
    const thread = this.thread = this.start()
    for (const { ask, id } of asked) thread.postMessage({ id, ask }, [])
    return true
  }

  private start(): LeanThread<FromWriter> {
    const thread = startWriter()
    thread.on("message", (message: FromWriter) => this.hear(message))
    thread.on("error", (error) => this.died(thread, errorMessage(error)))
    thread.on("exit", (code) => this.died(thread, `exit code ${code}`))
    return thread
  }

  private hear(message: FromWriter): void {
    this.unheard = null
    if (message._tag === "Notice") return this.log(...message.line)
    if (message._tag === "Loss") return this.losses.report(message.loss)
    if (message._tag === "Displaced") return void this.displaced.openUnsafe()
    if (message._tag === "Space") {
      this.space = message.space
      this.usedBytes = message.usedBytes
      return void this.measured.openUnsafe()
    }
    const resume = this.waiting.get(message.id)
    this.waiting.delete(message.id)
    if (message._tag === "Done") resume?.(Effect.succeed(message.result))
    else if (message._tag === "Page") resume?.(Effect.succeed(new Uint8Array(message.page, 0, message.length)))
    else resume?.(Effect.fail(storeFailure(message.kind, message.message)))
  }

  private died(thread: LeanThread<FromWriter>, reason: string): void {
    if (this.thread !== thread || this.startedAgain()) return
    this.thread = undefined
    const asked = [...this.waiting.values()]
    this.waiting.clear()
    const failure = storeFailure("other", `store ${this.options.name}: the writer's thread ended (${reason})`)
    for (const resume of asked) resume(Effect.fail(failure))
  }
}

const isOpened = (result: StoreResult): result is OpenedStore => Predicate.hasProperty(result, "highest")

const openMigration = (writer: Writer, { highest, version }: OpenedStore, { file, log }: SqliteOptions) =>
  EngineMigration.open({
    name: file,
    version,
    isNew: highest.committedAt === 0,
    log,
    setVersion: (next) => Effect.asVoid(writer.ask({ _tag: "SetVersion", version: next })),
    step: Effect.map(writer.ask({ _tag: "MigrationStep" }), (result) => {
      invariant(Predicate.hasProperty(result, "isDone"), "the store responds to a step with its progress")
      return result as MigrationProgress
    }),
    size: Effect.sync(() => writer.usedBytes ?? 0)
  })

class SqliteEngine extends PageReader implements Engine {
  readonly description: string
  readonly highest: StoredHighest
  readonly losses: LossFeed
  readonly migration: EngineMigration | undefined
  readonly packed: PackedBatches
  private readonly writer: Writer
  private hasCommitted = false

  constructor(description: string, opened: OpenedStore, writer: Writer, migration: EngineMigration | undefined) {
    super((request) => writer.ask(request), () => migration?.readers ?? rowReaders)
    this.migration = migration
    this.description = description
    this.highest = opened.highest
    this.writer = writer
    this.losses = writer.losses
    this.packed = {
      last: opened.version === storeVersion ? opened.lastBatch : undefined,
      pack: (changes, now, from) => packBatch(changes, now, rowWriters, from),
      commit: (batches) =>
        Effect.suspend(() => {
          const to = new RecordWriter(sumOf(batches, ({ length }) => length))
          for (const batch of batches) to.raw(batch)
          return this.append(to.written())
        })
    }
  }

  get usedBytes() {
    return this.writer.usedBytes
  }

  get space() {
    return this.writer.space
  }

  get whenMeasured(): Effect.Effect<void> {
    const { measured } = this.writer
    return Effect.asVoid(Effect.andThen(measured.await, measured.close))
  }

  commit(changes: Changes, now: number) {
    const commit = Effect.flatMap(
      this.hasCommitted ? Effect.succeed(changes) : endingTerm(this, changes),
      (all) => this.append(packBatch(all, now, this.migration?.writers))
    )
    return this.migration?.guarding(commit) ?? commit
  }

  /** The thread takes the buffer. */
  private append({ buffer, length }: Uint8Array<ArrayBuffer>): Effect.Effect<void, StoreFailure> {
    return Effect.map(this.writer.ask({ _tag: "Commit", batch: buffer, length }, [buffer]), (used) => {
      this.hasCommitted = true
      this.writer.usedBytes = Number(used)
    })
  }

  get tidy() {
    return Effect.map(this.writer.ask({ _tag: "Tidy" }), (result) => result === true)
  }

  /** Fails while the files of the store are not in their place (OpenFiles.ts). */
  get checkFiles(): Effect.Effect<void, StoreFailure> {
    return Effect.asVoid(this.writer.ask({ _tag: "CheckFiles" }))
  }

  /** Waits until the writer has found that without a commit. */
  get whenDisplaced(): Effect.Effect<void> {
    const { displaced } = this.writer
    return Effect.asVoid(Effect.andThen(displaced.await, displaced.close))
  }
}

/** Undefined for the other engines. */
export const filesOf = (engine: Engine | undefined): Pick<SqliteEngine, "checkFiles" | "whenDisplaced"> | undefined =>
  engine instanceof SqliteEngine ? engine : undefined

/** When the scope ends, the database is closed, and SQLite moves its log into the database file. */
export const openSqlite = (options: SqliteOptions): OpenEngine =>
  Effect.gen(function* () {
    const missing = missingSqlite()
    if (missing !== undefined) {
      const advice = `Upgrade it, or set store.engine to "memory" or "postgres"`
      return yield* Effect.fail(storeFailure("other", `store ${options.file}: ${missing}. ${advice}`))
    }
    const { cacheBytes = Infinity, limits = defaultLimits } = options
    const maxBytes = options.maxBytes || Infinity
    const open: OpenOptions = {
      file: path.resolve(options.file),
      name: options.file,
      sync: options.durability === "fsync",
      maxBytes,
      storesOnDisk: options.storesOnDisk,
      watchMillis: options.watchMillis,
      cacheBytes,
      savesMemory: options.savesMemory,
      copyMillis: options.copyMillis,
      // The log counts towards the limit, so it gets only a small part of it.
      limits: { ...limits, tailBytes: Math.min(limits.tailBytes, maxBytes / 16, cacheBytes) }
    }
    const writer = yield* Effect.acquireRelease(
      Effect.sync(() => new Writer(open, options.log)),
      (writer) => Effect.promise(() => writer.end())
    )
    const opened = yield* writer.ask({ _tag: "Open", options: open })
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
    invariant(isOpened(opened), "an open store knows its highest numbers")
    return new SqliteEngine(
      `sqlite ${options.file}`,
      opened,
      writer,
      yield* openMigration(writer, opened, options)
    )
  })

/** From <linux/magic.h>. */
const networkTypes: ReadonlyMap<number, string> = new Map([
  [0x6969, "NFS"],
  [0x517b, "SMB"],
  [0xfe53_4d42, "SMB"],
  [0xff53_4d42, "SMB"],
  [0x5346_414f, "AFS"],
  [0x00c3_6400, "Ceph"],
  [0x0102_1997, "9P"],
  [0x0bd0_0bd0, "Lustre"],
  [0x4750_4653, "GPFS"],
  [0x786f_4256, "a shared folder of VirtualBox"]
])

/** `type` may be negative, because some runtimes return a signed number. */
export const networkFileSystemOf = (type: number): string | undefined => networkTypes.get(type >>> 0)

/**
 * Detects whether a directory is on another machine. SQLite relies on locks and syncs, which network file systems do
 * not always support. Works only on Linux; other systems do not provide this number.
 */
export const networkFileSystem = (folder: string): string | undefined => {
  if (process.platform !== "linux") return undefined
  return tryOr(() => networkFileSystemOf(statfsSync(folder).type), undefined)
}
