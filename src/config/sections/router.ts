// `[router]`: the table of subscriptions.
import type { Fields } from "../table.ts"
import { integer } from "../settingCodecs.ts"

export interface RouterSettings {
  /**
   * Subscriptions of all sessions, 0 to 1,000,000,000. 0 = as many as fit into half of what node.memory_high_watermark
   * allows, with 1 KiB each. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80).
   */
  readonly maxSubscriptions: number
  /** Topics whose subscribers are cached, 256 to 16,777,216, rounded up to a power of two. */
  readonly topicCache: number
  /**
   * SUBSCRIBE and UNSUBSCRIBE requests that may wait, 16 to 1,048,576. Above it, a SUBSCRIBE gets SUBACK 0x83
   * Implementation specific error (3.1.1: 0x80). An UNSUBSCRIBE is always accepted.
   */
  readonly mailboxCapacity: number
  /**
   * Messages of bridges that are remembered to recognise copies, 1,024 to 1,000,000,000, four bytes each. Above it, a
   * copy of the oldest message counts as new.
   */
  readonly bridgedMessages: number
}

export const routerDefaults: RouterSettings = {
  maxSubscriptions: 0,
  topicCache: 65_536,
  mailboxCapacity: 65_536,
  bridgedMessages: 4_194_304
}

export const router: Fields<RouterSettings> = {
  maxSubscriptions: ["max_subscriptions", integer(0, 1_000_000_000)],
  topicCache: ["topic_cache", integer(256, 16_777_216)],
  mailboxCapacity: ["mailbox_capacity", integer(16, 1_048_576)],
  bridgedMessages: ["bridged_messages", integer(1_024, 1_000_000_000)]
}
