// Lets readers on this node read the streams of the other members, and the other members read those of this node.
import { Effect } from "effect"
import { StreamRequests } from "../../cluster/streams/StreamRequests.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import type { LogSource } from "../../stream/reading/LogSource.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

/**
 * After its start, a node waits this long for its links before it counts a member as absent. So a restart of all nodes
 * or workers does not change the order for a publisher that has been on several of them.
 */
const startMillis = 5_000
const lookMillis = 50

/** A former release ignores the questions. Without this, each reader would wait for their time limit. */
const formerRelease: LogSource = { ask: () => Effect.fail({ reason: "its version has no streams" }) }

export const shareStreams = (
  node: ClusteredNode,
  { scheduler, streams }: Pick<SessionServices, "scheduler" | "streams">
): void => {
  const { introductions, links, otherNodes, routes } = node
  const requests = new StreamRequests(node.requests)
  requests.serve(streams.local)

  const patientUntil = scheduler.refresh() + startMillis
  const whenLinked = (member: string) =>
    Effect.whileLoop({
      while: () => !links.peers.has(member) && scheduler.now < patientUntil,
      body: () => Effect.sleep(lookMillis),
      step: () => {}
    })
  const sourceOf = (member: string): LogSource => {
    const settings = introductions.details.get(member)?.settings
    const isFormer = settings !== undefined && settings.size > 0 && !settings.has("streams")
    return isFormer ? formerRelease : requests.sourceOf(member)
  }
  streams.sources.remote = {
    // The store remembers members that this node has not met since its start.
    names: () => node.state === "left" ? [] : [...new Set([...otherNodes.members(), ...routes.others()])],
    of: (member) => ({
      ask: (kind, question) => Effect.flatMap(whenLinked(member), () => sourceOf(member).ask(kind, question))
    })
  }
}
