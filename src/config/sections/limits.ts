// `[limits]`: how fast clients may connect and publish.
import { choice, integer, size } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

const GIB = 1024 * 1024 * 1024

export interface LimitsSettings {
  /** PUBLISH packets per second of one connection, 0 to 10,000,000; 0 = no limit. */
  readonly messageRate: number
  /**
   * Packets that a client may send at once after a pause, 0 to 10,000,000. 0 = as many as the rate allows in one
   * second.
   */
  readonly messageBurst: number
  /** Bytes of PUBLISH packets per second of one connection, 0 to 1 GiB; 0 = no limit. */
  readonly byteRate: number
  /** Bytes that a client may send at once after a pause, 0 to 1 GiB. 0 = as many as the rate allows in one second. */
  readonly byteBurst: number
  /**
   * The reaction to a client above a limit: the broker reads it more slowly, rejects its messages (0x97), or
   * disconnects it (0x97).
   */
  readonly whenExceeded: "slow" | "refuse" | "disconnect"
  /**
   * New connections per second from one address (IPv6: from one /64 network), 0 to 1,000,000; 0 = no limit. Above it:
   * CONNACK 0x9F (3.x: 3).
   */
  readonly connectionRatePerAddress: number
  /**
   * Connections that an address may open at once after a pause, 0 to 1,000,000. 0 = as many as the rate allows in one
   * second.
   */
  readonly connectionBurstPerAddress: number
  /**
   * Addresses whose rate is remembered, 16 to 10,000,000. Above it the address that was inactive longest is forgotten.
   */
  readonly trackedAddresses: number
}

export const limitsDefaults: LimitsSettings = {
  messageRate: 0,
  messageBurst: 0,
  byteRate: 0,
  byteBurst: 0,
  whenExceeded: "slow",
  connectionRatePerAddress: 0,
  connectionBurstPerAddress: 0,
  trackedAddresses: 65_536
}

/** The limits of one client. A zone may change them. */
export const clientLimits: Fields<
  Pick<LimitsSettings, "messageRate" | "messageBurst" | "byteRate" | "byteBurst" | "whenExceeded">
> = {
  messageRate: ["message_rate", integer(0, 10_000_000)],
  messageBurst: ["message_burst", integer(0, 10_000_000)],
  byteRate: ["byte_rate", size(0, GIB)],
  byteBurst: ["byte_burst", size(0, GIB)],
  whenExceeded: ["when_exceeded", choice(["slow", "refuse", "disconnect"])]
}

export const limits: Fields<LimitsSettings> = {
  ...clientLimits,
  connectionRatePerAddress: ["connection_rate_per_address", integer(0, 1_000_000)],
  connectionBurstPerAddress: ["connection_burst_per_address", integer(0, 1_000_000)],
  trackedAddresses: ["tracked_addresses", integer(16, 10_000_000)]
}
