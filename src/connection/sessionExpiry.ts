// The Session Expiry Interval of MQTT 5 in ms: how long a session outlives its connection. CONNECT and DISCONNECT ask
// for it.
import type { Settings } from "../config/Settings.ts"
import type { Connect } from "../mqtt/Packet.ts"

const neverExpires = 0xffff_ffff

const millisOf = (seconds: number): number => seconds === neverExpires ? Infinity : seconds * 1000

/** Returns at most `session.max_expiry`. 0xFFFFFFFF seconds mean that the session never expires. */
export const expiryOfInterval = (settings: Settings, seconds: number): number =>
  Math.min(millisOf(seconds), settings.session.maxExpiryMillis)

/**
 * Returns the session expiry that an MQTT 5 client has asked for, in ms. CONNACK tells the client when it gets less.
 */
export const expiryAsked = ({ protocolVersion, sessionExpiryInterval }: Connect): number =>
  protocolVersion !== 5 || sessionExpiryInterval === undefined ? 0 : millisOf(sessionExpiryInterval)
