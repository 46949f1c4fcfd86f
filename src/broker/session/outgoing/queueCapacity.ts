// Decides how many messages a queue may hold if `queue.capacity` is 0, which is the default. Pure.
// Each queue has a base capacity. Stored messages need no memory, so a million of them fit. QueueEviction.ts shortens a
// queue that fills the disk. Other messages exceed the base capacity only for a burst, while their client is there.
// QueuedMemory.ts bounds their memory. A queue that may not grow keeps what it holds.
import { baseCapacity, storedCapacity } from "../../../config/sections/queue.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { Ledger } from "../../../metrics/ledger/Ledger.ts"
import { noOwner, type Owner } from "../../../metrics/ledger/Owner.ts"
import { headroomOf } from "../../../store/Space.ts"
import type { SpaceBudget } from "../../../store/SpaceBudget.ts"
import { costOf } from "./MemoryHolder.ts"

/** Limit for the `costOf` one queue. Without it, one stalled client on a large machine would slow down the collector. */
export const burstBytes = 256 * 1024 * 1024
export const burstCapacity = Math.floor(burstBytes / costOf(0, 1))

/** The grace period: a queue still grows for this long after its client has left. */
export const graceMillis = 5 * 60_000

/** A queue may take this part of the store's free space. So each further queue gets less (dynamic threshold). */
const partOfFreeSpace = 1 / 4
/** Size in bytes of a delivery in the store, without its packet. */
const storedOverhead = 32

export interface CapacityParts {
  readonly settings: Pick<Settings, "queue">
  readonly scheduler: { readonly now: number }
  readonly budget: Pick<SpaceBudget, "limitBytes" | "shareBytes" | "usedBytes">
  readonly ledger: Ledger
}

export interface QueueClient {
  readonly connected: boolean
  /** When the grace period began, by the broker's clock. Undefined: it has none. */
  readonly awaitedSince?: number
  readonly owner?: Owner
}

/** The messages that wait in a queue, in memory and on disk, and those of them that the store has. */
export interface QueueLoad {
  readonly queuedMessages: number
  readonly queuedBytes: number
  readonly storedMessages: number
  readonly storedBytes: number
}

export const noLoad: QueueLoad = { queuedMessages: 0, queuedBytes: 0, storedMessages: 0, storedBytes: 0 }

export const isPresent = ({ connected, awaitedSince = -Infinity }: QueueClient, now: number): boolean =>
  connected || now - awaitedSince < graceMillis

/** True if the queue holds more than `factor` times the most that it can grow to. */
export const exceedsBurst = (messages: number, bytes: number, factor = 1): boolean =>
  messages >= factor * baseCapacity && costOf(bytes, messages) > factor * burstBytes

/** True if the messages in memory may exceed the base capacity. */
export const mayGrow = ({ scheduler }: CapacityParts, client: QueueClient, messages: number, bytes: number): boolean =>
  isPresent(client, scheduler.now) && !exceedsBurst(messages, bytes)

/** The approximate size in the store. */
export const storedSizeOf = (load: Pick<QueueLoad, "storedBytes" | "storedMessages">): number =>
  load.storedBytes + load.storedMessages * storedOverhead

/** An eviction drops the oldest messages. A queue that has to keep just those stops growing above its share. */
const hasDiskRoom = ({ budget }: CapacityParts, client: QueueClient, load: QueueLoad) => {
  const { limitBytes, shareBytes, usedBytes } = budget
  if (limitBytes === Infinity || storedSizeOf(load) <= shareBytes) return true
  const reserveBytes = client.connected ? headroomOf(limitBytes) / 2 : limitBytes / 2
  return storedSizeOf(load) <= Math.max(0, limitBytes - reserveBytes - usedBytes) * partOfFreeSpace
}

/** Abandoned sessions leave half of a quota to the other clients of their owner. */
const hasQuotaRoom = ({ ledger, scheduler }: CapacityParts, client: QueueClient): boolean => {
  if (!ledger.hasQuota.queued_bytes || isPresent(client, scheduler.now)) return true
  const { owner = noOwner } = client
  return ledger.held.queued_bytes.of(owner) <= ledger.quotaOf("queued_bytes", owner) / 2
}

/** The number of stored messages up to which a queue with this load may grow for this client. */
export const storedCapacityOf = (parts: CapacityParts, client: QueueClient, load: QueueLoad): number => {
  const keepsOldest = parts.settings.queue.whenFull === "drop_newest"
  return hasQuotaRoom(parts, client) && (!keepsOldest || hasDiskRoom(parts, client, load))
    ? storedCapacity
    : baseCapacity
}

/** The number of messages that this member may cover of a group's queue. `isStored`: the store keeps them for it. */
export const capacityOf = (parts: CapacityParts, client: QueueClient, load: QueueLoad, isStored: boolean): number => {
  const { capacity } = parts.settings.queue
  if (capacity > 0) return capacity
  if (isStored) return storedCapacityOf(parts, client, load)
  return mayGrow(parts, client, load.queuedMessages, load.queuedBytes) ? burstCapacity : baseCapacity
}
