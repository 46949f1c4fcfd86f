// Makes the URLs at which clients on this machine reach a broker.
import type { Broker as Node } from "../app/Broker.ts"
import type { ListenerType } from "../config/Settings.ts"
import { hostPort, unixPath } from "../platform/hostPort.ts"
import { handleListener } from "./HandedStreams.ts"
import type { Broker } from "./LibraryApi.ts"

const schemes: { readonly [Type in ListenerType]: string } = { tcp: "mqtt", tls: "mqtts", ws: "ws", wss: "wss" }

/** A client cannot connect to "all addresses". */
const reachable: ReadonlyMap<string, string> = new Map([["0.0.0.0", "127.0.0.1"], ["::", "::1"]])

/** A Unix socket has the form that MQTT.js reads. */
const urlOf = (scheme: string, { address, port }: { readonly address: string; readonly port: number }, path: string) =>
  unixPath(address) === undefined
    ? `${scheme}://${hostPort(reachable.get(address) ?? address, port)}${path}`
    : `${scheme}+unix://${unixPath(address)}`

export const listenerUrls = (node: Node): Pick<Broker, "httpUrl" | "port" | "url" | "urls"> => {
  const open = node.currentSettings.listeners.flatMap(({ name, path, type }) => {
    const bound = node.addresses.find((one) => one.name === name)
    if (bound === undefined || name === handleListener) return []
    const [first = ""] = type === "ws" || type === "wss" ? [path].flat() : []
    return [{ name, port: bound.port, url: urlOf(schemes[type], bound, first) }]
  })
  const [http] = node.httpAddresses
  return {
    url: open[0]?.url ?? "",
    port: open[0]?.port ?? 0,
    urls: Object.fromEntries(open.map(({ name, url }) => [name, url])),
    httpUrl: http && urlOf(http.isEncrypted ? "https" : "http", http, http.path)
  }
}
