// How the queue of one session frees memory and disk. Stored messages leave the memory without a loss, and the others are
// dropped. Plain code, called in the session's turn. QueuedMemory.ts and QueueEviction.ts choose the sessions.
import { baseCapacity } from "../../../config/sections/queue.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Backlog } from "./Backlog.ts"
import type { Sender } from "./Backpressure.ts"
import type { DropLog } from "./DropLog.ts"
import type { Exchanges } from "./Exchanges.ts"
import type { InflightWindow } from "./InflightWindow.ts"
import { costOf, littleBytes, MemoryUsage, partOf } from "./MemoryHolder.ts"
import type { OutgoingQueue, QueuedDelivery } from "./OutgoingQueue.ts"
import { burstBytes, type QueueLoad } from "./queueCapacity.ts"

const fewMessages = 32
/** The queue of a bridge or a message rule stays on disk above this many messages, or above `longQueueBytes`. */
const longQueue = 50_000
const longQueueBytes = 64 * 1024 * 1024

/** The parts of an Outgoing that an eviction needs. */
interface Holder extends QueueLoad, Sender {
  readonly services: SessionServices
  readonly session: { readonly clientId: string }
  readonly owner: Owner
  readonly connection: ClientConnection | null
  readonly durable: DurableState | null
  readonly queue: OutgoingQueue
  readonly backlog: Backlog | null
  readonly inflight: InflightWindow
  readonly exchanges: Exchanges
  readonly drops: DropLog
  queuedInMemory(): ReadonlyArray<QueuedDelivery>
  drop(delivery: QueuedDelivery, setting: string): void
  noteDrop(message: Message, route: { readonly qos: number }): void
  forget(record: DurableDelivery | null): void
  leaveOnDisk(durable: DurableState, kept: number): void
}

/** Those on disk go when they are read. */
export const evictStored = (holder: Holder, count: number): void => {
  const { backlog, drops, queue } = holder
  const evicted = Math.min(count, holder.storedMessages)
  if (evicted <= 0) return
  const inMemory = Math.min(evicted, queue.size - queue.qos0Size)
  for (let left = inMemory; left > 0; left--) {
    const oldest = queue.takeOldestAboveQos0()
    if (oldest === undefined) break
    holder.forget(oldest.record)
    drops.nameEvicted(oldest.message, oldest.route)
    holder.noteDrop(oldest.message, oldest.route)
  }
  if (backlog !== null) backlog.excess += evicted - inMemory
  drops.evicted(evicted)
}

/** The memory that the holder could free, and how. `overhead` is in bytes, and cannot be freed. */
export const usageOf = (holder: Holder, overhead: number): MemoryUsage | null => {
  const { backlog, connection, durable, inflight } = holder
  const queued = holder.queuedInMemory()
  if (queued.length + inflight.size + (backlog?.held ?? 0) + overhead === 0) return null
  const usage = new MemoryUsage()
  usage.pinned = overhead
  const add = (message: Message, record: DurableDelivery | null) => {
    if (record !== null && durable !== null) usage.spillable += partOf(message)
    else usage.addDroppable(message)
  }
  for (const { message, record } of queued) add(message, record)
  for (const { message, record } of backlog?.fresh ?? []) add(message, record)
  for (const { message, record } of inflight.unordered()) {
    if (message === null) continue
    if (connection === null) add(message, record)
    else usage.pinned += partOf(message)
  }
  return usage
}

/** A few messages are not worth a read from the store. Bridges and message rules have `leaveLongQueueOnDisk`. */
export const maySpill = ({ backlog, connection, durable, inflight, queue, session }: Holder): boolean => {
  if (connection !== null || durable === null || !isOfClient(session.clientId)) return false
  const stored = queue.size - queue.qos0Size + (backlog?.held ?? 0)
  const bytes = queue.bytes + (backlog?.heldBytes ?? 0) + inflight.bytes
  return stored > fewMessages || (stored > 0 && bytes > littleBytes)
}

/** Drops messages that are not stored. Those in flight go last, and only if the client is away. */
export const dropAbove = (holder: Holder, keptBytes: number): void => {
  const { drops, exchanges, inflight, queue, services: { memory } } = holder
  const mayAbandon = holder.connection === null && inflight.bytes > littleBytes
  const isAbove = () =>
    memory.wantsReclaim && costOf(queue.bytes + (mayAbandon ? inflight.bytes : 0), queue.size) > keptBytes
  while (isAbove()) {
    const dropped = queue.takeExcess(0, 0)
    if (dropped === undefined) break
    holder.drop(dropped, "queue.max_memory")
    memory.backpressure.resume(holder)
  }
  for (const entry of mayAbandon ? inflight.inOrder() : []) {
    if (entry.message === null || entry.record !== null || !isAbove()) continue
    drops.queueFull(entry.message, entry.qos, "queue.max_memory", holder.owner)
    exchanges.track(entry, "queue_full")
    holder.noteDrop(entry.message, entry)
    exchanges.abandon(entry)
  }
}

/** The store needs memory for a burst too. So on a small machine a burst goes to disk before the ledger is full. */
export const spillBurst = (holder: Holder): void => {
  const { backlog, durable, services: { memory, settings }, storedBytes, storedMessages } = holder
  if (durable === null || backlog !== null || settings.queue.capacity > 0) return
  const mostBytes = Math.min(memory.limit / 4, burstBytes)
  if (storedMessages <= 2 * baseCapacity || costOf(storedBytes, storedMessages) <= mostBytes) return
  holder.leaveOnDisk(durable, baseCapacity)
  holder.drops.leftOnDisk(holder.backlog?.size ?? 0)
}

/** A long queue without a client waits on disk. A short one stays in memory, in order with its QoS 0 messages. */
export const spillAbsent = (holder: Holder): void => {
  const { backlog, durable, queue, services: { settings } } = holder
  if (durable === null || settings.queue.capacity > 0) return
  if (backlog === null && queue.size - queue.qos0Size > baseCapacity) holder.leaveOnDisk(durable, 0)
  else if (backlog !== null && backlog.held > fewMessages) backlog.leaveFreshOnDisk()
}

/** For bridges and message rules, whose queues may have millions of messages. Call it at the end of a turn. */
export const leaveLongQueueOnDisk = (holder: Holder): void => {
  const { backlog, durable, queue: { bytes, qos0Size, size } } = holder
  if (durable === null || backlog !== null) return
  const stored = size - qos0Size
  if (stored <= longQueue && (bytes <= longQueueBytes || stored <= qos0Size)) return
  // The oldest messages stay in memory, because they are sent first. Also, a returning node may bring copies of them.
  holder.leaveOnDisk(durable, Math.ceil(Math.min(stored, longQueue) / 10))
}
