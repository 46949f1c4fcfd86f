// `[router]`: the table of subscriptions. `[shared]`: how a shared subscription chooses the subscriber for a message.
import { choice, integer } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const router = section({
  fields: {
    maxSubscriptions: setting("max_subscriptions", "Maximum subscriptions", integer(0, 1_000_000_000), 0, "live")`
      Subscriptions of all sessions together, {range}. 0 = as many as fit into half of the memory that
      node.memory_high_watermark allows, with 1 KiB each. A long filter counts as several. Above it: SUBACK 0x97 Quota
      exceeded (3.1.1: 0x80). Other owners have a reserve of 10% if one takes all (docs/reference/limits.md).`,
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

export const shared = section({
  isLive: true,
  fields: {
    strategy: setting("strategy", "Strategy of shared subscriptions", strategies, "round_robin", "uniform")`
      How the broker chooses the member of a shared subscription for a message: "round_robin", "random", "sticky" (the
      same member as long as it is connected), "hash_clientid" (by publisher), "hash_topic" (by topic, which keeps the
      messages of a topic in order) or "local" (members on this node first).`
  }
})

type SharedSettings = typeof shared.defaults
export type SharedStrategy = SharedSettings["strategy"]
