// Finds out whether this node can apply settings, without changing anything: it reads their files and tries their ports.
import { Effect, type Scope } from "effect"
import { unixPath } from "../../../base/platform/hostPort.ts"
import { tcp } from "../../../base/platform/runtimeTcp.ts"
import { hostPort, type TcpHandlers } from "../../../base/platform/Tcp.ts"
import { inspectSocketPath } from "../../../base/platform/unixSocket.ts"
import { type Catalog, catalogOf } from "../../../config/Catalog.ts"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import { enabledHttpListeners, httpTable } from "../../../config/httpListeners.ts"
import { clusterListensOn } from "../../../config/nodeAddresses.ts"
import { isClustered } from "../../../config/sections/cluster.ts"
import { httpDefaults } from "../../../config/sections/http.ts"
import { defaultWebSocketListener, type ListenerSettings, type Settings } from "../../../config/Settings.ts"
import { settingAt } from "../../../config/stored/keys.ts"
import { accessErrors, certificateErrors, featureErrors } from "./fileErrors.ts"
import type { SettingsHost } from "./SettingsHost.ts"

/** The ports that this process has open. A listener may take over a port from another one of its kind. */
export interface OpenPorts {
  readonly mqtt: ReadonlyArray<number>
  readonly http: ReadonlyArray<number>
}

const isAsked = (listener: ListenerSettings): boolean => listener.enabled && listener !== defaultWebSocketListener

/** A listener that an operator has stopped counts too. */
export const portsOf = ({ currentSettings, httpAddresses, listeners }: SettingsHost): OpenPorts => ({
  mqtt: [...currentSettings.listeners.filter(isAsked), ...listeners.list().filter(({ status }) => status === "running")]
    .map(({ port }) => port),
  http: httpAddresses.map(({ port }) => port)
})

/** Without `open` it tries no port. */
export const nodeErrors = Effect.fnUntraced(function* (
  settings: Settings,
  open?: OpenPorts
): Effect.fn.Return<ReadonlyArray<KeyError>> {
  return [
    ...(yield* accessErrors(settings)).map((error) => atOwnSetting(catalogOf(settings), error)),
    ...yield* certificateErrors(settings),
    ...(yield* featureErrors(settings, "apply")).map(({ key, message }) => ({ key, message })),
    ...(open === undefined ? [] : yield* portErrors(settings, open))
  ]
})

/** The error of an authenticator may be about a named table. A form shows it at that field. */
const atOwnSetting = (catalog: Catalog, error: KeyError): KeyError => {
  const [, key = "", message = ""] = /^(\w+\.[\w-]+\.\w+): (.*)$/s.exec(error.message) ?? []
  return settingAt(catalog, key) === undefined ? error : { key, message }
}

const turnAway: TcpHandlers<void> = { open: (socket) => socket.destroy(), data() {}, drain() {}, close() {} }

/**
 * Holds all ports at the same time, so that two parts cannot count on the same one. The port of the cluster is open
 * already unless the node starts, and the broker goes on without a default listener. So their failures do not count.
 */
const portErrors = (settings: Settings, open: OpenPorts): Effect.Effect<ReadonlyArray<KeyError>> => {
  const { cluster, http, listeners, node: { worker } } = settings
  const ofCluster = isClustered(cluster) ? [clusterListensOn(cluster)] : []
  const ofHttp = worker > 1 ? [] : enabledHttpListeners(settings)
  const tried = [
    ...ofCluster.map(({ host, port }) => Effect.ignore(tryPort("cluster", { address: host, port }, [], false))),
    ...listeners.filter(({ enabled }) => enabled).map((one) => {
      const held = tryPort(`listeners.${one.name}`, one, open.mqtt, worker > 0)
      return isAsked(one) ? held : Effect.ignore(held)
    }),
    ...ofHttp.filter(({ name }) => name !== "http" || http !== httpDefaults)
      .map((one) => tryPort(httpTable(one), one, open.http, false))
  ]
  return Effect.scoped(Effect.map(Effect.partition(tried, (one) => one), ([, errors]) => errors))
}

/** Finds the addresses that no process could listen on. It tries other ports, because a broker may have these. */
export const addressErrors = (settings: Settings): Effect.Effect<ReadonlyArray<KeyError>> => {
  const { cluster, http, listeners, node: { dataDir } } = settings
  const tables = [
    ...listeners.filter(isAsked).map((one) => [`listeners.${one.name}`, one] as const),
    ...enabledHttpListeners(settings).filter(({ name }) => name !== "http" || http !== httpDefaults)
      .map((one) => [httpTable(one), one] as const)
  ]
  const all = tables.map(([table, { address }]) => ({ key: `${table}.address`, address }))
  if (isClustered(cluster)) all.push({ key: "cluster.listen", address: clusterListensOn(cluster).host })
  const tried = Effect.partition(all, ({ address, key }) => {
    const path = unixPath(address)
    const problem = path === undefined
      ? Effect.mapError(
        Effect.scoped(Effect.asVoid(tcp.listen({ address, port: 0, backlog: 1 }, turnAway))),
        ({ detail }) => `${address}: ${detail}`
      )
      : Effect.mapError(inspectSocketPath(path, dataDir), ({ message }) => message)
    return Effect.mapError(problem, (text) => ({ key, message: `cannot listen on ${text}` }))
  })
  return Effect.map(tried, ([, errors]) => errors)
}

/** If this process has the port already, only the address is tried. */
const tryPort = (
  table: string,
  { address, port }: Pick<ListenerSettings, "address" | "port">,
  open: ReadonlyArray<number>,
  reusePort: boolean
): Effect.Effect<unknown, KeyError, Scope.Scope> => {
  if (unixPath(address) !== undefined) return Effect.void
  if (port === 0 && reusePort) {
    return Effect.fail({ key: `${table}.port`, message: "0 does not work with several workers; choose a port" })
  }
  const listening = tcp.listen({ address, port: open.includes(port) ? 0 : port, backlog: 1, reusePort }, turnAway)
  return Effect.mapError(listening, ({ detail, reason }) => ({
    key: `${table}.${reason === "AddressNotAvailable" ? "address" : "port"}`,
    message: `cannot listen on ${hostPort(address, port)}: ${detail}`
  }))
}
