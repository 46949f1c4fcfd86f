// The parts of an invitation that the inviter and the new node share: their two messages, and the first membership.
import { Effect, Result, Schema } from "effect"
import { rmSync } from "node:fs"
import { isIPv6 } from "node:net"
import { tcp } from "../../base/platform/runtimeTcp.ts"
import { hostPort, type TcpHandlers } from "../../base/platform/Tcp.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { Catalog } from "../../config/Catalog.ts"
import { decodeSettings } from "../../config/decodeSettings.ts"
import {
  keepMembership,
  type KeptMembership,
  KeptPeer,
  membershipFile,
  writeMembershipFile
} from "../../config/KeptMembership.ts"
import { clusterListensOn, isEverywhere, nodeNameOf } from "../../config/nodeAddresses.ts"
import { clusterPort } from "../../config/sections/cluster.ts"
import type { Settings } from "../../config/Settings.ts"
import type { SettingsSource } from "../../config/SettingsSource.ts"
import { engineSources } from "../../config/storeEngine.ts"
import { ClusterFailed } from "../ClusterFailed.ts"
import { Standing } from "../membership/Provenance.ts"

export const JoinRequest = Schema.fromJsonString(Schema.Struct({
  node: Schema.String,
  /** A random value from the new node's data directory. It tells a repetition from a second machine. */
  claim: Schema.String,
  /** "" if the new node takes the name of the cluster from the response. */
  cluster: Schema.String,
  ownership: Schema.String,
  standing: Standing,
  /** The IP address at which the new node has reached the inviter. */
  reached: Schema.String
}))
export type JoinRequest = typeof JoinRequest.Type

export const JoinResponse = Schema.fromJsonString(Schema.Union([
  Schema.Struct({ refusal: Schema.String, is_temporary: Schema.Boolean }),
  Schema.Struct({
    node: Schema.String,
    cluster: Schema.String,
    secrets: Schema.NonEmptyArray(Schema.String),
    peers: Schema.Array(KeptPeer)
  })
]))
export type JoinResponse = typeof JoinResponse.Type

export const newInvitationHint = "Get a new line with emqttd ctl cluster invite on a member."

/** The settings of the whole node, also in a worker. The sources have been checked. */
export const nodeSettingsOf = (catalog: Catalog, sources: ReadonlyArray<SettingsSource>): Settings =>
  Result.getOrThrow(decodeSettings(catalog, [...sources, ...engineSources(sources)], { isPart: true }))

/** `host` is the address of this machine that other members will use, or "". */
export const newMembership = ({ cluster, node }: Settings, host: string): KeptMembership => {
  const { advertise } = cluster
  const listen = cluster.listen || hostPort(isIPv6(host) ? "::" : "0.0.0.0", clusterPort)
  const address = clusterListensOn({ ...cluster, listen })
  const named = advertise || (host !== "" && isEverywhere(address.host) ? hostPort(host, address.port) : "")
  const name = nodeNameOf({ node, cluster: { ...cluster, listen, advertise: named } })
  return { state: "new", cluster: cluster.name, node: name, listen, advertise, host, peers: [] }
}

export const onDisk = <A>(dataDir: string, act: () => A): Effect.Effect<A, ClusterFailed> =>
  Effect.try({
    try: act,
    catch: (error) =>
      new ClusterFailed({
        message: `cannot use the folder membership in ${dataDir}: ${errorMessage(error)}`,
        exitCode: 74
      })
  })

/** The membership is written last, so it always has its secret. Tokens of a former cluster must not open this one. */
export const beginMembership = (dataDir: string, kept: KeptMembership, secrets: ReadonlyArray<string>) =>
  onDisk(dataDir, () => {
    rmSync(membershipFile(dataDir, "invitations.json"), { force: true })
    writeMembershipFile(dataDir, "secret", secrets.join("\n"))
    keepMembership(dataDir, kept)
    rmSync(membershipFile(dataDir, "claim"), { force: true })
  })

const closeAtOnce: TcpHandlers<void> = { open: (socket) => socket.destroy(), data() {}, drain() {}, close() {} }

/** Fails unless each worker can open its cluster port. `flag` chooses another one. */
export const tryClusterPorts = Effect.fnUntraced(function* ({ cluster, node }: Settings, flag: string) {
  const { host, port } = clusterListensOn(cluster)
  for (let next = port; port > 0 && next < port + node.workers; next++) {
    yield* Effect.mapError(
      tcp.listen({ address: host, port: next, backlog: 1 }, closeAtOnce),
      ({ message }) =>
        new ClusterFailed({ message: `cluster port: ${message}. Choose another with ${flag} HOST:PORT.`, exitCode: 69 })
    )
  }
}, Effect.scoped)
