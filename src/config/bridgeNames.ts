// The names under which the sessions of a bridge are known within the broker. Pure.
import { kindOf } from "./sessionIds.ts"

/** Each bridge has its own zone. Its name cannot clash with any [zones.<name>]. */
export const bridgeZone = (bridge: string): string => `bridge:${bridge}`

export const isBridgeZone = (zone: string): boolean => kindOf(zone) === "bridge"

/** Limit of the setting `connections`. */
export const mostBridgeConnections = 64

/** The client id of a session of this bridge. Each of its connections has one. The first connection has the number 0. */
export const bridgeClientId = (bridge: string, connection: number): string =>
  connection === 0 ? `bridge:${bridge}` : `bridge:${bridge}:${connection + 1}`

/** The client id at the remote broker if the settings have none. `identity` is the name of the broker or cluster. */
export const remoteClientId = (identity: string, bridge: string): string => `emqttd-${identity}-${bridge}`

/** Takes the id of a session or the publisher of a message, and never a client id from outside. */
export const isOfAnyBridge = (clientId: string): boolean => kindOf(clientId) === "bridge"

export const isOfBridge = (clientId: string, bridge: string): boolean =>
  isOfAnyBridge(clientId) && (clientId === `bridge:${bridge}` || clientId.startsWith(`bridge:${bridge}:`))
