// Makes the CONNECT for a peer from the settings of the bridge. The bridge and `emqttd bridge test` use it. Pure.
import type { BridgeSettings } from "../config/Settings.ts"
import type { ClientWill } from "../mqtt/encodeClient.ts"
import type { PeerAccess } from "./peerAccess.ts"
import { peerLimits } from "../config/peerLimits.ts"

/** The fields of the CONNECT for the peer. */
export interface PeerLogin {
  readonly version: 4 | 5
  /** Sets bit 7 of the protocol level, which tells a broker with 3.1.1 that this client is a bridge. */
  readonly asBridge: boolean
  readonly clientId: string
  readonly username: string | undefined
  readonly password: string | undefined
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  readonly sessionExpirySeconds: number
  readonly will: ClientWill | undefined
}

export type PeerWay = Pick<PeerLogin, "version" | "asBridge">

/** The bridge tries these MQTT versions in this order. With 3.1.1 it first sets the bridge bit. */
const ways = [
  { version: 5, asBridge: false },
  { version: 4, asBridge: true },
  { version: 4, asBridge: false }
] as const

export const waysTo = ({ peer, protocol }: BridgeSettings): ReadonlyArray<PeerWay> => {
  const { knowsBridgeBit, speaksMqtt5 } = peerLimits(peer)
  const usable = ways.filter(({ asBridge, version }) => {
    if (version === 5) return protocol !== "3.1.1" && speaksMqtt5
    return protocol !== "5" && (!asBridge || knowsBridgeBit)
  })
  return usable.length === 0 ? ways.slice(0, 1) : usable
}

/** The payload of the status topics, as Mosquitto's bridges write it. */
export const statusPayload = (isConnected: boolean): Buffer => Buffer.from(isConnected ? "1" : "0")

/** True if the peer gets the status of the bridge. Some services take no wills. */
export const hasStatus = ({ peer, remoteStatusTopic }: BridgeSettings): boolean =>
  remoteStatusTopic !== "" && peerLimits(peer).willAvailable

/** Without a `way`, it uses the first version of MQTT that the bridge tries. */
export const loginOf = (
  settings: BridgeSettings,
  way: PeerWay | undefined,
  clientId: string,
  { password, username }: Pick<PeerAccess, "password" | "username">
): PeerLogin => ({
  ...(way ?? ways[0]),
  clientId,
  username,
  password,
  cleanStart: settings.cleanStart,
  keepAliveSeconds: Math.round(settings.keepAliveMillis / 1000),
  sessionExpirySeconds: Math.min(Math.round(settings.sessionExpiryMillis / 1000), 0xffff_ffff),
  // The will tells subscribers at the peer that the bridge is disconnected, even after a crash.
  will: hasStatus(settings)
    ? { topic: settings.remoteStatusTopic, payload: statusPayload(false), qos: 1, retain: true, properties: [] }
    : undefined
})
