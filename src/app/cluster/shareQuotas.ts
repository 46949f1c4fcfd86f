// Lets the quotas for connections and sessions count over the whole cluster.
import type { Found, OwnPart } from "../../broker/session/Admission.ts"
import { OwnerCounts } from "../../cluster/sessions/OwnerCounts.ts"
import { lookUp, sessionLookup } from "../../cluster/sessions/sessionLookup.ts"
import { slowdownOf } from "../../config/crowding.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Owner } from "../../metrics/ledger/Owner.ts"
import type { Core } from "../start/startCore.ts"

/** Call this before the first link is up. */
export const shareQuotas = (node: PreparedNode, { services, sessions }: Core): void => {
  const { cluster, links: bus, requests } = node
  const { ledger, settings, tallies } = services
  const lookup = sessionLookup(slowdownOf(settings))
  const counts = new OwnerCounts({ bus, ledger, tallies, post: (task) => cluster.post(task) })
  cluster.add(counts)
  requests.serveAtOnce(lookup, (request, respond) => respond(lookUp(sessions, request)))

  /** Undefined: the peer has not responded. */
  const ask = (peer: string, clientId: string, owner: Owner) =>
    new Promise<OwnPart | undefined>((resolve) => {
      const send = () =>
        requests.send(lookup, peer, { clientId, owner }, (result) =>
          resolve("response" in result ? result.response : undefined))
      if (!cluster.post(send)) {
        resolve(nothing)
      }
    })
  const find = async (clientId: string, owner: Owner): Promise<Found> => {
    const peers = [...bus.peers.keys()]
    const parts = await Promise.all(peers.map((peer) => ask(peer, clientId, owner)))
    return {
      connections: parts.some((part) => part?.connections),
      sessions: parts.some((part) => part?.sessions),
      silent: peers.filter((_, index) => parts[index] === undefined)
    }
  }
  tallies.onChange.listen((owner) => counts.changed(owner))
  sessions.admission.remote.set({
    countOf: counts.countOf.bind(counts),
    find: (clientId, owner, done) => void find(clientId, owner).then(done)
  })
}

const nothing: OwnPart = { connections: false, sessions: false }
