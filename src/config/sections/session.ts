// `[session]`: state that outlives a connection.
import type { Fields } from "../table.ts"
import { duration, integer } from "../settingCodecs.ts"

export interface SessionSettings {
  /**
   * How long a session of an MQTT 3.x client with clean session 0 lives after the connection ends, at most
   * `maxExpiryMillis`. Infinity = for ever.
   */
  readonly persistentExpiryMillis: number
  /** The longest Session Expiry Interval that is granted and told in CONNACK. Infinity = any. */
  readonly maxExpiryMillis: number
  /**
   * Unacknowledged QoS 1 and 2 messages sent to a client, 1 to 65535, or its Receive Maximum if that is smaller. Others
   * wait in the queue.
   */
  readonly maxInflight: number
  /**
   * QoS 2 messages of a client between PUBREC and PUBREL, 1 to 65535. Above it the connection is closed. MQTT 3.x has
   * no such limit, so by default all are allowed. MQTT 5 clients must respect `receiveMaximum` (0x93).
   */
  readonly maxAwaitingPubrel: number
  /** When the limit is reached, exchanges older than this are dropped and counted. 1 s to 24 h. */
  readonly awaitPubrelTimeoutMillis: number
  /**
   * Time after which a message is sent again on the same connection, for MQTT 3.x clients only. 1 s to 1 h; 0 = never.
   * MQTT 5 forbids it.
   */
  readonly retryIntervalMillis: number
  /** Subscriptions of one session, 1 to 1,000,000. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80). */
  readonly maxSubscriptions: number
  /** Sessions of the node, 1 to 100,000,000. Above it a new client gets CONNACK 0x97 Quota exceeded (3.x: 3). */
  readonly maxSessions: number
  /**
   * Deliveries that may wait to be handled, 512 to 1,048,576. At this limit, the session runs next. At twice this
   * number new deliveries are dropped and counted.
   */
  readonly mailboxCapacity: number
}

const MINUTE = 60_000
const DAY = 24 * 3_600_000

export const sessionDefaults: SessionSettings = {
  persistentExpiryMillis: 90 * DAY,
  maxExpiryMillis: Infinity,
  maxInflight: 32,
  maxAwaitingPubrel: 65_535,
  awaitPubrelTimeoutMillis: 5 * MINUTE,
  retryIntervalMillis: 0,
  maxSubscriptions: 100_000,
  maxSessions: 1_000_000,
  mailboxCapacity: 4096
}

export const session: Fields<SessionSettings> = {
  persistentExpiryMillis: ["persistent_expiry", duration({ minimum: "1s", maximum: "3650d", never: true })],
  maxExpiryMillis: ["max_expiry", duration({ minimum: "0s", maximum: "3650d", never: true })],
  maxInflight: ["max_inflight", integer(1, 65_535)],
  maxAwaitingPubrel: ["max_awaiting_pubrel", integer(1, 65_535)],
  awaitPubrelTimeoutMillis: ["await_pubrel_timeout", duration({ minimum: "1s", maximum: "24h" })],
  retryIntervalMillis: ["retry_interval", duration({ minimum: "1s", maximum: "1h", zero: true })],
  maxSubscriptions: ["max_subscriptions", integer(1, 1_000_000)],
  maxSessions: ["max_sessions", integer(1, 100_000_000)],
  mailboxCapacity: ["mailbox_capacity", integer(512, 1_048_576)]
}
