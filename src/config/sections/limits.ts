// `[limits]`: how fast clients may connect and publish.
import { choice, integer, size } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

/** The limits of one client. A zone may change them. */
export const clientLimits = {
  messageRate: setting("message_rate", integer(0, 10_000_000), 0)`
    PUBLISH packets per second of one connection, {range}; 0 = no limit. when_exceeded says what happens above it.`,
  messageBurst: setting("message_burst", integer(0, 10_000_000), 0)`
    Packets that a client may send at once after a pause, {range}. 0 = those of one second. The broker always allows at
    least a fifth of message_rate.`,
  byteRate: setting("byte_rate", size("0B", "1GiB"), "0B")`
    Bytes of PUBLISH packets per second of one connection, {range}; "0B" = no limit. A single packet may be larger, but
    then the client has to wait longer before the next one.`,
  byteBurst: setting("byte_burst", size("0B", "1GiB"), "0B")`
    Bytes that a client may send at once after a pause, {range}. "0B" = those of one second.`,
  whenExceeded: setting("when_exceeded", choice(["slow", "refuse", "disconnect"]), "slow")`
    "slow": the broker stops reading from the client until the client is within its rate again. TCP slows the client
    down, no message is lost, and its keep alive does not expire. "refuse": the broker drops messages above the rate: it
    neither delivers nor retains them. MQTT 5 clients get PUBACK or PUBREC 0x97 Quota exceeded with QoS 1 and 2. 3.x
    clients cannot be told, so with QoS 1 and 2 they are disconnected. "disconnect": DISCONNECT 0x97 (3.x: closed).`
}

export const limits = section({
  isLive: true,
  explanation: `
    How fast clients may connect and publish. SIGHUP also changes these limits for connected clients.`,
  fields: {
    ...clientLimits,
    connectionRatePerAddress: setting("connection_rate_per_address", integer(0, 1_000_000), 0)`
      New connections per second from one address (IPv6: from one /64 network) on all listeners together, {range}; 0 =
      no limit. Above it: CONNACK 0x9F Connection rate exceeded (3.x: 3). With TLS the connection is closed before the
      handshake. A load balancer without PROXY protocol counts as one address.`,
    connectionBurstPerAddress: setting("connection_burst_per_address", integer(0, 1_000_000), 0)`
      Connections that an address may open at once after a pause, {range}. 0 = those of one second.`,
    trackedAddresses: setting("tracked_addresses", integer(16, 10_000_000), 65_536)`
      Addresses whose rate is remembered, {range}, about 200 bytes each. Above it the address that was inactive longest
      is forgotten.`
  }
})

export type LimitsSettings = typeof limits.defaults
