// `[router]`: the table of subscriptions. `[shared]`: how shared groups hand out their messages.
import { choice, duration, integer, mqttText, textList } from "../settingCodecs.ts"
import { section, setting, tableList, type ValuesOf } from "../table.ts"

export const router = section({
  fields: {
    maxSubscriptions: setting("max_subscriptions", "Maximum subscriptions", integer(0, 1_000_000_000), 0, "live")`
      Subscriptions of all sessions together, {range}. 0 = as many as fit into half of the memory that
      node.memory_high_watermark allows, with 1 KiB each. A long filter counts as several. Above it: SUBACK 0x97 Quota
      exceeded (3.1.1: 0x80). Other owners have a reserve of 10% if one takes all (docs/reference/limits.md).`,
    copyPerSubscription: setting(
      "copy_per_subscription",
      "Clients that get a copy per subscription",
      textList("patterns of client IDs"),
      ["*"],
      "live",
      "uniform"
    )`
      The client IDs that get a copy of a message for each Subscription Identifier of their matching
      subscriptions. A * stands for any text. Other clients get one packet with all identifiers. MQTT 5 allows both, but
      some libraries read only one identifier of a packet.`,
    topicCache: setting("topic_cache", "Cached topics", integer(256, 16_777_216), 65_536)`
      Topics whose subscribers are cached, {range} (rounded up to a power of two), about 300 bytes each. Other topics
      also work, but each message needs a new search.`,
    mailboxCapacity: setting("mailbox_capacity", "Mailbox capacity", integer(16, 1_048_576), 65_536)`
      SUBSCRIBE and UNSUBSCRIBE requests of all clients that may wait, {range}. Above it a SUBSCRIBE gets SUBACK 0x83
      (3.1.1: 0x80). An UNSUBSCRIBE is always accepted.`,
    bridgedMessages: setting(
      "bridged_messages",
      "Remembered bridge messages",
      integer(1_024, 1_000_000_000),
      4_194_304
    )`
      How many of the latest bridged messages the broker remembers to recognize duplicates, {range}, four bytes each. A
      duplicate of an older one counts as new.`
  }
})

const strategies = choice(["random", "round_robin", "sticky", "hash_clientid", "hash_topic", "local"])

const policyFields = {
  name: setting("name", "Group", mqttText, "")`
    The name of the shared group. Required. It is "workers" for $share/workers/jobs, and "$queue" for $queue/jobs. A *
    at the end stands for any text.`,
  ackTimeoutMillis: setting("ack_timeout", "Acknowledgement timeout", duration("1s", "7d", "never"), "never")`
    How long a member may leave its oldest job unacknowledged, {range}. Then the broker disconnects it with 0x83, and
    its QoS 1 jobs return to the group.`,
  maxDeliveries: setting("max_deliveries", "Maximum deliveries", integer(0, 1_000_000), 0)`
    How often a QoS 1 job may be delivered without an acknowledgement, {range}. 0 = no limit. Then it becomes a dead
    letter.`,
  deadLetterTopic: setting("dead_letter_topic", "Dead-letter topic", mqttText, "")`
    Where jobs go that have failed too often, or that a member has rejected. The broker appends
    /GROUP/REASON/ATTEMPTS/ORIGINAL_TOPIC. Without a subscriber, the job stays in the group's queue and raises an alert.
    If this is "", the job becomes one of the broker's own dead letters (docs/guides/dead-letters.md).`
}

export type GroupPolicy = ValuesOf<typeof policyFields>

export const shared = section({
  isLive: true,
  fields: {
    strategy: setting("strategy", "Strategy of shared subscriptions", strategies, "round_robin", "uniform")`
      How the broker chooses the member of a shared subscription for a message: "round_robin", "random", "sticky" (the
      same member as long as it is connected), "hash_clientid" (by publisher), "hash_topic" (by topic, which keeps the
      messages of a topic in order) or "local" (members on this node first).`,
    groups: tableList("groups", "Policies of shared groups", "a list of tables with a name", policyFields)`
      One table for each shared group whose jobs get a timeout, a delivery limit or a dead-letter topic
      (docs/guides/job-queue.md). The first table whose name matches applies.`
  }
})

type SharedSettings = typeof shared.defaults
export type SharedStrategy = SharedSettings["strategy"]
