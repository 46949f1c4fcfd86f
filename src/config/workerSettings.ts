// Derives the settings of one worker process from those of the node. Each worker has its own name, data directory and
// cluster address. Plain functions.
// The first worker uses the data directory itself, so a node keeps its data when it gets workers. Each worker can
// compute the addresses of the others.
import * as path from "node:path"
import { hostPort } from "../base/platform/hostPort.ts"
import { isWindows } from "../base/platform/windows/isWindows.ts"
import { withLongerTimeouts } from "./crowding.ts"
import { clusterListensOn, isOnNetwork, nodeNameOf } from "./nodeAddresses.ts"
import { isClustered, type NodeAddress, nodeAddressOf } from "./sections/cluster.ts"
import type { ClusterSettings, Settings } from "./Settings.ts"
import { schemaOf, withSchema } from "./storeUrl.ts"

/** The data directory of a worker. `worker` begins at 1. */
export const workerDirectory = (dataDir: string, worker: number): string =>
  worker === 1 ? dataDir : path.join(dataDir, `worker-${worker}`)

/** The data directory of the node, also from the settings of a worker. */
export const dataDirOfNode = ({ node: { dataDir, worker } }: Pick<Settings, "node">): string =>
  worker > 1 ? path.dirname(dataDir) : dataDir

/** The upper limit of `node.workers`. */
export const maxWorkers = 256

/** The settings of a worker's store. Only one process can write to a schema in PostgreSQL. */
export const storeOfWorker = ({ store }: Pick<Settings, "store">, worker: number): Settings["store"] =>
  worker === 1 ? store : { ...store, url: withSchema(store.url, `${schemaOf(store.url)}_worker_${worker}`) }

/** The schema in the `store.url` of the node, also from the settings of a worker. */
export const schemaOfNode = ({ node, store }: Pick<Settings, "node" | "store">): string =>
  node.worker > 1 ? schemaOf(store.url).replace(/_worker_\d+$/, "") : schemaOf(store.url)

/** The file with the number of workers, for `emqttd ctl`. It exists while they run. */
export const workersFile = (dataDir: string): string => path.join(dataDir, "workers")

const nameOf = (name: string, worker: number): string => name.replace("@", `-${worker}@`)

/** The name of the node to which a worker belongs. Undefined if no worker can have this name. */
export const nodeOfWorker = (name: string): string | undefined => {
  const [, before, after] = /^(.+)-\d+@(.*)$/.exec(name) ?? []
  return before === undefined || after === undefined ? undefined : `${before}@${after}`
}

/** The names of the other workers, from the settings of one worker. None without workers. */
export const otherWorkers = ({ node: { name, worker, workers } }: Pick<Settings, "node">): ReadonlyArray<string> => {
  const node = worker === 0 || workers === 1 ? undefined : nodeOfWorker(name)
  if (node === undefined) return []
  return Array.from({ length: workers }, (_, index) => nameOf(node, index + 1)).filter((one) => one !== name)
}

/** Worker n uses the port of the first worker plus n - 1, or its own socket file next to the first one. */
const addressOfWorker = ({ host, port }: NodeAddress, worker: number): string => {
  if (host.startsWith("unix:")) return worker === 1 ? host : `${host}-${worker}`
  return hostPort(host, port + worker - 1)
}

/** If the cluster uses the network, each worker has its own port. Otherwise it uses a socket in its data directory. */
const listenOf = ({ cluster, node }: Settings, worker: number): string => {
  // These are still the settings of the node, without the other workers among its peers.
  if (!isOnNetwork({ cluster, node: { ...node, worker: 0 } })) {
    return `unix:${path.join(workerDirectory(node.dataDir, worker), "cluster.sock")}`
  }
  return addressOfWorker(clusterListensOn(cluster), worker)
}

/** A node that had workers forms a cluster with the recovery brokers of their stores. That needs no port. */
export const withClusterSocket = (settings: Settings): ClusterSettings =>
  isClustered(settings.cluster) ? settings.cluster : { ...settings.cluster, listen: listenOf(settings, 1) }

/** The address at which other workers of this machine reach this one. */
const peerOf = (settings: Settings, worker: number): string => {
  const listen = listenOf(settings, worker)
  const { host, port } = nodeAddressOf(listen) ?? { host: "", port: 0 }
  return host === "0.0.0.0" ? `127.0.0.1:${port}` : host === "::" ? `[::1]:${port}` : listen
}

const advertiseOf = ({ advertise }: ClusterSettings, worker: number): string => {
  const given = nodeAddressOf(advertise)
  return given === undefined ? "" : addressOfWorker(given, worker)
}

/** Returns why the node cannot have workers, or undefined if it can. */
export const workersError = ({ cluster, listeners, node }: Settings): string | undefined => {
  if (isWindows) return "node.workers: on Windows, processes cannot share the clients of a port; use one worker"
  const anyPort = listeners.find(({ address, enabled, port }) => enabled && port === 0 && !address.startsWith("unix:"))
  if (anyPort !== undefined) {
    return `node.workers: listeners.${anyPort.name}.port = 0 does not work with several processes; choose a port`
  }
  if (!isOnNetwork({ cluster, node })) return undefined
  const addresses = { listen: clusterListensOn(cluster), advertise: nodeAddressOf(cluster.advertise) }
  for (const [key, address] of Object.entries(addresses)) {
    if (address === undefined || address.host.startsWith("unix:")) continue
    if (address.port === 0 || address.port + node.workers - 1 > 65_535) {
      return `node.workers: the workers need consecutive ports, which is not possible from cluster.${key} port ${address.port}`
    }
  }
  return undefined
}

export const workerSettings = (settings: Settings): Settings => {
  const { cluster, listeners, node } = settings
  const { worker, workers } = node
  if (worker === 0) return settings
  const others = Array.from({ length: workers }, (_, index) => index + 1).filter((one) => one !== worker)
  return withLongerTimeouts({
    ...settings,
    // In a cluster on the network the name comes from the address, as without workers. So it differs between machines.
    node: { ...node, name: nameOf(nodeNameOf(settings), worker), dataDir: workerDirectory(node.dataDir, worker) },
    cluster: {
      ...cluster,
      listen: listenOf(settings, worker),
      advertise: advertiseOf(cluster, worker),
      peers: [...cluster.peers, ...others.map((other) => peerOf(settings, other))]
    },
    store: storeOfWorker(settings, worker),
    // Only one process can listen on a Unix socket.
    listeners: listeners.map((one) => worker > 1 && one.address.startsWith("unix:") ? { ...one, enabled: false } : one)
  })
}

/** The settings that a worker of this node has, or would have. */
export const settingsOfWorker = (settings: Settings, worker: number): Settings =>
  workerSettings({ ...settings, node: { ...settings.node, worker } })

/** The settings of the first worker, or of the node if it has no workers. */
export const firstMember = (settings: Settings): Settings =>
  settings.node.workers > 1 ? settingsOfWorker(settings, 1) : settings

export const nameAsWorker = (settings: Settings, worker: number): string => nameOf(nodeNameOf(settings), worker)

/** The members that a name stands for: `n@host` means `n-1@host`, `n-2@host` and so on, if they are among `all`. */
export const membersCalled = (all: ReadonlyArray<string>, name: string): ReadonlyArray<string> => {
  const workers = all.filter((one) => nodeOfWorker(one) === name)
  return all.includes(name) || workers.length === 0 ? [name] : workers
}
