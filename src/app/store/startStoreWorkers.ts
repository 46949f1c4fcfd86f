// Starts the fibers between the journal and the engine: one writes, one reads, one records the time, one cleans up.
// Without an engine there are none.
import { Effect } from "effect"
import { slowdownOf, tickMillisAt } from "../../config/crowding.ts"
import { untilNextRound } from "../../otp/beats.ts"
import type { Supervisor } from "../../otp/Supervisor.ts"
import { markingAlive } from "../../store/aliveFile.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { tickMillis } from "../../store/Outage.ts"
import { reading } from "../../store/StoreReads.ts"
import { describePart, type Part, writing } from "../../store/StoreWriter.ts"
import type { Foundation } from "../makeFoundation.ts"
import type { DurableStore } from "./openStore.ts"

const compactionMillis = 10_000
/** The pause between two steps of compaction, because other work needs the store too. */
const compactionPauseMillis = 50

/** These are the first children of the tree, so they end last. */
export const startStoreWorkers = (
  root: Supervisor,
  { counters, log, scheduler, settings }: Pick<Foundation, "counters" | "log" | "scheduler" | "settings">,
  { budget, clock, engine, journal, losses, reads }: DurableStore
): void => {
  if (engine === undefined) return
  const { retryIntervalMillis } = settings.store
  const onFailure = (failure: StoreFailure) =>
    log.warning("store: cannot be read", { store: engine.description, kind: failure.kind, reason: failure.message })
  const onSkipped = (session: number, sequence: number, failure: StoreFailure) => {
    counters.store_deliveries_unreadable_total++
    losses.report("delivery", [session, sequence])
    log.error("store: a message cannot be read, its session continues without it", {
      store: engine.description,
      session,
      sequence,
      reason: failure.message
    })
  }
  const onPartSkipped = (part: Part, failure: StoreFailure) => {
    counters.store_changes_set_aside_total++
    log.error("store: one change fails every time and is not stored", {
      store: engine.description,
      reason: failure.message,
      ...describePart(part)
    })
  }
  const quietMillis = tickMillisAt(slowdownOf(settings))
  const nextTick = Effect.suspend(() =>
    Effect.sleep(untilNextRound(scheduler.refresh(), journal.needsEachTick ? tickMillis : quietMillis))
  )
  const tick = () => {
    budget.check(journal.committed)
    journal.tick()
  }
  const ticking = Effect.forever(Effect.andThen(nextTick, Effect.sync(tick)))
  const children = {
    "store": writing(journal, { commit: (changes) => clock.commit(engine, changes) }, {
      retryMillis: retryIntervalMillis,
      times: counters.times.storeCommit,
      onSkipped: onPartSkipped,
      onCommitted: () => budget.check(journal.committed + 1)
    }),
    "store reader": reading(reads, engine, { retryMillis: retryIntervalMillis, onFailure, onSkipped }),
    "store clock": Effect.raceFirst(ticking, markingAlive(settings.node.dataDir, journal)),
    "store upkeep": compact(
      engine,
      ({ kind, message }) =>
        log.warning("store: maintenance has failed", { store: engine.description, kind, reason: message })
    )
  }
  for (const [id, start] of Object.entries(children)) {
    root.startChild({ id, kind: "worker", restart: "permanent", start })
  }
}

const compact = (engine: Engine, onFailure: (failure: StoreFailure) => void): Effect.Effect<never> => {
  const step = Effect.matchEffect(engine.tidy, {
    onSuccess: (more) => Effect.succeed(more ? compactionPauseMillis : compactionMillis),
    onFailure: (failure) => Effect.as(Effect.sync(() => onFailure(failure)), compactionMillis)
  })
  return Effect.forever(Effect.flatMap(step, (millis) => Effect.sleep(millis)))
}
