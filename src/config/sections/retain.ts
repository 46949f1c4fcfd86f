// `[retain]`: limits of retained messages.
import { matchesName } from "../../mqtt/topicRelations.ts"
import { duration, integer, mqttText, size } from "../settingCodecs.ts"
import { section, setting, tableList } from "../table.ts"

const lifetime = duration("1s", "3650d", "never")

const expiryFields = {
  filter: setting("filter", "Filter", mqttText, "")`
    A topic filter, as in "sensors/#". Required. It sees the whole topic, with the mount point of a listener or a tenant.`,
  expiryMillis: setting("expiry", "Expiry", lifetime, "never")`
    How long the messages of these topics are retained, {range} or "never".`
}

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
    expiryMillis: setting("expiry", "Expiry of retained messages", lifetime, "never", "uniform")`
      How long a message without a Message Expiry Interval is retained, {range} or "never" (for ever). A change
      applies to the messages that come after it, and to all after a restart.`,
    expiryByTopic: tableList(
      "expiry_by_topic",
      "Expiry by topic",
      "a list of tables with filter and expiry",
      expiryFields,
      "uniform"
    )`
      One table for each topic filter. The first one that matches a topic replaces retain.expiry for it, and a change
      applies in the same way.`,
    mailboxCapacity: setting("mailbox_capacity", "Mailbox capacity", integer(16, 1_048_576), 65_536, "restart")`
      Retained messages that may wait to be handled, {range}. Above it messages are treated as with max_messages.`
  }
})

export type RetainSettings = typeof retain.defaults

/** How long a message without a Message Expiry Interval is retained, in ms. */
export const retainedFor = ({ expiryByTopic, expiryMillis }: RetainSettings, topic: string): number => {
  for (const one of expiryByTopic) if (matchesName(one.filter, topic)) return one.expiryMillis
  return expiryMillis
}
