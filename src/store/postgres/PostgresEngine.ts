// The engine that stores everything in a PostgreSQL database. The LogStore runs on the event loop, in short steps
// between its statements.
// Invariant: only the broker that has the schema's lease (Lease.ts) can commit. Every commit checks the lease.
import { Effect, Semaphore } from "effect"
import type { LogSink } from "../../metrics/EventLog.ts"
import {
  type Changes,
  type Engine,
  isOfTheChange,
  mayPass,
  type OpenEngine,
  type OpenReader,
  type Standby,
  type StoredHighest,
  type StoreFailure,
  storeFailure
} from "../Engine.ts"
import { defaultLimits, type LogLimits } from "../log/limits.ts"
import { LogStore } from "../log/LogStore.ts"
import { LossRecorder, nameOf } from "../log/LossRecorder.ts"
import { packBatch } from "../log/packBatch.ts"
import { PageReader } from "../log/PageReader.ts"
import { type Damaged, lastSequence } from "../log/Tables.ts"
import { LossFeed } from "../Loss.ts"
import { EngineMigration, KeptFormat } from "../migration/EngineMigration.ts"
import { migrateTables } from "../migration/format2/migratePostgres.ts"
import { RowMigration } from "../migration/RowMigration.ts"
import { format3, hasLog, readersFor } from "../migration/versions.ts"
import { rowReaders } from "../records/rows.ts"
import { storeVersion } from "../storeVersion.ts"
import { beatSeconds, Lease, type MemberLease } from "./Lease.ts"
import { PgAccess, queryOn, runSteps } from "./PgAccess.ts"
import { parseAddress, PgConnector } from "./PgConnector.ts"
import { PgTables } from "./PgTables.ts"
import { prepareWriter, versionOf } from "./prepareWriter.ts"
import { Progress } from "./Progress.ts"
import { beginRun, type RewindParts } from "./rewinds.ts"
import { hasTable } from "./schema.ts"
import { defaultsWarnings } from "./serverDefaults.ts"
import { type PgStep, type Query, recordKeyText, texts } from "./sql.ts"
import { StandbyWatch } from "./StandbyWatch.ts"

export interface PostgresOptions {
  /** postgres://user:password@host:port/database?schema=emqttd */
  readonly url: string
  /**
   * A PEM file with the CA of the server's certificate. "" = the system's CAs, and TLS only if the
   * address requires it.
   */
  readonly ca?: string
  readonly durability: "fsync" | "process"
  /** True if the store belongs to a dead member of the cluster. */
  readonly adopts?: boolean
  /** Given if the table of members decides who gets this store. */
  readonly member?: MemberLease & { readonly progress: Progress; readonly markMembers: RewindParts["markMembers"] }
  /** Reserves the store for a member that is in no table of members yet (cluster/memberSchema.ts). */
  readonly mark?: string
  /** With it, the next start notices commits that the database has lost meanwhile. */
  readonly dataDirectory?: string | undefined
  readonly log?: LogSink
  readonly limits?: LogLimits
}

/** A checkpoint step holds the event loop, so a large batch is followed by several short steps. */
const maxStepWork = 2 * 1024 * 1024

interface Parts {
  readonly name: string
  readonly access: PgAccess
  readonly tables: PgTables
  readonly store: LogStore<PgStep<unknown>>
  readonly feed: LossFeed
  readonly migration: EngineMigration | undefined
  readonly whenLost: Effect.Effect<never, StoreFailure>
  readonly standbys: StandbyWatch
  /** Commits and maintenance take turns. */
  readonly turn: Semaphore.Semaphore
  /** False if the database's encoding lacks some characters. */
  readonly takesAllTexts: boolean
}

/** Reads go on if this fails. The next checkpoint stores the losses, or reports its failure. */
const saveLosses = ({ access, name, store }: Parts): Effect.Effect<void> =>
  Effect.ignore(access.transaction(Effect.andThen(access.requireLease, runSteps(name, () => store.write()))))

class PostgresEngine extends PageReader implements Engine {
  readonly description: string
  readonly highest: StoredHighest
  readonly whenLost: Effect.Effect<never, StoreFailure>
  readonly losses: LossFeed
  readonly migration: EngineMigration | undefined
  private readonly parts: Parts
  private readonly turn: Semaphore.Semaphore

  constructor(parts: Parts) {
    const { access, migration, name, store, turn } = parts
    super((request) =>
      Effect.tap(
        access.reading(runSteps(name, () => store.read(request))),
        () => store.losses.isSaved ? Effect.void : turn.withPermits(1)(saveLosses(parts))
      ), () => migration?.readers ?? rowReaders)
    this.migration = migration
    this.turn = turn
    this.losses = parts.feed
    this.description = `postgres ${name}`
    this.highest = store.highest
    this.whenLost = parts.whenLost
    this.parts = parts
  }

  get standby(): Standby {
    return this.parts.standbys.standby
  }

  commit(changes: Changes, now: number): Effect.Effect<void, StoreFailure> {
    const { migration, name, store } = this.parts
    const commit = Effect.gen({ self: this }, function* () {
      yield* this.requireStorableTexts(changes)
      // The log keeps the changes if these steps fail, and `tidy` reports the failure.
      if (store.isCheckpointDue) {
        yield* Effect.catchIf(this.dueSteps(), ({ kind }) => kind !== "unreachable", () => Effect.void)
      }
      while (store.isFull) yield* this.checkpointStep
      yield* runSteps(name, () => store.append(packBatch(changes, now, migration?.writers)))
      store.catchUp()
    }).pipe(this.turn.withPermits(1))
    return migration?.guarding(commit) ?? commit
  }

  /** If the server cannot read a chunk, its head still shows which sequences it may have. */
  override nextDelivery(session: number, after: number): Effect.Effect<number, StoreFailure> {
    const { access, name, tables } = this.parts
    const heads = runSteps(name, () => tables.queues.readHeads([{ session, from: after + 1, to: lastSequence }], 2))
    return Effect.catchIf(
      super.nextDelivery(session, after),
      (failure) => !mayPass(failure),
      () =>
        Effect.map(access.reading(heads), ([found]) => {
          const head = found?.find(({ last }) => last > after)
          return head === undefined ? 0 : Math.max(head.first, after + 1)
        })
    )
  }

  /** PostgreSQL frees the space of deleted rows itself. */
  get tidy(): Effect.Effect<boolean, StoreFailure> {
    const { store } = this.parts
    return Effect.suspend(() => store.wantsCheckpoint ? Effect.as(this.checkpointStep, true) : Effect.succeed(false))
      .pipe(this.turn.withPermits(1))
  }

  /** The step reads within its transaction. So it sees the result of an earlier step whose response was lost. */
  get checkpointStep(): Effect.Effect<boolean, StoreFailure> {
    const { access, name, store } = this.parts
    return access.transaction(
      Effect.andThen(access.requireLease, runSteps(name, () => store.checkpointStep(maxStepWork)))
    )
      .pipe(
        // The batch that waits for this step is not the cause, so it must not be skipped.
        Effect.mapError((failure) => isOfTheChange(failure) ? storeFailure("failing", failure.message) : failure)
      )
  }

  private dueSteps(): Effect.Effect<void, StoreFailure> {
    const { store } = this.parts
    return Effect.gen({ self: this }, function* () {
      for (let left = store.workDue; left > 0 && store.isCheckpointDue; left -= maxStepWork) yield* this.checkpointStep
    })
  }

  /** The log takes any bytes. A text that its table would refuse has to fail now, before it is acknowledged. */
  private requireStorableTexts({ records, retained, subscriptions, unsubscriptions }: Changes) {
    const { access, name, takesAllTexts } = this.parts
    const doubtful = [
      ...[...subscriptions, ...unsubscriptions].map(({ topicFilter }) => topicFilter),
      ...retained.map(({ topic }) => topic),
      ...records.map(({ key, kind }) => kind + recordKeyText(key))
    ].filter((text) => takesAllTexts ? text.includes("\0") : /[^ -~]/.test(text))
    return doubtful.length === 0
      ? Effect.void
      : access.reading(runSteps(name, () => access.query("SELECT cardinality($1::text[])", texts(doubtful))))
  }
}

const encodingOf = (query: Query): PgStep<string> =>
  Effect.map(query("SELECT current_setting('server_encoding') AS encoding"), ([row]) => String(row?.["encoding"]))

export const openPostgres = (options: PostgresOptions): OpenEngine =>
  Effect.gen(function* () {
    const { adopts = false, ca = "", dataDirectory, durability, limits, log = () => {}, mark = "", member, url } =
      options
    const address = yield* parseAddress(url, ca)
    const { name, schema } = address
    const lease = new Lease(schema, name, member ?? (mark === "" ? undefined : { token: 0, mark, isHolder: "true" }))
    // Other members may have to adopt a new store too.
    const newVersion = (yield* KeptFormat) === undefined ? storeVersion : format3
    const writer = new PgConnector(
      address,
      prepareWriter({ schema, name, lease, adopts, newVersion }, durability),
      "writer"
    )
    const reader = new PgConnector(address, () => Effect.void)
    yield* Effect.addFinalizer(() => Effect.andThen(writer.drop(), reader.drop()))
    const found = yield* writer.use((connection) => versionOf(connection, schema, name))
    yield* Effect.addFinalizer(() => leaving(writer, lease))
    yield* Effect.forkScoped(beating(writer, reader, lease))

    const progress = member?.progress ?? new Progress(schema, name)
    const access = new PgAccess({ writer, reader, lease, progress, durability })
    const onFound = ({ key, table }: Damaged) =>
      log("error", `store ${name}: a row is damaged, and the broker continues without it`, {
        table,
        key: key.join(" ")
      })
    const feed = new LossFeed()
    const losses = new LossRecorder(onFound, (loss) => feed.report(loss))
    const { onDamage } = losses
    if (!hasLog(found)) yield* migrateTables(access, address, log, losses)
    const standbys = new StandbyWatch({ query: access.unchecked, durability, hosts: address.database.servers.length })
    // From this first transaction on, the broker notices if the database goes back in time.
    const whenLost = yield* beginRun({
      schema,
      access,
      progress,
      standbys,
      dataDirectory,
      markMembers: member?.markMembers,
      log
    })
    const version = hasLog(found) ? found : format3
    const { commit, current, isInTransaction, query } = access
    const append = (row: number, batch: Uint8Array) => access.append(schema, row, batch)
    const encoding = yield* runSteps(name, () => encodingOf(query))
    const warnings = adopts ? [] : yield* runSteps(name, () => defaultsWarnings(query, durability))
    for (const warning of warnings) log("warning", `store ${name}: ${warning}`, {})
    const tables = new PgTables(
      { query: current, isInTransaction, onDamage, commit, append },
      schema,
      version,
      encoding
    )
    const store = yield* runSteps(name, () => LogStore.open(tables, losses, limits))
    const takesAllTexts = encoding === "UTF8" || encoding === "SQL_ASCII"
    const parts = {
      name,
      access,
      tables,
      store,
      feed,
      takesAllTexts,
      whenLost,
      standbys,
      turn: Semaphore.makeUnsafe(1)
    }
    const engine = new PostgresEngine({
      ...parts,
      migration: yield* openMigration(parts, { schema, version, log }, limits)
    })
    // The sessions are read next, which is quicker without a tail. If a checkpoint fails, maintenance reports it.
    if (!store.isEmpty) yield* Effect.ignore(Effect.repeat(engine.checkpointStep, { until: (isDone) => isDone }))
    return engine
  })

const openMigration = (
  { access, name, store, tables, turn }: Omit<Parts, "migration">,
  { log, schema, version }: { readonly log: LogSink; readonly schema: string; readonly version: number },
  { stepBytes } = defaultLimits
) => {
  const rows = new RowMigration(tables, store)
  const inTransaction = <A>(work: PgStep<A>) =>
    turn.withPermits(1)(access.transaction(Effect.andThen(access.requireLease, work)))
  return EngineMigration.open({
    name,
    version,
    isNew: store.highest.committedAt === 0,
    log,
    setVersion: (next) =>
      inTransaction(Effect.andThen(access.query(`UPDATE "${schema}".highest SET version = ${next}`), access.commit)),
    step: inTransaction(runSteps(name, () => rows.step(stepBytes))),
    size: access.reading(runSteps(name, () => tables.readSize()))
  })
}

/** Uses the connection for reading, because a long commit must not make the broker look dead. */
const beating = (writer: PgConnector, reader: PgConnector, lease: Lease): Effect.Effect<never> =>
  Effect.forever(Effect.andThen(
    Effect.sleep(`${beatSeconds} seconds`),
    Effect.ignore(reader.use((connection) => lease.beat(connection, writer.isPooled)))
  ))

/** Releases the lease, so that the next broker behind the same pooler does not have to wait. */
const leaving = (writer: PgConnector, lease: Lease): Effect.Effect<void> =>
  Effect.suspend(() =>
    writer.isPooled
      ? writer.use((connection) => lease.beat(connection, true, true)).pipe(
        Effect.timeoutOption("2 seconds"),
        Effect.ignore
      )
      : Effect.void
  )

/**
 * Reads everything that was committed when it was opened. It needs no lock. To read one session, it replays the log,
 * which is bounded, and reads only the chunks of that session. With `snapshot`, it reads the state of that moment.
 */
export const openPostgresReader = (url: string, ca = "", snapshot = ""): OpenReader =>
  Effect.gen(function* () {
    const address = yield* parseAddress(url, ca)
    const { name, schema } = address
    const reader = new PgConnector(address, (connection) =>
      Effect.gen(function* () {
        if (!(yield* hasTable(connection, schema, "highest"))) {
          return yield* Effect.fail(storeFailure("other", `store ${name}: there is no store in this schema`))
        }
        yield* connection.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        if (snapshot !== "") yield* connection.query(`SET TRANSACTION SNAPSHOT '${snapshot}'`, [], false)
      }), "export")
    yield* Effect.addFinalizer(() => reader.drop())
    const version = yield* reader.use((connection) => versionOf(connection, schema, name))
    const damaged = new Set<string>()
    const losses = new LossRecorder((row) => damaged.add(nameOf(row)))
    // A statement that fails keeps the connection, because a new one would see a later state of the store.
    const query: Query = (...statement) =>
      Effect.flatten(reader.use((connection) => Effect.exit(queryOn(connection)(...statement))))
    const encoding = yield* runSteps(name, () => encodingOf(query))
    const tables = new PgTables(
      { query, isInTransaction: () => true, onDamage: losses.onDamage },
      schema,
      version,
      encoding
    )
    const store = yield* runSteps(name, () => LogStore.open(tables, losses))
    return Object.assign(
      new PageReader((request) => runSteps(name, () => store.read(request)), () => readersFor(version)),
      {
        description: `postgres ${name}`,
        highest: store.highest,
        damaged,
        newLosses: losses.unsaved,
        errors: Effect.succeed([])
      }
    )
  })
