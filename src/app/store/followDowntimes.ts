// Brings back what a wrong date at the start has made expire, when the clock is corrected, and lets go of it when the
// downtime has become certain (base/otp/Downtimes.ts). What is not named here looks at the downtimes by itself.
import { Effect, Latch } from "effect"
import { releaseHeldMessages } from "../../broker/session/doubt/releaseHeldMessages.ts"
import { storeTrouble } from "../../store/alerts.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import type { Core } from "../start/startCore.ts"
import type { DurableStore } from "./openStore.ts"

/** Call it when the sessions have begun. */
export const followDowntimes = ({ root, services, sessions }: Core, { losses }: DurableStore, engine: Engine): void => {
  const { delayed, journal, log, retainer, scheduler: { clock: { downtimes } }, settings, streams } = services
  if (downtimes.all.length === 0) return
  const hasChanged = Latch.makeUnsafe(true)
  downtimes.changed.listen(() => {
    retainer.refundExpiries()
    delayed.reschedule(downtimes)
    streams.topics.forget()
    sessions.inTurn(() => sessions.transfers.releaseHeld())
    hasChanged.openUnsafe()
  })
  const retry = ({ message: reason }: StoreFailure) =>
    Effect.suspend(() => {
      log.warning("store: expired messages cannot be read and wait", { reason }, storeTrouble)
      hasChanged.openUnsafe()
      return Effect.sleep(settings.store.retryIntervalMillis)
    })
  const release = Effect.gen(function* () {
    yield* hasChanged.await
    hasChanged.closeUnsafe()
    yield* awaitBatch(journal, journal.barrier())
    yield* releaseHeldMessages(sessions, engine, losses.reportUndecodable)
    downtimes.forgetCertain()
  })
  const start = Effect.forever(Effect.catch(release, retry))
  root.startChild({ id: "held messages", kind: "worker", restart: "permanent", start })
}
