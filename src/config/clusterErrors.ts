// Checks of `[cluster]` that need several settings. Pure; used only by decodeSettings.
import { isIP } from "node:net"
import { isLoopback } from "../base/platform/addresses.ts"
import { clusterListensOn, hasSecret, hasToken } from "./nodeAddresses.ts"
import { isClustered, nodeAddressOf } from "./sections/cluster.ts"
import type { ClusterSettings, Settings } from "./Settings.ts"
import type { CrossError } from "./SettingsDeclaration.ts"

/** The most that a frame between nodes adds to a message: topics, group names and properties. */
const aroundMessage = 256 * 1024

/** True for a node of a cluster, and for a node with workers. */
export const isMember = ({ cluster, node }: Settings): boolean =>
  isClustered(cluster) || node.workers > 1 || node.worker > 0

/**
 * Lowers the default packet size to the largest size that other nodes also accept. A frame between nodes has less room
 * than the default for a single node.
 */
export const fitPacketSize = (settings: Settings): Settings => {
  const { cluster, connection } = settings
  if (!isMember(settings)) return settings
  const maxPacketSize = Math.min(connection.maxPacketSize, Math.max(128, cluster.maxFrameBytes - aroundMessage))
  return { ...settings, connection: { ...connection, maxPacketSize } }
}

const inviteHint =
  `run "emqttd ctl cluster invite" there and use the line that it prints, or set cluster.secret_file (or cluster.secret)`

const lacksSecret = (cluster: ClusterSettings): boolean => !hasSecret(cluster) && !hasToken(cluster)

const otherHosts = ({ peers }: ClusterSettings): ReadonlyArray<string> =>
  peers.map((peer) => nodeAddressOf(peer)?.host ?? "").filter((host) => !isLoopback(host))

/** A host name may stand for this machine, so it is no error. */
const secretWarnings = ({ cluster }: Settings): ReadonlyArray<string> =>
  lacksSecret(cluster)
    ? otherHosts(cluster).map((host) => `cluster.peers: if ${host} is another machine, ${inviteHint}`)
    : []

const ownershipWarnings = (settings: Settings): ReadonlyArray<string> =>
  settings.cluster.ownership === "gossip" && settings.store.engine === "postgres" && isMember(settings)
    ? [
      `cluster.ownership = "gossip": the clients of a lost node wait for cluster.adopt_after. Remove this setting ` +
      "from all nodes, so that the database decides and they wait only seconds"
    ]
    : []

export const clusterWarnings = (settings: Settings): ReadonlyArray<string> => [
  ...secretWarnings(settings),
  ...ownershipWarnings(settings)
]

export const clusterErrors = ({ cluster, connection, store }: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const error = (key: string, message: string) => found.push({ paths: [["cluster", key], ["cluster"]], message })
  if (!isClustered(cluster)) return found
  if (cluster.ownership === "database") {
    // A SQLite store may be about to move there.
    const hasDatabase = store.engine === "postgres" || (store.engine === "sqlite" && store.url !== "")
    if (!hasDatabase) error("ownership", `"database" needs a store in PostgreSQL: set store.url`)
    else if (store.durability === "memory") error("ownership", `"database" needs store.durability = "fsync"`)
  }
  if (cluster.secret !== "" && cluster.secretFile !== "") {
    error("secret_file", "cluster.secret is set too: remove one of them")
  }
  if (cluster.token !== "" && cluster.tokenFile !== "") {
    error("token_file", "cluster.token is set too: remove one of them")
  }
  const { host } = clusterListensOn(cluster)
  if (lacksSecret(cluster) && !isLoopback(host)) {
    error(
      "listen",
      `other machines can reach ${host}: set cluster.secret_file (or cluster.secret), or start without this setting and run "emqttd ctl cluster invite --listen ${cluster.listen}"`
    )
  }
  const elsewhere = otherHosts(cluster).find((host) => isIP(host) !== 0)
  if (lacksSecret(cluster) && elsewhere !== undefined) {
    error("peers", `${elsewhere} is not a loopback address: ${inviteHint}`)
  }
  if (cluster.tls) {
    for (const key of ["certificate", "key", "ca"] as const) {
      if (cluster[key] === "") error(key, "missing: cluster.tls = true needs it")
    }
  }
  if (cluster.maxFrameBytes < connection.maxPacketSize + aroundMessage) {
    error("max_frame", "must be at least 256 KiB larger than connection.max_packet_size")
  }
  return found
}
