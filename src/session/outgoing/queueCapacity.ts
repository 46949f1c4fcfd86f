// Decides how many messages a queue may hold if `queue.capacity` is 0, which is the default. Pure.
// Each queue has a base capacity. It grows beyond that for a burst, while its client is there and the store has room.
// QueuedMemory.ts bounds the memory of all queues together. A queue that may not grow keeps what it holds.
import { baseCapacity } from "../../config/sections/queue.ts"
import type { Settings } from "../../config/Settings.ts"
import { headroomOf } from "../../store/Space.ts"
import type { SpaceBudget } from "../../store/SpaceBudget.ts"
import { costOf } from "./MemoryHolder.ts"

/** Limit for the `costOf` one queue. Without it, one stalled client on a large machine would slow down the collector. */
const burstBytes = 256 * 1024 * 1024
export const burstCapacity = Math.floor(burstBytes / costOf(0, 1))

/** The grace period: a queue still grows for this long after its client has left. */
export const graceMillis = 5 * 60_000

/** A queue may take this part of the store's free space. So each further queue gets less (dynamic threshold). */
const partOfFreeSpace = 1 / 4
/** Size in bytes of a delivery in the store, without its packet. */
const storedOverhead = 64

export interface CapacityParts {
  readonly settings: Pick<Settings, "queue">
  readonly scheduler: { readonly now: number }
  readonly budget: Pick<SpaceBudget, "limitBytes" | "usedBytes">
}

export interface QueueClient {
  readonly connected: boolean
  /** When the grace period began, by the broker's clock. Undefined: it has none. */
  readonly leftAt?: number
}

/** The messages that wait in a queue, in memory and on disk, and those of them that the store has. */
export interface QueueLoad {
  readonly queuedMessages: number
  readonly queuedBytes: number
  readonly storedMessages: number
  readonly storedBytes: number
}

export const noLoad: QueueLoad = { queuedMessages: 0, queuedBytes: 0, storedMessages: 0, storedBytes: 0 }

export const isPresent = ({ connected, leftAt = -Infinity }: QueueClient, now: number): boolean =>
  connected || now - leftAt < graceMillis

/** True if the queue holds more than `factor` times the most that it can grow to. */
export const exceedsBurst = (load: QueueLoad, factor = 1): boolean =>
  load.queuedMessages >= factor * baseCapacity && costOf(load.queuedBytes, load.queuedMessages) > factor * burstBytes

export const mayGrow = ({ budget, scheduler }: CapacityParts, client: QueueClient, load: QueueLoad): boolean => {
  if (!isPresent(client, scheduler.now) || exceedsBurst(load)) return false
  const { limitBytes, usedBytes } = budget
  if (limitBytes === Infinity) return true
  // An absent client may never return. History gives way within the headroom, so a connected one always finds some.
  const reserveBytes = client.connected ? headroomOf(limitBytes) / 2 : limitBytes / 2
  const freeBytes = Math.max(0, limitBytes - reserveBytes - usedBytes)
  return load.storedBytes + load.storedMessages * storedOverhead <= freeBytes * partOfFreeSpace
}

/** The number of messages up to which a queue with this load may grow for this client. */
export const capacityOf = (parts: CapacityParts, client: QueueClient, load: QueueLoad): number =>
  parts.settings.queue.capacity || (mayGrow(parts, client, load) ? burstCapacity : baseCapacity)
