// Finds the simplest way for a client into the broker, for the commands that the page shows.
import { isLoopback } from "../../base/platform/addresses.ts"
import { isTlsType, isWebSocketType } from "../../config/listenerTypes.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import type { JointStatus } from "../../manage/node/api.ts"
import { type ServerIdentity, serverIdentity } from "../slots.ts"
import { login } from "../state/api.ts"
import { useLive } from "../state/live.ts"

export interface Entrance {
  readonly url: string
  /** The URL without a user. */
  readonly address: string
  /** The flags for mosquitto_sub and mosquitto_pub. */
  readonly flags: ReadonlyArray<string>
  readonly host: string
  readonly port: number
  readonly isTls: boolean
  readonly isWebSocket: boolean
  /** True if the listener has TLS, and its certificate is not from a public CA. */
  readonly mayNeedCa: boolean
  readonly needsUser: boolean
  /** True if the listener also accepts other devices, but `address` works only on the broker's machine. */
  readonly hasOtherHosts: boolean
}

/** The simplest type comes first. */
const schemes = new Map([["tcp", "mqtt"], ["tls", "mqtts"], ["ws", "ws"], ["wss", "wss"]])

/** `domain` is a name in the certificate, if that is from a public CA. */
const entranceOf = ({ address, name, port, type }: ListenerStatus, domain: string | undefined): Entrance => {
  const isOnAll = address === "0.0.0.0" || address === "::"
  const host = domain ?? (isOnAll ? location.hostname.replace(/^\[|]$/g, "") : address)
  const { anonymous, paths } = login.value ?? {}
  const needsUser = anonymous !== "anywhere" && !(anonymous === "loopback" && isLoopback(host))
  const isWebSocket = isWebSocketType(type)
  const endpoint = `${host.includes(":") ? `[${host}]` : host}:${port}${isWebSocket ? paths?.[name] ?? "" : ""}`
  const url = `${schemes.get(type)}://${needsUser ? "USER:PASSWORD@" : ""}${endpoint}`
  const mayNeedCa = isTlsType(type) && domain === undefined
  const trust = mayNeedCa ? ["--cafile", "emqttd-ca.crt"] : ["--capath", "/etc/ssl/certs"]
  const flags = [
    "-h",
    host,
    "-p",
    String(port),
    ...type === "tls" ? trust : [],
    ...needsUser ? ["-u", "USER", "-P", "PASSWORD"] : []
  ]
  const hasOtherHosts = isOnAll && isLoopback(host)
  const isTls = isTlsType(type)
  return {
    url,
    address: `${schemes.get(type)}://${endpoint}`,
    flags,
    host,
    port,
    isTls,
    isWebSocket,
    mayNeedCa,
    needsUser,
    hasOtherHosts
  }
}

export const useServerIdentity = (): ServerIdentity => serverIdentity.fills[0]?.() ?? {}

/** The simplest comes first. */
export const useEntrances = (): ReadonlyArray<Entrance> => {
  const open = useLive<JointStatus>("status").value?.listeners.filter(({ port, state }) =>
    state === "running" && port > 0
  )
  const { publicListeners } = useServerIdentity()
  return [...schemes.keys()].flatMap((type) => open?.filter((one) => one.type === type) ?? [])
    .map((one) => entranceOf(one, publicListeners?.find(({ name }) => name === one.name)?.host))
}

/** Undefined while no listener with a port is known. */
export const useEntrance = (): Entrance | undefined => useEntrances()[0]
