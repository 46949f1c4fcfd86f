// Lets a member stop. It waits for a moment, so that sessions can follow clients that connect to other nodes. Then it
// tells its peers which sessions stay.
import { Effect } from "effect"
import type { Takeover } from "../../cluster/sessions/Takeover.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import type { Sessions } from "../../session/Sessions.ts"
import { handOverBridges } from "./bridgesOfCluster.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"

const lookMillis = 20
/** A node that stops waits this long until its peers have the list of its sessions. */
const noticeMillis = 2_000

/** Called once the store has been read. */
export const prepareStopping = (
  clusteredNode: ClusteredNode,
  takeover: Takeover,
  sessions: Sessions,
  { log, settings }: Pick<SessionServices, "log" | "settings">
): void => {
  const { cluster, links } = clusteredNode
  const { drainTimeoutMillis } = settings.cluster
  clusteredNode.prepareStop = () => {
    clusteredNode.isStopping = true
    const awaited = [...sessions.ofClients()].filter((one) => one.connected && one.expiryMillis > 0).map(idOf)
    cluster.post(() => {
      takeover.sayClosing()
      // Slow clients can use up the time for the stop, so a first list goes out now.
      announceStop(clusteredNode, takeover, sessions)
      // Wills that wait for a response of other nodes are only in memory.
      clusteredNode.later.reconciler?.resync.end()
    })
    const mostMillis = Math.min(drainTimeoutMillis, settings.node.shutdownTimeoutMillis / 2)
    const bridgesGone = handOverBridges(clusteredNode, sessions, mostMillis)
    const looks = Math.ceil(mostMillis / lookMillis)
    let gone = 0
    const isDone = () => {
      while (gone < awaited.length && sessions.get(awaited[gone] ?? "") === undefined) gone++
      return gone === awaited.length && takeover.moving === 0 && sessions.departingCount === 0
    }
    const hasTakers = () => [...links.peers.keys()].some((name) => !takeover.closing.has(name))
    const clientsGone = Effect.gen(function* () {
      let look = 0
      for (; look < looks && hasTakers() && !isDone(); look++) yield* Effect.sleep(lookMillis)
      if (look > 0) log.info("cluster: sessions have followed their clients", { moved: gone, of: awaited.length })
    })
    return Effect.andThen(
      Effect.all([bridgesGone, clientsGone], { concurrency: "unbounded" }),
      confirmStop(clusteredNode, takeover, sessions)
    )
  }
}

const idOf = ({ clientId }: { readonly clientId: string }): string => clientId

/** The ids whose clients may find a session to resume on this node, also if a move fails or a claim brings one. */
const resumableIds = (sessions: Sessions): ReadonlyArray<string> => [
  ...sessions.claiming.clientIds(),
  ...[...sessions.withDeparting()].filter((one) => one.isOfClient && one.expiryMillis > 0 && !one.move.isOutdated).map(
    idOf
  )
]

/** Tells the peers which sessions stay on this node, so that their clients wait for its return. */
const announceStop = ({ later }: ClusteredNode, takeover: Takeover, sessions: Sessions): void => {
  if (takeover.ownership.name === "database") return
  const clientIds = sessions.services.journal.enabled ? resumableIds(sessions) : []
  later.reconciler?.awaited.announceStop(clientIds)
}

/** Sends the final list, and waits until the peers have it. It is sent again if a session arrives meanwhile. */
const confirmStop = Effect.fnUntraced(function* (clusteredNode: ClusteredNode, takeover: Takeover, sessions: Sessions) {
  let listedArrivals = -1
  const announce = () => {
    if (listedArrivals !== takeover.arrived) announceStop(clusteredNode, takeover, sessions)
    listedArrivals = takeover.arrived
  }
  for (let looks = noticeMillis / lookMillis; looks > 0; looks--) {
    takeover.post(announce)
    yield* Effect.sleep(lookMillis)
    if (listedArrivals === takeover.arrived && clusteredNode.later.reconciler?.awaited.isStopNoted !== false) return
  }
  sessions.services.log.warning("cluster: a node has not confirmed the list of the sessions that stay here", {})
})
