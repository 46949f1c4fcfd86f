// Marks a store whose database has gone back in time (../Rewind.ts). A running broker does so before it stops, and a
// starting one if the store lacks the commit in its ProgressFile. Used by PostgresEngine.ts.
//
// A _run_ is the time in which one broker has the store. The store lists its last runs, each with the position at which
// it began. So a broker finds where its former run has ended, even if a recovery broker has had the store since.
//
// A broker that fails together with the primary checks nothing. So a run notes the timeline of the server while its
// standby is asynchronous. If the next run finds that note on another timeline, it marks the store as unchecked.
import * as PgTypes from "@effect/sql-pg/PgTypes"
import { Deferred, Effect, Option, Schema, type Scope } from "effect"
import { randomBytes } from "node:crypto"
import type { LogSink } from "../../metrics/EventLog.ts"
import type { RecordRow, StoreFailure } from "../Engine.ts"
import { intactRecords } from "../log/checksums.ts"
import { endOf } from "../log/LogRecord.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { RecordWriter } from "../records/RecordWriter.ts"
import { readRecord, writeRecord } from "../records/rows.ts"
import { type Rewind, writeRewind } from "../Rewind.ts"
import { leaseKind } from "./Lease.ts"
import type { PgAccess } from "./PgAccess.ts"
import { type Position, type Progress, storedCount } from "./Progress.ts"
import { type LastCommit, ProgressFile } from "./ProgressFile.ts"
import { bytesIn, type PgStep, type Query } from "./sql.ts"
import type { StandbyWatch } from "./StandbyWatch.ts"

/** `at` is the time of the last commit that the run has found. */
const Run = Schema.Struct({ id: Schema.String, count: Schema.Finite, row: Schema.Finite, at: Schema.Finite })
type Run = typeof Run.Type
/** `riskedTimeline` is "" unless a failover could lose commits of the last run. */
const Runs = Schema.Struct({ store: Schema.String, runs: Schema.Array(Run), riskedTimeline: Schema.String })
type Runs = typeof Runs.Type

const decodeRuns = Schema.decodeUnknownOption(Schema.fromJsonString(Runs))
const runsKey = "runs"
const maxRuns = 32

const newId = (): string => randomBytes(8).toString("hex")

/** The values of a row in the table `record`. `kind` and `key` have only letters, digits, spaces and underscores. */
export const recordValues = (row: RecordRow): string => {
  const writer = new RecordWriter(128)
  writeRecord(writer, row)
  return `('${row.kind}', sha256('${row.key}'), '${row.key}', decode('${
    Buffer.from(writer.written()).toString("hex")
  }', 'hex'))`
}

const putRecord = (query: Query, schema: string, row: RecordRow): PgStep<unknown> =>
  query(
    `INSERT INTO "${schema}".record VALUES ${recordValues(row)} ` +
      "ON CONFLICT (kind, key_hash) DO UPDATE SET body = excluded.body"
  )

const readRuns = (query: Query, schema: string): PgStep<Runs | undefined> =>
  Effect.map(
    query(
      `SELECT body FROM "${schema}".record WHERE kind = '${leaseKind}' AND key_hash = sha256($1)`,
      PgTypes.bytea(Buffer.from(runsKey))
    ),
    ([row]) =>
      row && Option.getOrUndefined(Option.flatMap(Option.liftThrowable(textIn)(bytesIn(row["body"])), decodeRuns))
  )

const textIn = (body: Uint8Array): string => Buffer.from(readRecord(new RecordReader(body)).value).toString()

/** The last row of the log, and the time of the last commit. The first record of a row has its time. */
const readEnd = (query: Query, schema: string): PgStep<Pick<Run, "at" | "row">> =>
  Effect.map(
    query(
      `SELECT committed_at::float8, batch::float8, substr(body, 1, 64) AS head FROM "${schema}".highest ` +
        `LEFT JOIN (SELECT * FROM "${schema}".log ORDER BY batch DESC LIMIT 1) AS last ON true`
    ),
    ([row]) => ({
      row: Number(row?.["batch"] ?? 0),
      at: firstRecord(bytesIn(row?.["head"]))?.read().float64() ?? Number(row?.["committed_at"] ?? 0)
    })
  )

const firstRecord = (head: Uint8Array) => intactRecords(head.subarray(0, endOf(new RecordReader(head), 0)))?.[0]

const isBefore = (one: Position, other: Position): boolean =>
  one.count < other.count || (one.count === other.count && one.row < other.row)

/** The commits up to `last` that the store lacks. `runs` ends with the run that begins now. */
export const lostSince = (last: LastCommit, { runs, store }: Pick<Runs, "runs" | "store">): Rewind | undefined => {
  // The former store was adopted and removed, or store.url leads to another one now.
  if (last.store !== store) return undefined
  const index = runs.findIndex(({ id }) => id === last.run)
  if (index >= 0) {
    const end = runs[index + 1]
    return end !== undefined && isBefore(end, last) ? { from: end.at, until: last.at } : undefined
  }
  const [oldest] = runs
  if (runs.length >= maxRuns && oldest !== undefined && last.count <= oldest.count) return undefined
  // The whole run is lost. Later runs may have followed the loss.
  return { from: runs.findLast(({ at }) => at < last.at)?.at ?? 0, until: last.at }
}

export interface RewindParts {
  readonly schema: string
  readonly access: PgAccess
  readonly progress: Progress
  readonly standbys: StandbyWatch
  /** Undefined if this broker is not the one that opens the store at each start. */
  readonly dataDirectory: string | undefined
  /** Stops all members of the cluster, and puts this record into their stores. */
  readonly markMembers: ((mark: RecordRow) => Effect.Effect<unknown, StoreFailure>) | undefined
  readonly log: LogSink
}

/** Makes the first transaction of a run. Returns the engine's `whenLost`, which fails only after the marks are made. */
export const beginRun = Effect.fnUntraced(function* (
  parts: RewindParts
): Effect.fn.Return<Effect.Effect<never, StoreFailure>, StoreFailure, Scope.Scope> {
  const { access, dataDirectory, log, progress } = parts
  const file = dataDirectory === undefined ? undefined : new ProgressFile(dataDirectory, log)
  const former = file === undefined ? undefined : yield* file.read
  yield* parts.standbys.look
  const { run, runs } = yield* access.transaction(enterRun(parts, former))
  let last: Pick<LastCommit, "at" | "unmarked"> = { at: Date.now() }
  progress.onCommit = () => {
    last = { ...last, at: Date.now() }
    file?.changed()
  }
  if (file !== undefined) yield* file.keep(() => ({ store: runs.store, run, ...progress.position, ...last }))
  yield* followRisk(parts, runs)

  const loss = Deferred.makeUnsafe<never, StoreFailure>()
  const markAndStop = Effect.gen(function* () {
    const failure = yield* Effect.flip(access.whenLost)
    if (progress.hasNoticed) {
      const note = (unmarked: Rewind | undefined) => {
        last = { at: last.at, ...unmarked && { unmarked } }
        file?.changed()
      }
      yield* markRewind(parts, note)
    }
    yield* Deferred.fail(loss, failure)
  })
  yield* Effect.forkScoped(markAndStop)
  return Deferred.await(loss)
})

const riskOf = ({ standby, timeline }: StandbyWatch): string => standby === "asynchronous" ? timeline : ""

const putRuns = (query: Query, schema: string, runs: Runs) =>
  putRecord(query, schema, { kind: leaseKind, key: runsKey, value: Buffer.from(JSON.stringify(runs)) })

const enterRun = Effect.fnUntraced(
  function* ({ access, schema, standbys }: RewindParts, former: LastCommit | undefined) {
    const { query } = access
    yield* access.requireLease
    const found = (yield* readRuns(query, schema)) ?? { store: newId(), runs: [], riskedTimeline: "" }
    const run = { id: newId(), count: yield* storedCount(query, schema), ...yield* readEnd(query, schema) }
    const runs = { store: found.store, runs: [...found.runs, run].slice(-maxRuns), riskedTimeline: riskOf(standbys) }
    const isUnchecked = found.riskedTimeline !== "" && found.riskedTimeline !== standbys.timeline
    const unchecked = isUnchecked ? { from: run.at, until: Date.now(), isUnchecked } : undefined
    for (const rewind of [former?.unmarked, former && lostSince(former, runs), unchecked]) {
      if (rewind !== undefined) yield* putRecord(query, schema, writeRewind(rewind))
    }
    yield* putRuns(query, schema, runs)
    yield* access.commit
    return { run: run.id, runs }
  }
)

/** The transaction that changes the note checks all earlier commits. If it fails, the note stays, and commits report why. */
const followRisk = Effect.fnUntraced(function* ({ access, schema, standbys }: RewindParts, runs: Runs) {
  let noted = runs.riskedTimeline
  const note = (riskedTimeline: string) =>
    riskedTimeline === noted ? Effect.void : access.transaction(
      Effect.all([access.requireLease, putRuns(access.query, schema, { ...runs, riskedTimeline }), access.commit])
    ).pipe(Effect.map(() => noted = riskedTimeline), Effect.ignore)
  yield* Effect.addFinalizer(() => Effect.timeoutOption(note(""), "2 seconds"))
  yield* Effect.forkScoped(standbys.keep(Effect.suspend(() => note(riskOf(standbys)))))
})

/** The span ends now, because other members may have committed later than this one. */
const markRewind = Effect.fnUntraced(function* (
  { access, log, markMembers, schema }: RewindParts,
  note: (unmarked: Rewind | undefined) => void
) {
  const until = Date.now()
  const { unchecked } = access
  note({ from: 0, until })
  // The database may have gone back to a time before the store was made.
  const from = yield* Effect.match(readEnd(unchecked, schema), { onSuccess: ({ at }) => at, onFailure: () => 0 })
  note({ from, until })
  const mark = writeRewind({ from, until })
  const attempt = (marking: PgStep<unknown>) =>
    Effect.catch(
      Effect.retry(marking, { times: 2 }),
      ({ message }) => Effect.sync(() => log("warning", "store: the loss cannot be marked", { reason: message }))
    )
  if (markMembers !== undefined) yield* attempt(markMembers(mark))
  yield* attempt(Effect.map(putRecord(unchecked, schema, mark), () => note(undefined)))
})
