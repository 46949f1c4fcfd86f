// Makes the workers of a node start like one process, which reads its whole store before it accepts clients. A worker
// joins the cluster when all workers have read their stores, and then fetches the changes that only they have.
import { Context, Effect } from "effect"
import { untilNone } from "../../base/otp/until.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ClusteredNode, RestoredNode } from "../../manage/cluster/ClusteredNode.ts"

/** Completes when no other worker reads its store. The parent knows that (cli/workers/WorkerProcess.ts). */
export const AwaitWorkers = Context.Reference<(settings: Settings) => Effect.Effect<void>>("emqttd/AwaitWorkers", {
  defaultValue: () => () => Effect.void
})

/** The response is true if no retained message and no replicated record waits to be sent to the asking worker. */
const replicasSent = requestKind<void, boolean>("replicas sent")

/** A running worker has its link within this time, in ms. */
const linkMillis = 2_000
/** Under constant load, something may always wait to be sent. In ms. */
const fetchMillis = 10_000
const retryMillis = 20

/** Call this before the first link is up. */
export const serveWorkers = ({ records, requests, retained }: RestoredNode): void =>
  requests.serveAtOnce(replicasSent, (_, respond, peer) => {
    retained.flush()
    records.flush()
    respond(retained.hasSentAll(peer) && records.hasSentAll(peer))
  })

/** A worker that is down costs `linkMillis`. Its sessions and messages wait for it without a time limit. */
export const meetWorkers = Effect.fnUntraced(function* (node: ClusteredNode, settings: Settings) {
  const { links, membership, requests, routes: { routes } } = node
  const workers = [...membership.machines.workers]
  const slowdown = slowdownOf(settings)
  // The digests of a worker's replicas precede the response that brings its routes. This node has replied to them by
  // then, so the worker knows what is missing here when it gets the request.
  yield* untilNone(() => workers.filter((name) => !routes.isCurrent(name)).length, linkMillis * slowdown)
  const fetchFrom = Effect.fnUntraced(function* (worker: string) {
    while (true) {
      const result = yield* Effect.promise(() => requests.ask(replicasSent, worker, undefined))
      if ("error" in result || result.response) return
      yield* Effect.sleep(retryMillis)
    }
  })
  const linked = workers.filter((name) => links.peers.has(name))
  yield* Effect.timeoutOption(Effect.forEach(linked, fetchFrom, { concurrency: "unbounded" }), fetchMillis * slowdown)
})
