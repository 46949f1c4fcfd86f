// Drains a member that stops. It waits for a moment, so that sessions can follow clients that connect to other nodes.
import { Effect } from "effect"
import { untilNone } from "../../base/otp/until.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import type { RestoredNode } from "../../manage/cluster/ClusteredNode.ts"
import { handOverBridges } from "./bridgesOfCluster.ts"

/** The last moves may stall for this time, in ms. */
const lastMovesMillis = 1_000

export const prepareStop = (node: RestoredNode, sessions: Sessions): Effect.Effect<void> => {
  const { cluster, lifecycle, links, reconciler, takeover } = node
  const { log, settings } = sessions.services
  lifecycle.isStopping = true
  const awaited = [...sessions.ofClients()].filter((one) => one.connected && one.expiryMillis > 0).map(idOf)
  cluster.post(() => {
    reconciler.awaited.stop()
    // Wills that wait for a response of other nodes are only in memory.
    reconciler.resync.end()
  })
  const maxMillis = Math.min(settings.cluster.drainTimeoutMillis, settings.node.shutdownTimeoutMillis / 2)
  const bridgesGone = handOverBridges(node, sessions, maxMillis)
  let gone = 0
  const staying = () => [...links.peers.keys()].filter((name) => !reconciler.awaited.closing.has(name))
  const isDraining = () => {
    if (staying().length === 0) return false
    while (gone < awaited.length && sessions.get(awaited[gone] ?? "") === undefined) gone++
    return gone < awaited.length || takeover.moving > 0 || sessions.departingCount > 0
  }
  const clientsGone = Effect.gen(function* () {
    if (maxMillis === 0 || !isDraining()) return
    yield* untilNone(() => Number(isDraining()), maxMillis)
    log.info("cluster: sessions have followed their clients", { moved: gone, of: awaited.length })
  })
  const drained = Effect.all([bridgesGone, clientsGone, reconciler.backup.publishNow], { concurrency: "unbounded" })
  const willsGone = reconciler.backup.handOver(staying)
  // A client that was offline can ask for its session at any moment. An interrupted move would reorder its messages.
  const movesDone = Effect.suspend(() => {
    takeover.keepsSessions = true
    return untilNone(() => takeover.departures.underWay, Math.min(maxMillis, lastMovesMillis))
  })
  return Effect.all([drained, willsGone, movesDone], { discard: true })
}

const idOf = ({ clientId }: { readonly clientId: string }): string => clientId
