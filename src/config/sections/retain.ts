// `[retain]`: limits of retained messages.
import { duration, integer, size } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const retain = section({
  isLive: true,
  fields: {
    maxMessages: setting("max_messages", "Maximum retained messages", integer(0, 100_000_000), 1_000_000, "uniform")`
      The number of retained messages, {range}, on this node. At this limit, a message for a new topic is rejected: MQTT 5 clients get
      PUBACK or PUBREC 0x97 Quota exceeded with QoS 1 or 2. If the client cannot be told, the message is delivered but
      not retained, and counted. Existing retained messages can still be replaced and deleted. Other owners have a
      reserve of 10% if one takes all (docs/reference/limits.md).`,
    maxPayloadBytes: setting("max_payload", "Maximum retained payload", size("0B", "256MiB"), "16MiB", "uniform")`
      Bytes of one payload, {range}. Larger messages are treated as with max_messages.`,
    maxTotalBytes: setting("max_total", "Maximum size of all retained messages", size("0B", "1TiB"), "1GiB", "uniform")`
      Bytes of all retained messages together, with topics and properties, {range}. Above it messages are treated
      as with max_messages. The same happens when they take half of the memory that node.memory_high_watermark allows.
      In memory, each takes 768 bytes more, plus 96 per topic level.`,
    expiryMillis: setting(
      "expiry",
      "Expiry of retained messages",
      duration("1s", "3650d", "never"),
      "never",
      "uniform"
    )`
      How long a message without a Message Expiry Interval is retained, {range} or "never" (for ever). A change
      applies to the messages that come after it, and to all after a restart.`,
    mailboxCapacity: setting("mailbox_capacity", "Mailbox capacity", integer(16, 1_048_576), 65_536, "restart")`
      Retained messages that may wait to be handled, {range}. Above it messages are treated as with max_messages.`
  }
})

export type RetainSettings = typeof retain.defaults
