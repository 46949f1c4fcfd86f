// Trades the token of a new node for the secret of the cluster, before its broker starts.
// After any failure or kill, the same command line works again until the token expires.
import { Effect, Result, Schema } from "effect"
import { randomUUID } from "node:crypto"
import { existsSync } from "node:fs"
import type { Socket } from "node:net"
import { readDataFile } from "../../../base/platform/dataFiles.ts"
import { DialRefused } from "../../../base/platform/outbound/addressGuard.ts"
import { type ConnectOptions, socketTo, whenOpen } from "../../../base/platform/outbound/connect.ts"
import { hostPort } from "../../../base/platform/Tcp.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { ClusterFailed } from "../../../cluster/ClusterFailed.ts"
import {
  beginMembership,
  type JoinRequest,
  JoinResponse,
  newInvitationHint,
  newMembership,
  nodeSettingsOf,
  onDisk,
  tryClusterPorts
} from "../../../cluster/invitations/joining.ts"
import { FrameCutter, FrameTooLong } from "../../../cluster/links/FrameCutter.ts"
import { idOfKey, keyOfToken, presentToken } from "../../../cluster/links/invitation.ts"
import { longestRecord, type Writer } from "../../../cluster/links/Seal.ts"
import { noProvenance, type Standing } from "../../../cluster/membership/Provenance.ts"
import { readTls, readToken } from "../../../cluster/readClusterFiles.ts"
import {
  type KeptMembership,
  membershipFile,
  type MembershipSources,
  writeMembershipFile
} from "../../../config/KeptMembership.ts"
import { hasSecret } from "../../../config/nodeAddresses.ts"
import { type NodeAddress, nodeAddressOf } from "../../../config/sections/cluster.ts"
import { coreDefaults, type Settings } from "../../../config/Settings.ts"
import { settingsOfWorker } from "../../../config/workerSettings.ts"
import { memberStore } from "../../../store/workers/WorkerStore.ts"
import { keepsNothing, openReader } from "../../../store/workers/workerStores.ts"
import { formerStanding } from "../../upgrade/formerHandshake.ts"
import { provenanceAtStart } from "../readOwnData.ts"

const refused = (message: string) => new ClusterFailed({ message, exitCode: 78 })
const unavailable = (message: string) => new ClusterFailed({ message, exitCode: 69 })

export const requireInviter = ({ peers }: Settings["cluster"]): Effect.Effect<void, ClusterFailed> =>
  peers.length > 0 ? Effect.void : refused("the token needs the address of its node: add --cluster HOST:PORT")

/** Returns the membership of the node. It is the former one if the node needs no token. */
export const redeemToken = Effect.fnUntraced(function* ({ catalog, given, kept }: MembershipSources) {
  const settings = nodeSettingsOf(catalog, given)
  const { cluster, node: { dataDir } } = settings
  const ignore = (reason: string) => Effect.as(Effect.logWarning("cluster: the token is ignored", { reason }), kept)
  if (hasSecret(cluster)) return yield* ignore("cluster.secret_file or cluster.secret is set")
  const read = yield* Effect.result(Effect.map(readToken(cluster), keyOfToken))
  if (kept !== undefined && existsSync(membershipFile(dataDir, "secret"))) {
    if (Result.isFailure(read)) return yield* ignore(read.failure.message)
    if (idOfKey(read.success) === kept.token_id) return kept
    if (kept.peers.length > 0 || cluster.peers.length === 0) {
      return yield* ignore("this node has a cluster; to join another one, run emqttd ctl cluster leave first")
    }
  }
  const key = yield* Effect.fromResult(read)
  yield* requireInviter(cluster)
  yield* tryClusterPorts(settings, "--cluster-listen")
  const claim = yield* onDisk(dataDir, () => {
    const claim = readDataFile(membershipFile(dataDir, "claim"))?.trim() ?? randomUUID()
    writeMembershipFile(dataDir, "claim", claim)
    return claim
  })
  const errors: Array<ClusterFailed> = []
  for (const address of cluster.peers.flatMap((peer) => nodeAddressOf(peer) ?? [])) {
    const peer = hostPort(address.host, address.port)
    const result = yield* Effect.result(askInviter(address, settings, key, claim))
    if (Result.isFailure(result)) {
      const { exitCode, message } = result.failure
      errors.push(new ClusterFailed({ message: `cannot join ${peer}: ${message}`, exitCode }))
      continue
    }
    const { own, response: { cluster, node, peers, secrets } } = result.success
    const joined: KeptMembership = {
      ...own,
      cluster,
      peers,
      inviter: { name: node, address: peer },
      token_id: idOfKey(key)
    }
    yield* beginMembership(dataDir, joined, secrets)
    yield* Effect.logInfo("cluster: invitation accepted; later starts need no token", { inviter: node, cluster })
    return joined
  }
  return yield* new ClusterFailed({
    message: errors.map(({ message }) => message).join("\n"),
    exitCode: Math.max(...errors.map(({ exitCode }) => exitCode))
  })
})

const askInviter = Effect.fnUntraced(function* (address: NodeAddress, settings: Settings, key: string, claim: string) {
  const { cluster } = settings
  const standing = yield* standingOnDisk(settings)
  const timeoutMillis = cluster.connectTimeoutMillis
  const socket = yield* open({ ...address, timeoutMillis, tls: cluster.tls ? yield* readTls(cluster) : undefined })
  // The local address of this connection is on the network of the inviter.
  const own = newMembership(settings, socket.localAddress ?? "")
  const request = JSON.stringify(
    {
      node: own.node,
      claim,
      cluster: cluster.name === coreDefaults.cluster.name ? "" : cluster.name,
      ownership: usesDatabase(settings) ? "database" : "gossip",
      standing: { ...standing, ...formerStanding },
      reached: socket.remoteAddress ?? ""
    } satisfies JoinRequest
  )
  const response = yield* Effect.timeoutOrElse(exchange(socket, key, request), {
    duration: timeoutMillis,
    orElse: () => unavailable("no response within cluster.connect_timeout")
  })
  if (response === undefined) return yield* refused(`wrong token: that node does not know it. ${newInvitationHint}`)
  if ("refusal" in response) return yield* (response.is_temporary ? unavailable : refused)(response.refusal)
  return { own, response }
}, Effect.scoped)

const usesDatabase = (settings: Settings): boolean =>
  settings.store.engine === "postgres" && !keepsNothing(settings) && settings.cluster.ownership !== "gossip"

const open = Effect.fnUntraced(function* (options: ConnectOptions) {
  const socket = socketTo(options)
  if (socket instanceof DialRefused) return yield* refused(socket.message)
  yield* Effect.addFinalizer(() => Effect.sync(() => socket.destroy()))
  return yield* Effect.callback<Socket, ClusterFailed>((resume) =>
    Effect.sync(whenOpen(
      { socket, timeoutMillis: options.timeoutMillis, openEvent: options.tls ? "secureConnect" : "connect" },
      () => resume(Effect.succeed(socket)),
      ({ message }) =>
        resume(Effect.fail(unavailable(`${message}. Check that the node runs and no firewall blocks its port.`)))
    ))
  )
})

const exchange = (socket: Socket, key: string, request: string) =>
  Effect.callback<JoinResponse | undefined, ClusterFailed>((resume) => {
    const fail = (reason: string) =>
      resume(Effect.fail(unavailable(`${reason}. Check the port, and that both nodes have the same cluster.tls.`)))
    const writer: Writer = { write: (bytes, start, end) => socket.write(Buffer.from(bytes.subarray(start, end))) }
    const steps = presentToken(writer, key, request)
    const cutter = new FrameCutter(longestRecord)
    socket.on("close", () => fail("the connection was closed"))
    socket.on("data", (chunk: Buffer) => {
      cutter.push(chunk)
      try {
        while (cutter.next()) {
          const { done, value } = steps.next(cutter)
          if (done) {
            return resume(Effect.succeed(value === undefined ? undefined : Schema.decodeSync(JoinResponse)(value)))
          }
        }
      } catch (error) {
        // An error of the schema could quote the secret.
        fail(
          Schema.isSchemaError(error) || error instanceof FrameTooLong ? "the response is invalid" : errorMessage(error)
        )
      }
    })
    steps.next()
  })

/**
 * Tells an inviting node where the data of this node comes from, before this node starts. It changes nothing. A store
 * that is missing or unreadable counts as empty. The start reports its error, and each link checks again.
 */
const standingOnDisk = Effect.fnUntraced(function* (settings: Settings): Effect.fn.Return<Standing> {
  const first = settings.node.workers > 1 ? settingsOfWorker(settings, 1) : settings
  const provenance = keepsNothing(settings) ? undefined : yield* memberStore(first).pipe(
    Effect.flatMap(openReader),
    Effect.flatMap((reader) => provenanceAtStart(reader, first)),
    Effect.scoped,
    Effect.catchTag("StoreFailure", () => Effect.undefined)
  )
  return { ...provenance ?? noProvenance, hasData: provenance !== undefined, family: [] }
})
