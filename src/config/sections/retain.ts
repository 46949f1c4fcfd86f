// `[retain]`: limits of retained messages.
import type { Fields } from "../table.ts"
import { duration, integer, size } from "../settingCodecs.ts"

export interface RetainSettings {
  /**
   * Number of retained messages, 0 to 100,000,000. When it is reached, a message for a new topic is rejected with 0x97
   * in PUBACK or PUBREC. Messages with QoS 0 or from 3.x clients are delivered but not retained, and counted.
   */
  readonly maxMessages: number
  /** Bytes of one payload, 0 to 256 MiB. Larger messages are treated as with `maxMessages`. */
  readonly maxPayloadBytes: number
  /**
   * Bytes of all packets, 0 to 1 TiB, but at most half of what node.memory_high_watermark allows. Above it messages are
   * treated as with `maxMessages`.
   */
  readonly maxTotalBytes: number
  /** Lifetime of a retained message without Message Expiry Interval. Infinity = for ever. */
  readonly expiryMillis: number
  /**
   * Retained messages that may wait to be handled, 16 to 1,048,576. Above it messages are treated as with
   * `maxMessages`.
   */
  readonly mailboxCapacity: number
}

const MIB = 1024 * 1024

export const retainDefaults: RetainSettings = {
  maxMessages: 1_000_000,
  maxPayloadBytes: 16 * MIB,
  maxTotalBytes: 1024 * MIB,
  expiryMillis: Infinity,
  mailboxCapacity: 65_536
}

export const retain: Fields<RetainSettings> = {
  maxMessages: ["max_messages", integer(0, 100_000_000)],
  maxPayloadBytes: ["max_payload", size(0, 256 * MIB)],
  maxTotalBytes: ["max_total", size(0, 1024 * 1024 * MIB)],
  expiryMillis: ["expiry", duration({ minimum: "1s", maximum: "3650d", never: true })],
  mailboxCapacity: ["mailbox_capacity", integer(16, 1_048_576)]
}
