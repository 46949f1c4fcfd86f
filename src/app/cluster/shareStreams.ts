// Lets readers on this node read the streams of the other members, and the other members read those of this node.
// Returns the hand-over of the streams.
import { Effect } from "effect"
import { until } from "../../base/otp/until.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { holderKind } from "../../broker/stream/log/records.ts"
import { LogCatalog } from "../../cluster/streams/LogCatalog.ts"
import { LogHandOver } from "../../cluster/streams/LogHandOver.ts"
import { StreamRequests } from "../../cluster/streams/StreamRequests.ts"
import { isOnNetwork } from "../../config/nodeAddresses.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { type RecordSource, recordState } from "../../store/StoredState.ts"

/**
 * After its start, a node waits this long for its links before it counts a member as absent. So a restart of all nodes
 * or workers does not change the order for a publisher that has been on several of them.
 */
const startMillis = 5_000
const pollMillis = 50
/** A start continues after the newest stored timestamp. A greater lead than this ends when all nodes have stopped. */
const maxStoredLeadMillis = 600_000

/** Reads the cluster's time once in a millisecond, so a message costs one look at a clock. */
const timeOf = (node: PreparedNode, system: () => number) => {
  let [readAt, time] = [0, 0]
  return () => {
    const now = system()
    if (now === readAt) return time
    readAt = now
    const millis = node.time.now()
    // A lead of 1 ms comes from rounding.
    return time = millis > now + 1 ? Math.floor(millis) : now
  }
}

export const shareStreams = Effect.fnUntraced(function* (
  node: PreparedNode,
  { scheduler, settings, streams }: Pick<SessionServices, "scheduler" | "settings" | "streams">,
  store: RecordSource
) {
  const { cluster, links, membership, otherNodes, routes } = node
  // A node without other machines follows its system clock back.
  if (isOnNetwork(settings)) {
    const latest = streams.parts.now() + maxStoredLeadMillis
    for (const { segments } of streams.withParts().flatMap(({ logs }) => [...logs.values()])) {
      node.time.follow(segments.findLast(({ lastTime }) => lastTime < latest)?.lastTime ?? 0)
    }
    streams.parts.now = timeOf(node, streams.parts.now)
    streams.local.hasClusterTime = true
  }
  const requests = new StreamRequests(node.requests, streams.local)

  const deadline = scheduler.refresh() + startMillis
  const whenLinked = (member: string) => until(() => links.peers.has(member) || scheduler.now >= deadline, pollMillis)
  const sourceOf = (member: string) => requests.sourceOf(member)
  const { workers } = otherNodes
  const handOver = new LogHandOver({ streams, node, engine: store.engine })
  const catalog = new LogCatalog({ streams, node, workers, sourceOf, handOver })
  yield* recordState(store, { [holderKind]: (row) => catalog.restore(row) }).restore
  cluster.add(handOver, catalog)
  membership.listen(catalog)
  streams.sources.remote.set({
    streamsOf: (member) => catalog.streamsOf(member),
    settled: catalog.settled,
    onSecond: () => {
      handOver.onSecond()
      catalog.onSecond()
    },
    // The store remembers members that this node has not met since its start.
    names: () =>
      node.lifecycle.state === "left" ? [] : [...new Set([...otherNodes.members(), ...routes.others(), ...workers])],
    of: (member) => ({
      ask: (kind, question) => Effect.flatMap(whenLinked(member), () => sourceOf(member).ask(kind, question))
    })
  })
  return handOver
})
