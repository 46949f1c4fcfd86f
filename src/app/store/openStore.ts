// Opens the store that `[store]` asks for: the engine, and the journal in front of it. If nothing has to survive a
// restart, there is no engine, the journal records nothing, and nothing waits for it.
import { Effect, type Scope } from "effect"
import type { Engine, OpenEngine, StoreFailure } from "../../store/Engine.ts"
import { aliveAt } from "../../store/aliveFile.ts"
import { Journal } from "../../store/Journal.ts"
import { Losses } from "../../store/Losses.ts"
import { openNodeEngine } from "../../store/openEngine.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { SpaceBudget } from "../../store/SpaceBudget.ts"
import { StoreReads } from "../../store/StoreReads.ts"
import type { Foundation } from "../makeFoundation.ts"
import { restoreClock, type StoredClock } from "./StoredClock.ts"

export interface DurableStore {
  /** Undefined means that nothing survives a restart. */
  readonly engine: Engine | undefined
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
  const engine = isVolatile ? undefined : yield* given ?? openNodeEngine(settings, sink)
  const journal = makeJournal(foundation, engine)
  const budget = new SpaceBudget({ maxBytes, engine, journal, counters, log })
  if (engine !== undefined) budget.check(journal.committed)
  const alive = engine === undefined ? 0 : yield* aliveAt(settings.node.dataDir)
  return {
    engine,
    journal,
    budget,
    reads: new StoreReads(),
    clock: yield* restoreClock(clock, journal, engine, alive),
    losses: yield* Losses.load(engine, journal, log)
  }
})

const makeJournal = ({ counters, log, scheduler, settings }: Foundation, engine: Engine | undefined): Journal => {
  if (engine === undefined) return new Journal({ scheduler, counters, enabled: false })
  const { gatherMillis, maxPendingBytes, refuseAfterMillis } = settings.store
  const { message, session } = engine.highest
  const lease = leaseOf(engine)
  const onDelay = ({ kind, message }: StoreFailure) =>
    log.warning("store: a commit has failed, clients wait for up to store.refuse_after", {
      store: engine.description,
      kind,
      reason: message
    })
  const onAlarm = (failure: StoreFailure | undefined) => {
    if (failure === undefined) return log.warning("store: takes changes again", { store: engine.description })
    log.error("store: takes no changes, the broker retries every store.retry_interval", {
      store: engine.description,
      kind: failure.kind,
      reason: failure.message
    })
  }
  const onUnstorable = (topic: string, defect: unknown) => {
    counters.store_changes_set_aside_total++
    log.error("store: a message cannot be encoded and is not stored", { topic, defect: String(defect) })
  }
  return new Journal({
    scheduler,
    counters,
    enabled: true,
    maxPendingBytes,
    gatherMillis,
    session,
    message,
    refuseAfterMillis,
    leaseMillis: () => lease?.safeMillis ?? Infinity,
    onDelay,
    onAlarm,
    onUnstorable
  })
}
