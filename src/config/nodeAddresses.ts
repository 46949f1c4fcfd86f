// The addresses of a cluster node: where it listens, which address it gives to other nodes, and the name derived from
// that address.
// Without a secret the node only listens on addresses that other machines cannot reach.
import { machineInterfaces } from "../base/platform/network.ts"
import { clusterPort, isClustered, type NodeAddress, nodeAddressOf } from "./sections/cluster.ts"
import { nodeDefaults } from "./sections/node.ts"
import type { ClusterSettings, Settings } from "./Settings.ts"

export const hasSecret = ({ secret, secretFile }: ClusterSettings): boolean => secret !== "" || secretFile !== ""

export const hasToken = ({ token, tokenFile }: ClusterSettings): boolean => token !== "" || tokenFile !== ""

/** True for the settings of a worker whose only peers are the other workers of its node. */
export const hasOnlyWorkers = ({ cluster, node }: Pick<Settings, "cluster" | "node">): boolean =>
  node.worker > 0 && cluster.listen.startsWith("unix:") && cluster.advertise === "" && cluster.discovery === "" &&
  cluster.peers.length === node.workers - 1

/** True if other nodes can join, also over socket files. */
export const admitsNodes = (settings: Pick<Settings, "cluster" | "node">): boolean =>
  isClustered(settings.cluster) && !hasOnlyWorkers(settings)

/** False if the node's cluster can only consist of its own workers. */
export const isOnNetwork = (settings: Pick<Settings, "cluster" | "node">): boolean => {
  const { advertise, discovery, listen, peers } = settings.cluster
  if (hasOnlyWorkers(settings)) return false
  return advertise !== "" || discovery !== "" || peers.length > 0 || (listen !== "" && !listen.startsWith("unix:"))
}

export const isEverywhere = (host: string): boolean => host === "0.0.0.0" || host === "::"

export const clusterListensOn = (settings: ClusterSettings): NodeAddress =>
  nodeAddressOf(settings.listen) ?? { host: hasSecret(settings) ? "0.0.0.0" : "127.0.0.1", port: clusterPort }

/**
 * The addresses at which other machines may reach a listener on `listenHost`. IPv6 addresses and those of local bridges
 * for containers count only if there are no others.
 */
export const reachableAddresses = (listenHost: string): ReadonlyArray<string> => {
  const all = Object.entries(machineInterfaces()).flatMap(([name, addresses = []]) =>
    addresses
      .filter(({ address, family, internal }) =>
        !internal && (family === "IPv4" || (listenHost === "::" && !/^fe80:/i.test(address)))
      )
      .map(({ address, family }) => ({
        address,
        rank: /^(?:docker|podman|virbr|lx[cd]br|cni|br-[0-9a-f]{12})/.test(name) ? 2 : family === "IPv4" ? 0 : 1
      }))
  )
  return all.filter(({ rank }) => all.every((other) => other.rank >= rank)).map(({ address }) => address)
}

const firstAddress = (): string =>
  Object.values(machineInterfaces()).flat().find((one) => one?.family === "IPv4" && !one.internal)?.address ??
    "127.0.0.1"

/** `port` is the port in use. */
export const clusterAdvertises = (settings: ClusterSettings, port: number): NodeAddress => {
  const given = nodeAddressOf(settings.advertise)
  if (given !== undefined) return given
  const { host } = clusterListensOn(settings)
  return { host: isEverywhere(host) ? firstAddress() : host, port }
}

/**
 * The name in the settings. If a cluster node has none, its name is made from its address, so that two nodes differ.
 */
export const nodeNameOf = ({ cluster, node }: Pick<Settings, "cluster" | "node">): string => {
  if (!isClustered(cluster) || node.name !== nodeDefaults.name) return node.name
  const { host, port } = clusterAdvertises(cluster, clusterListensOn(cluster).port)
  if (host.startsWith("unix:")) return node.name
  return `emqttd@${host.replaceAll("%", "-")}${port === clusterPort || port === 0 ? "" : `:${port}`}`
}
