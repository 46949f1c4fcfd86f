// Size and damage of the kinds of state that are queues. The store keeps each queue as a session with a number.
import { type SessionKind, shownId } from "../../config/sessionIds.ts"
import { inSlices } from "../../otp/inSlices.ts"
import type { Scheduler } from "../../otp/Scheduler.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Loss } from "../../store/Loss.ts"
import type { StoredQueue, StoredState } from "../../store/StoredState.ts"

export function* queuesOfSessions(sessions: Sessions, kind: SessionKind): Iterable<StoredQueue> {
  for (const session of [...kind === "client" ? sessions.ofClients() : sessions.ofBridgesAndRules()]) {
    if (session.kind !== kind) continue
    const { clientId, details: { outgoing }, durable } = session
    const bytes = outgoing === null
      ? durable?.storedBytes ?? 0
      : outgoing.inflight.bytes + outgoing.queue.bytes + outgoing.onDisk.bytes
    yield { clientId, number: durable?.number, bytes }
  }
}

/** The keys of these tables begin with the number of a session that still exists. */
const ofOneQueue = ["subscription", "awaiting_pubrel", "delivery", "queue"]
/** A lost row of these tables does not say whose it was. */
const ofAnyQueue = ["log", "session", "message", "shared_message"]

export const queueState = (
  scheduler: Scheduler,
  queues: () => Iterable<StoredQueue>
): Omit<StoredState, "restore"> => ({
  size: inSlices(scheduler, function* () {
    let sum = 0
    for (const { bytes, number } of queues()) {
      if (number !== undefined) sum += bytes
      yield 1
    }
    return sum
  }),
  expendable: null,
  damage: (losses) =>
    inSlices(scheduler, function* () {
      const bySession = Map.groupBy(losses.filter(({ table }) => ofOneQueue.includes(table)), ({ key }) => key[0])
      const unnamed = [...losses.filter(({ table }) => ofAnyQueue.includes(table)), ...bySession.get(undefined) ?? []]
      const found = new Map<Loss, string | undefined>(unnamed.map((loss) => [loss, undefined]))
      for (const { clientId, number = 0 } of bySession.size === 0 ? [] : queues()) {
        for (const loss of bySession.get(number) ?? []) found.set(loss, shownId(clientId))
        yield 1
      }
      return found
    })
})
