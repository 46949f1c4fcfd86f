// Reads the records of heldMessages.ts after a downtime has been refunded or has become certain.
import { Effect } from "effect"
import { eachRecordPage } from "../../../store/eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../../../store/Engine.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { Route } from "../../router/Route.ts"
import { sessionLost } from "../alerts.ts"
import { reportDrops } from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionView } from "../SessionView.ts"
import { decodeHeld, hasExpired, heldKind, isInDoubt } from "./heldMessages.ts"

interface Registry {
  readonly services: SessionServices
  get(clientId: string): SessionView | undefined
}

const release = (registry: Registry, { key, value }: RecordRow): void => {
  const { services, services: { counters, journal, router } } = registry
  const { clientId, maxAgeMillis, message, number, row } = decodeHeld(services, value)
  const forget = () => void journal.deleteRecord(heldKind, key)
  if (isInDoubt(services, message, maxAgeMillis)) return
  // A bridge counts by itself what is too old for it.
  if (hasExpired(services, message)) {
    counters.deliveries_dropped_expired_total++
    return forget()
  }
  const giveUp = () => {
    counters.deliveries_dropped_session_ended_total++
    const reason = "their session or group ended or moved while the date was in doubt"
    reportDrops(services, { clientId, connected: false }, { kind: sessionLost, reason })
    forget()
  }
  if (number === 0) {
    const queue = router.queues.open(clientId)
    queue?.takeOver(message)
    return queue === undefined ? giveUp() : forget()
  }
  const session = registry.get(clientId)
  if (session?.durable?.number !== number || session.isLeaving) return giveUp()
  const run = () => {
    const route = Route.stored(session, row)
    session.outgoing.takeOver(message, route, session.durable?.deliver(message, route, row.retain) ?? null)
    forget()
  }
  session.command({ _tag: "Step", run, onEnded: giveUp })
}

/** Queues the messages again that have their lifetime back, and deletes those whose expiry has become certain. */
export const releaseHeldMessages = (
  registry: Registry,
  engine: Engine,
  onUndecodable: (row: RecordRow) => void
): Effect.Effect<void, StoreFailure> => {
  const { journal, scheduler } = registry.services
  // The sessions take their messages in the turns before this task.
  const afterTurns = Effect.callback<void>((resume) => scheduler.enqueue({ run: () => resume(Effect.void) }))
  const committed = Effect.andThen(afterTurns, Effect.suspend(() => awaitBatch(journal, journal.barrier())))
  const releaseAll = (page: ReadonlyArray<RecordRow>) => {
    for (const row of page) {
      try {
        release(registry, row)
      } catch (error) {
        if (!(error instanceof RangeError)) throw error
        onUndecodable(row)
      }
    }
  }
  const takePage = (page: ReadonlyArray<RecordRow>) => Effect.andThen(Effect.sync(() => releaseAll(page)), committed)
  return eachRecordPage(engine, heldKind, takePage)
}
