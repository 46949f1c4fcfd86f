// Opens the store that `[store]` asks for: the engine, the journal in front of it, and the fibers between them. If
// nothing has to survive a restart, there is no engine, the journal records nothing, and nothing waits for it.
import { Effect, Latch, type Scope } from "effect"
import { nextRound } from "../../base/otp/beats.ts"
import type { Supervisor } from "../../base/otp/Supervisor.ts"
import { slowdownOf, tickMillisAt } from "../../config/crowding.ts"
import { refuseAfterOf } from "../../config/sections/store.ts"
import { admitsNodes } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { RecoveryDetails } from "../../manage/cluster/ClusteredNode.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { goodNews, lostByFailure, raisedBeside } from "../../metrics/generalAlerts.ts"
import { storeFailing, storeRescued, storeTrouble } from "../../store/alerts.ts"
import { aliveAt, markingAlive } from "../../store/aliveFile.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, OpenEngine, StoreFailure } from "../../store/Engine.ts"
import { Journal } from "../../store/Journal.ts"
import { Losses } from "../../store/Losses.ts"
import { isProgress } from "../../store/migration/progress.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import type { ReplicationLog } from "../../store/replication/ReplicationLog.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { SpaceBudget } from "../../store/SpaceBudget.ts"
import { budgetKind } from "../../store/StoredState.ts"
import { reading, StoreReads } from "../../store/StoreReads.ts"
import { describePart, type Part, writing } from "../../store/StoreWriter.ts"
import type { Foundation } from "../start/makeFoundation.ts"
import { keepingFormat } from "../upgrade/formerRows.ts"
import { OnMigration } from "./OnMigration.ts"
import { maxSilenceMillis, restoreClock, type StoredClock } from "./StoredClock.ts"

export interface DurableStore {
  /** Undefined means that nothing survives a restart. */
  readonly engine: Engine | undefined
  /** Set if the store can have a replica. All commits go through it then. */
  readonly replication?: ReplicationLog | undefined
  readonly journal: Journal
  readonly budget: SpaceBudget
  readonly reads: StoreReads
  readonly clock: StoredClock
  readonly losses: Losses
}

/** Tests pass an engine of their own, which replaces that of `[store]`. */
export const openStore = Effect.fn("openStore")(function* (
  foundation: Foundation,
  given: OpenEngine | undefined
): Effect.fn.Return<DurableStore, StoreFailure, Scope.Scope> {
  const { clock, counters, log, settings, sink } = foundation
  const { durability, engine: kind, maxBytes } = settings.store
  const isVolatile = given === undefined && (durability === "memory" || kind === "memory")
  const onMigration = yield* OnMigration
  // The other notices of an engine come with a failure or a loss, which has its alert.
  const notice: LogSink = (level, message, fields) => {
    sink(level, message, fields)
    if (isProgress(fields)) onMigration()
    const { remedy } = fields
    if (remedy !== undefined) log.alerts.report(storeRescued, thisNode, `${message}: ${remedy}`)
  }
  const engine = isVolatile ? undefined : yield* keepingFormat(settings, given ?? openNodeEngine(settings, notice))
  const reads = new StoreReads()
  const journal = makeJournal(foundation, engine, reads)
  const alive = engine === undefined ? 0 : yield* aliveAt(settings.node.dataDir)
  const storedClock = yield* restoreClock(clock, journal, engine, alive)
  const losses = yield* Losses.load(engine, journal, log)
  const budget = new SpaceBudget({ maxBytes, engine, journal, counters, log })
  yield* eachRecord(engine, budgetKind, (row) => budget.restore(row) || losses.reportUndecodable(row))
  if (engine !== undefined) budget.check(journal.committed)
  const replication = yield* openReplication(settings, engine)
  return { engine, replication, journal, budget, reads, clock: storedClock, losses }
})

const openReplication = Effect.fnUntraced(function* (settings: Settings, engine: Engine | undefined) {
  if (!admitsNodes(settings) || (yield* RecoveryDetails) !== undefined) return undefined
  const { isPacking, ReplicationLog } = yield* Effect.promise(() => import("../../store/replication/ReplicationLog.ts"))
  return isPacking(engine) ? yield* ReplicationLog.open(engine) : undefined
})

const fieldsOf = ({ description: store }: Engine, { kind, message: reason }: StoreFailure) => ({ store, kind, reason })

const makeJournal = (foundation: Foundation, engine: Engine | undefined, reads: StoreReads): Journal => {
  const { counters, log, scheduler, settings } = foundation
  const { commitDelayMillis, gatherMillis, maxPendingBytes } = settings.store
  if (engine === undefined) return new Journal({ scheduler, counters, enabled: false, commitDelayMillis })
  const { message, session } = engine.highest
  const lease = leaseOf(engine)
  const onDelay = (failure: StoreFailure) =>
    log.warning(
      "store: a commit has failed, clients wait for up to store.refuse_after",
      fieldsOf(engine, failure),
      troubleOf(failure)
    )
  const onAlarm = (failure: StoreFailure | undefined) => {
    if (failure === undefined) {
      reads.retryNow()
      return log.warning("store: takes changes again", { store: engine.description }, goodNews)
    }
    log.error(
      "store: takes no changes, the broker retries every store.retry_interval",
      fieldsOf(engine, failure),
      storeFailing
    )
  }
  const onUnstorable = (topic: string, defect: unknown) => {
    counters.store_changes_set_aside_total++
    log.error("store: a message cannot be encoded and is not stored", { topic, defect: String(defect) }, lostByFailure)
  }
  return new Journal({
    scheduler,
    counters,
    enabled: true,
    maxPendingBytes,
    gather: gatherMillis,
    commitDelayMillis,
    quietTickMillis: tickMillisAt(slowdownOf(settings)),
    session,
    message,
    refuseAfterMillis: refuseAfterOf(settings.store),
    leaseMillis: lease && (() => lease.safeMillis),
    onDelay,
    onAlarm,
    onUnstorable
  })
}

/** The time from a commit to the maintenance after it. */
const compactionMillis = 10_000
/** The pause between two steps of compaction, because other work needs the store too. */
const compactionPauseMillis = 50
/**
 * Maintenance waits again if this many sessions have moved meanwhile. A checkpoint would stall their commits and reads,
 * and write rows that last only for seconds. A log that reaches its limit still gets its checkpoint.
 */
const manyMoves = 100
const maxCompactionWaits = 6
/** A database server can fail at any time, and only a commit shows that. So it gets one at this interval. */
const serverCommitMillis = 10_000
const commitCheckMillis = 5 * 60_000

/**
 * Starts the fibers between the journal and the engine: one writes, one reads, one records the time, one cleans up.
 * Without an engine there are none. These are the first children of the tree, so they end last. `hasDeadlines` says
 * whether anything would expire or fall due at the wrong time if the next start did not know when the broker last ran.
 */
export const startStoreWorkers = (
  root: Supervisor,
  foundation: Pick<Foundation, "counters" | "log" | "scheduler" | "settings">,
  store: DurableStore,
  hasDeadlines: () => boolean
): void => {
  const { counters, log, settings } = foundation
  const { budget, clock, engine, journal, losses, reads, replication } = store
  if (engine === undefined) return
  const { retryIntervalMillis } = settings.store
  const onFailure = (failure: StoreFailure) =>
    log.warning("store: cannot be read", fieldsOf(engine, failure), troubleOf(failure))
  const onSkipped = (session: number, sequence: number, failure: StoreFailure) => {
    counters.store_deliveries_unreadable_total++
    losses.report("delivery", [session, sequence])
    log.error("store: a message cannot be read, its session continues without it", {
      store: engine.description,
      session,
      sequence,
      reason: failure.message
    }, lostByFailure)
  }
  const onPartSkipped = (part: Part, failure: StoreFailure) => {
    counters.store_changes_set_aside_total++
    log.error("store: one change fails every time and is not stored", {
      store: engine.description,
      reason: failure.message,
      ...describePart(part)
    }, lostByFailure)
  }
  const hasCommitted = Latch.makeUnsafe(false)
  const timers = makeTimers(foundation, store, engine, hasDeadlines)
  const children = {
    "store": writing(journal, { commit: (changes) => clock.commit(replication ?? engine, changes) }, {
      retryMillis: retryIntervalMillis,
      times: counters.times.storeCommit,
      onSkipped: onPartSkipped,
      onCommitted: () => {
        budget.check(journal.committed + 1)
        hasCommitted.openUnsafe()
      }
    }),
    "store reader": reading(reads, engine, { retryMillis: retryIntervalMillis, onFailure, onSkipped }),
    "store clock": Effect.raceAllFirst(timers),
    "store upkeep": compact(engine, foundation, hasCommitted)
  }
  for (const [id, start] of Object.entries(children)) {
    root.startChild({ id, kind: "worker", restart: "permanent", start })
  }
}

/** The loops that run the journal's deadlines, check the space, and record that the broker is alive. */
const makeTimers = (
  { scheduler, settings }: Pick<Foundation, "scheduler" | "settings">,
  { budget, clock, journal }: DurableStore,
  engine: Engine,
  hasDeadlines: () => boolean
) => {
  const isFailing = Latch.makeUnsafe(false)
  const checkBudget = () => budget.check(journal.committed)
  const tick = () => {
    checkBudget()
    journal.ticks.tick()
    if (journal.failing === null) isFailing.closeUnsafe()
    else isFailing.openUnsafe()
  }
  const whenDue = Effect.callback<void>((resume) => {
    journal.ticks.whenDue(() => resume(Effect.void))
    return Effect.sync(() => journal.ticks.whenDue(null))
  })
  const every = (millis: number, work: () => void) =>
    Effect.forever(Effect.andThen(nextRound(scheduler, millis), Effect.sync(work)))
  return [
    Effect.forever(Effect.andThen(whenDue, Effect.sync(tick))),
    markingAlive(settings.node.dataDir, journal, Effect.andThen(isFailing.await, nextRound(scheduler, 1_000))),
    Effect.forever(Effect.andThen(engine.whenMeasured ?? Effect.never, Effect.sync(checkBudget))),
    settings.store.engine === "postgres"
      ? every(serverCommitMillis / 5, () => clock.forceCommitAfter(serverCommitMillis * 4 / 5))
      : every(
        commitCheckMillis,
        () => hasDeadlines() && clock.forceCommitAfter(maxSilenceMillis - 2 * commitCheckMillis)
      )
  ]
}

/** A short outage of the database needs no operator, and a long one raises store_failing. */
const troubleOf = ({ kind }: StoreFailure) => kind === "unreachable" ? raisedBeside : storeTrouble

/** Runs the engine's maintenance some time after each commit. */
export const compact = (
  engine: Engine,
  { counters, log }: Pick<Foundation, "counters" | "log">,
  hasCommitted: Latch.Latch
): Effect.Effect<never> => {
  const step = Effect.suspend(() => {
    hasCommitted.closeUnsafe()
    return engine.tidy
  })
  const moves = () => counters.sessions_moved_in_total + counters.sessions_moved_out_total
  const rest = Effect.gen(function* () {
    for (let waits = 0; waits < maxCompactionWaits; waits++) {
      const before = moves()
      yield* Effect.sleep(compactionMillis)
      if (moves() - before < manyMoves) return
    }
  })
  return Effect.forever(Effect.matchEffect(step, {
    onSuccess: (more) => more ? Effect.sleep(compactionPauseMillis) : Effect.andThen(hasCommitted.await, rest),
    onFailure: (failure) =>
      Effect.andThen(
        Effect.sync(() => log.warning("store: maintenance has failed", fieldsOf(engine, failure), troubleOf(failure))),
        rest
      )
  }))
}
