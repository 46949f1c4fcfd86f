// `[queue]`: messages that wait for clients.
import { choice, integer, size, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"
import { plainFilters } from "./streams.ts"

export const whenFull = choice(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"])

/** With the automatic capacity, this many messages always fit (session/outgoing/queueCapacity.ts). */
export const baseCapacity = 1_000

/** With the automatic capacity, a queue holds up to this many stored messages. */
export const storedCapacity = 1_000_000

/** The number of messages that always fit. */
export const leastCapacity = ({ capacity }: { readonly capacity: number }): number => capacity || baseCapacity

/** The limits of one session. A zone may change them. */
export const sessionQueue = {
  capacity: setting("capacity", "Maximum queued messages", integer(0, 10_000_000), 0, "uniform")`
    How many messages may wait for one offline or slow client, {range}. At the limit, the broker drops a message as
    queue.when_full says, and counts it. 0 = automatic, which stores up to 1,000,000 messages with QoS 1 and 2 for a
    persistent session or a shared group.

    Messages in flight do not count. With 0, a queue holds 1,000 messages with QoS 0 or for a clean session. While the
    client is connected, and for 5 minutes after that, it may instead hold 256 MiB of them. If the disk runs short,
    a session above its share of the store's budget loses its oldest messages
    (docs/reference/limits.md).`,
  maxBytes: setting("max_bytes", "Maximum queue size", size("64KiB", "1TiB"), "1GiB", "uniform")`
    How many bytes of messages may wait for one client, {range}, in memory and on disk together. At the limit, the
    broker drops a message as queue.when_full says, and counts it. A single message always fits.`,
  whenFull: setting("when_full", "When the queue is full", whenFull, "drop_oldest_qos0_first", "uniform")`
    Which message is dropped when a queue is full. "drop_oldest_qos0_first" drops the oldest QoS 0 message, or the
    oldest of all if there is none. "drop_oldest" drops the oldest message of any QoS. "drop_newest" drops the new
    message, for clients that need the start of a history.

    With "drop_oldest_qos0_first", a shared group drops no message with QoS 1 or 2. The broker refuses its publisher
    instead.`,
  storeQoS0: setting("store_qos0", "Queue QoS 0 messages", trueOrFalse, true, "uniform")`
    Whether the broker queues QoS 0 messages for offline clients. With false, it queues only messages with QoS 1 and 2
    for them.`
}

export const queue = section({
  isLive: true,
  fields: {
    ...sessionQueue,
    latestOnly: setting("latest_only", "Keep only the latest message", plainFilters, [], "uniform")`
      Topic filters for which a queue keeps only the latest message of each topic, such as ["devices/+/setpoint"]. A
      newer message replaces the one that waits for a session, a shared group or a bridge.

      A message in flight stays, and one with QoS 0 never replaces one with QoS 1 or 2. The filters see the whole topic,
      with the mount point of a listener or a tenant. A new filter also applies to the messages that wait already
      (docs/reference/limits.md).`,
    maxMemoryBytes: setting("max_memory", "Memory for queues", size("0B", "1TiB"), "0B")`
      Memory for the waiting messages of all sessions together, {range}. "0B" = a third of the memory that
      node.memory_high_watermark allows. A message counts once, however many sessions wait for it, plus 200 bytes for
      each of them. At this limit, the largest sessions of the largest owners leave their messages on disk and pause. If
      that is not enough, they drop messages according to when_full, and every drop is counted. Packets that clients
      have not read yet may take half of this size, and so may incomplete incoming packets (docs/reference/limits.md).`
  }
})
