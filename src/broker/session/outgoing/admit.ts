// Admission control: decides whether a queue keeps a new message, drops an old one for it, or refuses it. Pure.
// It serves sessions and the sub-queues of shared groups, with and without a backlog on disk. OutgoingQueue.ts owns the
// limits, and Outgoing.ts carries the verdict out. A limit of Infinity means that the queue has no such limit now.

/**
 * Says which message the queue drops if a new one comes while it is full:
 * - `drop_oldest_qos0_first`: the oldest QoS 0 message, or the oldest if there is none
 * - `drop_oldest`: the oldest message
 * - `drop_newest`: the message that came
 */
export type WhenFull = "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest"

export type LimitKey = "queue.capacity" | "queue.max_bytes"

/** The limits of a queue, and what it has in memory. */
export interface QueueState {
  readonly capacity: number
  readonly maxBytes: number
  readonly whenFull: WhenFull
  readonly closedBy: LimitKey | null
  readonly dropsQos0First: boolean
  readonly size: number
  readonly qos0Size: number
  readonly bytes: number
}

/** `excess` counts the messages that are dropped, but still part of `size`. */
interface BacklogState {
  readonly size: number
  readonly excess: number
  readonly bytes: number
}

interface Arrival {
  readonly message: { readonly qos: number }
  readonly route: { readonly qos: number }
  /** Null: the message is not stored. */
  readonly record: object | null
}

/** After each `drop` verdict the queue keeps the new message. After `refuseAtOnce` it stays as it is. */
export type Verdict =
  | "keep"
  | "dropOldest"
  | "dropOldestQos0"
  | "dropOldestStored"
  | "dropOldestOfKind"
  | "refuse"
  | "refuseAtOnce"

/**
 * With the automatic capacity, a durable session has two kinds of messages: stored ones and those with QoS 0. Neither
 * kind pushes the other out. `kindCapacity` is then the limit for the kind of the new message.
 */
export const admit = (
  queue: QueueState,
  backlog: BacklogState | null,
  { message, record, route }: Arrival,
  kindCapacity = Infinity
): Verdict => {
  if (queue.closedBy !== null) return "refuseAtOnce"
  const { capacity, dropsQos0First, qos0Size, size } = queue
  const keepsOldest = queue.whenFull === "drop_newest"
  const stored = size - qos0Size + (backlog === null ? 0 : backlog.size - backlog.excess)
  if ((record === null ? qos0Size : stored) >= kindCapacity) return keepsOldest ? "refuseAtOnce" : "dropOldestOfKind"

  const joinsBacklog = backlog !== null && record !== null
  if ((joinsBacklog ? size + backlog.size : size) < capacity) return "keep"
  if (joinsBacklog) {
    // Messages with QoS 0 pass the backlog, also beyond the capacity. Dropping one of those would free no place.
    if (stored >= capacity) return keepsOldest ? "refuse" : "dropOldestStored"
    if (dropsQos0First && qos0Size > 0) return "dropOldestQos0"
  } else if (capacity === 0) return "refuse"
  else if (dropsQos0First) {
    const isQos0 = message.qos === 0 || route.qos === 0
    if (isQos0 && qos0Size === 0) return "refuse"
    if (!isQos0 && qos0Size > 0) return "dropOldestQos0"
  }
  return keepsOldest ? "refuse" : "dropOldest"
}

/**
 * The limit in bytes for a message that joins the backlog. It is a second step, because a QoS 0 message that `admit`
 * drops frees bytes. A queue in memory takes the message first, and is shortened afterwards.
 */
export const admitBytes = (
  queue: QueueState,
  backlog: BacklogState,
  bytes: number
): "keep" | "dropOldest" | "refuse" => {
  if (queue.bytes + backlog.bytes + bytes <= queue.maxBytes) return "keep"
  return queue.whenFull === "drop_newest" ? "refuse" : "dropOldest"
}
