// Gives the outboxes of a recovery broker to its host, if their members stay away. Otherwise the adoption would last as
// long as that absence. The messages get new positions, so the absent member cannot recognize those that it has had.
// Invariant: the recovery broker deletes a message only when its host has committed it.
import { Effect } from "effect"
import { Forward } from "../../../broker/router/RemoteRoutes.ts"
import { isGapKey, nowhere, toRoutes } from "../../../cluster/forward/Entry.ts"
import { messagesOf } from "../../../cluster/forward/forwardFrames.ts"
import { inClusterTurn } from "../../../cluster/sessions/inClusterTurn.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Broker } from "../../Broker.ts"

const entriesAtATime = 512

/** Returns the number of messages that have moved. It stops before the outbox of the host could become full. */
export const passOutbox = Effect.fnUntraced(function* (
  member: string,
  from: ClusteredNode,
  to: ClusteredNode,
  { journal, topics }: Broker["services"]
) {
  const { forwarder } = to.routes
  const [source, target] = [from.routes.forwarder.stream(member), forwarder.stream(member)]
  const before = source.size
  const copySome = () => {
    let last = undefined
    for (const entry of source.entriesAfter(nowhere, entriesAtATime)) {
      if (target.isHalfFull || from.links.peers.has(member)) break
      last = entry
      if (!entry.isOwed) continue
      // A gap is about the positions of the recovery broker. So such a copy goes to all matching sessions.
      const receivers = entry.target.groups.some(isGapKey) ? toRoutes : entry.target
      for (const message of messagesOf(entry, topics)) {
        const [sequence, forward, { level }] = [forwarder.nextSequence(), new Forward(), entry]
        const terms = { level, sequence, forward, recipients: undefined, storeFirst: true }
        forwarder.keep(target, { message, target: receivers, ...terms })
      }
    }
    return last
  }
  while (true) {
    const last = yield* inClusterTurn(to.takeover, copySome)
    if (last === undefined) return before - source.size
    yield* awaitBatch(journal, journal.barrier())
    yield* inClusterTurn(from.takeover, () => source.onAck(last))
  }
})
