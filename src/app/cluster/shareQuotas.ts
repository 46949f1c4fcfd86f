// Lets the quotas for connections and sessions count over the whole cluster.
import { Predicate } from "effect"
import { OwnerCounts } from "../../cluster/sessions/OwnerCounts.ts"
import { lookUp, sessionLookup } from "../../cluster/sessions/sessionLookup.ts"
import { slowdownOf } from "../../config/crowding.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { Owner } from "../../ledger/Owner.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { requestOf } from "../../manage/server/OtherNodes.ts"
import { readJson } from "../../platform/json/readJson.ts"
import type { Found, OwnPart } from "../../session/Admission.ts"
import type { Core } from "../startCore.ts"

const lookupMillis = 2_000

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
        requests.send(lookup, peer, { clientId, owner }, (result) => {
          if ("response" in result) resolve(result.response)
          else resolve(result.error === "unsupported" ? askEarlierRelease(node, peer, clientId) : undefined)
        })
      if (!cluster.post(send)) resolve(nothing)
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

/** Such a node knows no owners, but its management API knows its sessions. */
const askEarlierRelease = async (
  { apiRequests, links }: PreparedNode,
  peer: string,
  clientId: string
): Promise<OwnPart> => {
  const path = `/api/v1/sessions/${encodeURIComponent(shownId(clientId).toWellFormed())}`
  const request = requestOf({ name: links.self.name, role: "viewer" }, "GET", path)
  const response = await apiRequests.ask(peer, request, lookupMillis)
  if ("reason" in response || response.status !== 200) return nothing
  const details = readJson(Buffer.from(response.body).toString())
  if (!Predicate.hasProperty(details, "connected")) return nothing
  return { connections: details.connected === true, sessions: true }
}
