// Makes an invitation. A node without a cluster port first keeps a new membership and restarts its broker.
// The node checks all that it can before the restart. After a refusal it serves as before.
import { Effect, Schema } from "effect"
import { isIPv6 } from "node:net"
import { isLoopback } from "../../base/platform/addresses.ts"
import { hostPort, unixPath } from "../../base/platform/Tcp.ts"
import { formatDuration } from "../../base/std/Quantity.ts"
import { Invitations, maxOpenInvitations } from "../../cluster/invitations/Invitations.ts"
import {
  beginMembership,
  newMembership,
  nodeSettingsOf,
  onDisk,
  tryClusterPorts
} from "../../cluster/invitations/joining.ts"
import { newToken } from "../../cluster/links/invitation.ts"
import { readClusterFiles } from "../../cluster/readClusterFiles.ts"
import { catalogOf } from "../../config/Catalog.ts"
import { withMembership } from "../../config/loadSettings.ts"
import { clusterListensOn, isEverywhere, nodeNameOf, reachableAddresses } from "../../config/nodeAddresses.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import { errorLine, withStored } from "../../config/stored/withStored.ts"
import { otherWorkers, withClusterSocket, workersError } from "../../config/workerSettings.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import { leaseOf } from "../../store/shared/HeldLease.ts"
import { refuse } from "../errors.ts"
import { auditChange } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ClusteredNode } from "./ClusteredNode.ts"
import { InviteRequest, type InviteResponse } from "./inviteMessages.ts"

type Needs = Parts<
  | "auditLog"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "nodeSettings"
  | "program"
  | "requestLimits"
  | "services"
>

const longestMillis = 7 * 24 * 3_600_000
/** The new node tries the addresses of the line one after the other. */
const maxAddresses = 4
/** The response leaves in this time, before the restart closes the socket. */
const responseMillis = 100

/** Only `emqttd ctl` can invite, so the log line names no author. */
const record = (node: Parts<"auditLog" | "services">, message: string, fields: LogFields): Effect.Effect<void> => {
  node.services.log.always("info", message, fields)
  return auditChange(node, message, fields)
}

export const respondToInvite = async (node: Needs, request: Request): Promise<Response> =>
  Schema.decodeEffect(InviteRequest)(await request.text()).pipe(
    Effect.flatMap((request) => invite(node, request)),
    Effect.match({
      onSuccess: (response) => Response.json(response),
      onFailure: ({ message }) => Response.json({ _tag: "Refused", message }, { status: 409 })
    }),
    Effect.runPromise
  )

type Outcome = Effect.fn.Return<InviteResponse, { readonly message: string }>

const invite = Effect.fnUntraced(function* (node: Needs, request: InviteRequest): Outcome {
  const { clusteredNode, currentSettings: settings, program } = node
  const state = node.requestLimits.invitation
  if (request.lifetime_millis > longestMillis) return yield* refuse("--for: an invitation lasts 7d at most")
  for (const flag of ["listen", "advertise"] as const) {
    if (request[flag] !== "" && !nodeAddressOf(request[flag])?.port) {
      return yield* refuse(`--${flag}: expected HOST:PORT`)
    }
  }
  if (settings.node.worker > 1) return yield* refuse("only the first worker invites: use --data instead of --socket")
  if (state.isOpening || (settings.node.worker === 1 && !program.hasAllWorkers())) return { _tag: "Starting" }
  if (clusteredNode !== undefined && clusteredNode.state !== "member") {
    return yield* refuse("this node has left its cluster")
  }
  const hasPort = clusteredNode !== undefined &&
    unixPath(clusterListensOn(withClusterSocket(settings)).host) === undefined
  if (hasPort && clusteredNode.links.secrets.length > 0) return yield* addInvitation(node, clusteredNode, request)
  if (request.is_waiting) return yield* refuse("the node could not open its cluster port: its log says why")
  state.isOpening = true
  yield* Effect.onError(openClusterPort(node, request, hasPort), () => Effect.sync(() => state.isOpening = false))
  return { _tag: "Restarting" }
})

const addInvitation = Effect.fnUntraced(
  function* (
    node: Needs,
    { cluster: actor, guard, links, membership }: ClusteredNode,
    request: InviteRequest
  ): Outcome {
    const { scheduler, settings: { cluster, node: { dataDir } } } = node.services
    if (links.invited.value === undefined) return { _tag: "Starting" }
    const { host, port } = clusterListensOn(cluster)
    const asked = nodeAddressOf(request.listen)
    if (asked !== undefined && (asked.host !== host || asked.port !== port)) {
      return yield* refuse(`--listen: the cluster port is already open on ${hostPort(host, port)}`)
    }
    yield* requireOneLine(links.secrets)
    const token = yield* onDisk(
      dataDir,
      () => new Invitations(dataDir, scheduler.clock.now).add(request.lifetime_millis)
    )
    if (token === undefined) {
      return yield* refuse(
        `${maxOpenInvitations} invitations are open: use one, or wait until one expires`
      )
    }
    actor.post(() => guard?.found())
    yield* record(node, "cluster: invitation made", { expires_in: formatDuration(request.lifetime_millis) })
    const advertised = membership.table.get(membership.self)?.address ?? ""
    const others = isEverywhere(host) && port > 0 ? reachableAddresses(host).map((one) => hostPort(one, port)) : []
    const { given = [], kept } = node.nodeSettings.inForce.base.membership ?? {}
    const isGuessed = nodeSettingsOf(catalogOf(node.currentSettings), given).cluster.advertise === "" &&
      !kept?.advertise &&
      strangersOf(node).length === 0
    const addresses = request.advertise !== ""
      ? [request.advertise]
      : [...new Set([advertised, ...isGuessed ? others : []])].slice(0, maxAddresses)
    const notes = [
      isLoopback(nodeAddressOf(addresses[0] ?? "")?.host ?? "") && "Only nodes on this machine can reach this address.",
      cluster.tls && "The new node also needs cluster.tls, with its certificate, key and ca.",
      links.identity.database !== "" && "The new node also needs the same store.url."
    ]
    return { _tag: "Invited", token, addresses, notes: notes.filter((note) => note !== false) }
  }
)

/** The members that are no workers of this node. */
const strangersOf = (
  { clusteredNode, currentSettings }: Parts<"clusteredNode" | "currentSettings">
): ReadonlyArray<string> => {
  const own = [currentSettings.node.name, ...otherWorkers(currentSettings)]
  const members = clusteredNode?.membership.all ?? []
  return members.filter(({ name, status }) => status !== "left" && !own.includes(name)).map(({ name }) => name)
}

const requireOneLine = (secrets: ReadonlyArray<string>) =>
  secrets.every((secret) => secret === secret.trim() && !/[\r\n]/.test(secret))
    ? Effect.void
    : refuse("the cluster secret has a line break or outer spaces, so a file cannot keep it: change the secret first")

const openClusterPort = Effect.fnUntraced(function* (node: Needs, request: InviteRequest, hasPort: boolean) {
  const { nodeSettings: { inForce: { base, revision } }, program: { previewReload, restart } } = node
  if (restart === undefined || base.membership === undefined) {
    return yield* refuse("this broker cannot restart itself: start it with cluster.listen and cluster.secret_file")
  }
  const settings = nodeSettingsOf(catalogOf(node.currentSettings), base.membership.given)
  const { cluster } = settings
  if (strangersOf(node).length > 0 || cluster.peers.length > 0 || unixPath(cluster.listen) !== undefined) {
    return yield* refuse(
      "this cluster is limited to one machine: start its nodes with the same cluster.secret_file and a port in cluster.listen"
    )
  }
  if (cluster.listen !== "" && request.listen !== "") return yield* refuse("--listen: cluster.listen is set, and wins")
  if (node.engine === undefined && !request.force) {
    return yield* refuse(
      "the broker has to restart to open its cluster port, and its store is in memory. It would lose its sessions, " +
        "messages, users and stored settings. Add --force to accept that."
    )
  }
  const { failing } = node.services.journal
  if (failing !== null) return yield* refuse(`the broker cannot restart while its store fails: ${failing.message}`)
  const { faults, need_restart } = yield* previewReload
  const pending = [
    ...faults,
    ...need_restart.filter((key) => !revision.values.has(key)).map((key) => `${key} was changed`)
  ]
  if (pending.length > 0) {
    return yield* refuse(
      ["the broker has to restart, but its settings are not those of its start:", ...pending].join("\n")
    )
  }

  const [listen, advertise] = [cluster.listen || request.listen, cluster.advertise || request.advertise]
  const named = nodeAddressOf(advertise)?.host ?? ""
  const host = isIPv6(named) ? named : reachableAddresses(nodeAddressOf(listen)?.host ?? "::")[0] ?? ""
  const fresh = newMembership({ ...settings, cluster: { ...cluster, listen, advertise } }, host)
  // A shared database knows the store of a node by its name.
  const kept = leaseOf(node.engine) !== undefined ? { ...fresh, node: nodeNameOf(settings) } : fresh
  const next = yield* withMembership(base, kept)
  yield* Effect.mapError(
    Effect.fromResult(withStored(next, revision.values)),
    (all) => refuse(all.map(errorLine).join("\n"))
  )
  const ofWorkers = settings.node.workers > 1 ? workersError(next.settings) : undefined
  if (ofWorkers !== undefined) return yield* refuse(ofWorkers)
  if (!hasPort) yield* tryClusterPorts(next.settings, "--listen")
  const { secrets } = yield* readClusterFiles(cluster)
  yield* requireOneLine(secrets)
  yield* beginMembership(settings.node.dataDir, kept, secrets.length > 0 ? secrets : [newToken()])
  yield* record(node, "cluster: the broker restarts to open its cluster port", {
    address: kept.listen,
    node: kept.node
  })
  setTimeout(restart, responseMillis)
})
