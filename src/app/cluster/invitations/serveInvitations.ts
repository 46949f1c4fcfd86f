// The side of a running member: it gives the secret to nodes that have a token, and keeps its peers on disk. With
// workers, the first one does this.
import { Effect, Equal, Schema } from "effect"
import { hostPort } from "../../../base/platform/Tcp.ts"
import { ascending } from "../../../base/std/collections.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import { Invitations } from "../../../cluster/invitations/Invitations.ts"
import { JoinRequest, JoinResponse, newInvitationHint } from "../../../cluster/invitations/joining.ts"
import { detailOf, reasonOf, Refusal } from "../../../cluster/links/handshake.ts"
import { acceptToken } from "../../../cluster/links/invitation.ts"
import { keepMembership, type KeptMembership, type KeptPeer } from "../../../config/KeptMembership.ts"
import { reachableAddresses } from "../../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../../config/sections/cluster.ts"
import { nodeOfWorker, otherWorkers } from "../../../config/workerSettings.ts"
import type { ClusteredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { callerIsTold } from "../../../metrics/generalAlerts.ts"
import { leaseOf } from "../../../store/shared/HeldLease.ts"
import type { Broker } from "../../Broker.ts"

/** One peer that responds is enough for a start. */
const maxPeers = 64
const keepMillis = 500

/** `atStart` is undefined if the node has its cluster from its settings alone. */
export const serveInvitations = Effect.fnUntraced(
  function* (broker: Broker, node: ClusteredNode, atStart: KeptMembership | undefined) {
    const { counters, log, scheduler, settings } = broker.services
    const { dataDir } = settings.node
    const { links, membership } = node
    const invitations = new Invitations(dataDir, scheduler.clock.now)
    let kept = atStart
    let host = atStart?.host ?? ""

    const respond = (key: string, request: JoinRequest): JoinResponse => {
      const invalid = invitations.whyInvalid(key, request.claim)
      const refusal = invalid === undefined ? obstacleTo(request, broker, node) : `${invalid}. ${newInvitationHint}`
      const [secret, ...more] = links.secrets
      if (refusal !== undefined || secret === undefined) {
        return { refusal: refusal ?? "that node has no secret", is_temporary: false }
      }
      invitations.use(key, request.node, request.claim)
      // Until the first node comes, a machine with several addresses can only guess the right one.
      if (kept?.peers.length === 0 && reachableAddresses("::").includes(request.reached)) host = request.reached
      const peers = membersOf(node).slice(0, maxPeers)
      return { node: membership.self, cluster: settings.cluster.name, secrets: [secret, ...more], peers }
    }

    links.invited.set(function* (socket) {
      const address = hostPort(socket.remoteAddress, socket.remotePort)
      const report = (reason: string, node?: string) => {
        counters.cluster_links_refused_total++
        log.warning("cluster: invited node refused", { address, node, reason }, callerIsTold)
      }
      const isProved = yield* acceptToken(socket, invitations.keys, (key, text) => {
        const request = Schema.decodeSync(JoinRequest)(text)
        let response: JoinResponse
        try {
          response = respond(key, request)
        } catch (error) {
          response = {
            refusal: `that node cannot record the use of the token: ${errorMessage(error)}`,
            is_temporary: true
          }
        }
        if ("refusal" in response) report(response.refusal, request.node)
        else log.info("cluster: invitation used", { node: request.node, address })
        return Schema.encodeSync(JoinResponse)(response)
      })
      if (!isProved) report("wrong token")
    })

    if (atStart === undefined) return
    const own = [membership.self, ...otherWorkers(settings)]
    const keep = Effect.sync(() => {
      const former = kept ?? atStart
      const next = { ...withPeers(former, node, own), host }
      if (Equal.equals(next, former)) return
      try {
        keepMembership(dataDir, next)
      } catch (error) {
        const reason = errorMessage(error)
        return log.warning("cluster: cannot store the peers, trying again", { reason }, clusterTrouble)
      }
      kept = next
      const gone = former.peers.filter(({ address }) => !next.peers.some((peer) => peer.address === address))
      if (next.state === "member") links.dialer.remove(gone.flatMap(({ address }) => nodeAddressOf(address) ?? []))
    })
    yield* Effect.addFinalizer(() => keep)
    yield* Effect.forkScoped(Effect.forever(Effect.andThen(keep, Effect.sleep(keepMillis))))
  }
)

/** Finds the reason why the link would be refused. The token stays valid then. */
const obstacleTo = (
  request: JoinRequest,
  { engine, services }: Broker,
  { guard, membership, state }: ClusteredNode
): string | undefined => {
  const { name } = services.settings.cluster
  if (state !== "member") return `that node has left its cluster. ${newInvitationHint}`
  if (request.cluster !== "" && request.cluster !== name) return `different cluster.name: the cluster has "${name}"`
  if (request.ownership !== "database" && leaseOf(engine)?.isRequired === true) {
    return `${reasonOf(Refusal.Ownership)}: ${detailOf(Refusal.Ownership)}`
  }
  if (membership.present.some((one) => one === request.node || nodeOfWorker(one) === request.node)) {
    return `the cluster already has a node ${request.node}. Choose another name with --node-name.`
  }
  if (!membership.admits(request.node)) return "cluster.max_members is reached"
  const foreign = guard?.whyForeign(request.node, request.standing)
  return foreign && `${foreign}. The same line works after that.`
}

/** Living members come first. */
const membersOf = ({ membership }: ClusteredNode): ReadonlyArray<KeptPeer> =>
  membership.all
    .filter(({ address, status }) => status !== "left" && nodeAddressOf(address) !== undefined)
    .sort((one, other) => Number(one.status === "dead") - Number(other.status === "dead"))
    .map(({ address, name }) => ({ name, address }))

/** A peer stays until it leaves or is removed. */
const withPeers = (
  { inviter, ...kept }: KeptMembership,
  node: ClusteredNode,
  own: ReadonlyArray<string>
): KeptMembership => {
  if (node.state === "left") return { ...kept, state: "left", peers: [] }
  const stays = ({ name }: KeptPeer) => !own.includes(name) && node.membership.table.get(name)?.status !== "left"
  const members = membersOf(node)
  const absent = kept.peers.filter((peer) =>
    !members.some(({ address, name }) => name === peer.name || address === peer.address)
  )
  const peers = [...members, ...absent].filter(stays).slice(0, maxPeers).sort((one, other) =>
    ascending(one.name, other.name)
  )
  return { ...kept, state: "member", peers, ...inviter !== undefined && stays(inviter) && { inviter } }
}
