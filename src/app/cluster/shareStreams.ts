// Lets readers on this node read the streams of the other members, and the other members read those of this node.
import { Effect } from "effect"
import { StreamRequests } from "../../cluster/streams/StreamRequests.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import type { LogSource } from "../../stream/reading/LogSource.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

/** A former release ignores the questions. Without this, each reader would wait for their time limit. */
const formerRelease: LogSource = { ask: () => Effect.fail({ reason: "its version has no streams" }) }

export const shareStreams = (
  { cluster, introductions, links, membership }: ClusteredNode,
  { scheduler, streams }: Pick<SessionServices, "scheduler" | "streams">
): void => {
  const requests = new StreamRequests({ bus: links, post: (task) => cluster.post(task), now: () => scheduler.now })
  cluster.add(requests)
  requests.serve(streams.local)
  streams.sources.remote = {
    names: () =>
      [...membership.table.members.keys()]
        .filter((name) => name !== membership.self && membership.status(name) !== undefined),
    of: (node) => {
      const settings = introductions.details.get(node)?.settings
      return settings !== undefined && settings.size > 0 && !settings.has("streams")
        ? formerRelease
        : requests.sourceOf(node)
    }
  }
}
