// `[session]` and `[will]`: state that outlives a connection.
import { duration, integer } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const session = section({
  isLive: true,
  fields: {
    persistentExpiryMillis: setting(
      "persistent_expiry",
      "Session expiry for MQTT 3",
      duration("1s", "3650d", "never"),
      "90d",
      "uniform"
    )`
      How long the broker keeps the session of an offline MQTT 3.1 or 3.1.1 client, {range} or "never". After this
      time it deletes the client's subscriptions and queued messages. Only clients that connect with clean session 0
      have such a session.

      session.max_expiry also limits this time. MQTT 5 clients choose the time themselves. A new value applies to
      existing sessions too: after you lower it to "7d", those of offline clients have at most 7 more days.`,
    maxExpiryMillis: setting(
      "max_expiry",
      "Maximum session expiry",
      duration("0s", "3650d", "never"),
      "never",
      "uniform"
    )`
      The longest time for which the broker keeps the session of an offline client, {range} or "never" for no limit.
      An MQTT 5 client that requests a longer Session Expiry Interval gets this value.`,
    maxInflight: setting("max_inflight", "Maximum messages in flight", integer(0, 65_535), 0)`
      How many QoS 1 and 2 messages the broker sends to one client before it waits for an acknowledgement, {range}; 0
      = automatic. Further messages wait in the queue. Raise it for a fast client on a link with a long round trip.

      A client gets at most this many messages for each round trip, and never more than its own Receive Maximum. With
      0, the broker uses the Receive Maximum of an MQTT 5 client, up to 1,024. It uses 32 for MQTT 3 clients, and for
      clients that send no Receive Maximum or 65,535. It raises those 32 up to 1,024 for a client that pauses and then
      acknowledges all messages at once, as a collector does after it has written a batch.`,
    maxAwaitingPubrel: setting("max_awaiting_pubrel", "Maximum open QoS 2 messages", integer(1, 65_535), 65_535)`
      QoS 2 messages of one connection between PUBREC and PUBREL, {range}. The default allows all. With a lower value, a
      client that exceeds it is disconnected (MQTT 5: 0x93 Receive Maximum exceeded). connection.receive_maximum cannot
      be higher than this. Exchanges of earlier connections do not count. If a session has more than this at a
      reconnect, the broker forgets and counts those that its last connection left untouched.`,
    awaitPubrelTimeoutMillis: setting("await_pubrel_timeout", "Time limit for PUBREL", duration("1s", "24h"), "5m")`
      When a connection has reached that limit, the broker drops those of its QoS 2 exchanges that have waited for
      PUBREL longer than this time, {range}. Each is counted. Short values weaken "exactly once" for clients that repeat
      late.`,
    retryIntervalMillis: setting("retry_interval", "Retry interval", duration("1s", "1h", "0s"), "0s")`
      The time after which an unacknowledged message is sent again. "0s": an unacknowledged message is sent again only
      when its client reconnects, as MQTT 5 requires. {range}: 3.1 and 3.1.1 clients get it again on the same
      connection after this time. Use this only for old clients that lose messages.`,
    maxSubscriptions: setting(
      "max_subscriptions",
      "Maximum subscriptions per session",
      integer(1, 1_000_000),
      100_000,
      "uniform"
    )`
      Subscriptions of one session, {range}. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80).`,
    maxSessions: setting("max_sessions", "Maximum sessions", integer(0, 100_000_000), 0)`
      Sessions with and without a connected client, {range}, on this node. 0 = as many as fit into the memory that
      node.memory_high_watermark allows, with 9 KiB each beyond the first 64 MiB, and at least 1,000. At this limit, a
      client that needs a new session gets CONNACK 0x97 Quota exceeded (3.x: 3). Other owners have a reserve of 10% if
      one takes all (docs/reference/limits.md).`,
    mailboxCapacity: setting("mailbox_capacity", "Mailbox capacity", integer(512, 1_048_576), 4_096)`
      Messages on their way from publishers to one session's queue, {range}. At this number the session runs before
      any other publisher. If over 500,000 arrive at once, and over twice this number, the broker refuses the
      publishers of further ones. It drops and counts those that it cannot refuse, such as messages with QoS 0.`
  }
})

export const will = section({
  isLive: true,
  fields: {
    maxDelayMillis: setting("max_delay", "Maximum will delay", duration("0s", "3650d", "never"), "never", "uniform")`
      The longest Will Delay Interval, {range} or "never" (any). A longer one is reduced to it.`
  }
})
