// `[queue]`: messages that wait for clients.
import type { Fields } from "../table.ts"
import { choice, integer, size, truth } from "../settingCodecs.ts"

export type WhenQueueFull = "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest"

export interface QueueSettings {
  /**
   * Waiting messages of one session, without those in flight. 1 to 10,000,000. At this limit, `whenFull` applies, and
   * dropped messages are counted.
   */
  readonly capacity: number
  /**
   * Bytes of the waiting packets of one session, in memory or on disk. 64 KiB to 1 TiB. At this limit, `whenFull`
   * applies, and dropped messages are counted. A single message always fits.
   */
  readonly maxBytes: number
  /**
   * Memory for the waiting messages of all sessions, 0 to 1 TiB. 0 = a third of what node.memory_high_watermark allows.
   * At this limit, the sessions with the most messages leave them on disk, or drop some as `whenFull` says. Dropped
   * messages are counted.
   */
  readonly maxMemoryBytes: number
  readonly whenFull: WhenQueueFull
  /** True if QoS 0 messages are kept while the client is offline. */
  readonly storeQoS0: boolean
}

const KIB = 1024
const GIB = 1024 * 1024 * 1024

export const queueDefaults: QueueSettings = {
  capacity: 1000,
  maxBytes: GIB,
  maxMemoryBytes: 0,
  whenFull: "drop_oldest_qos0_first",
  storeQoS0: true
}

/** The limits of one session. A zone may change them. */
export const sessionQueue: Fields<Omit<QueueSettings, "maxMemoryBytes">> = {
  capacity: ["capacity", integer(1, 10_000_000)],
  maxBytes: ["max_bytes", size(64 * KIB, 1024 * GIB)],
  whenFull: ["when_full", choice(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"])],
  storeQoS0: ["store_qos0", truth]
}

export const queue: Fields<QueueSettings> = {
  ...sessionQueue,
  maxMemoryBytes: ["max_memory", size(0, 1024 * GIB)]
}
