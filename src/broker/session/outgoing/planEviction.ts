// Decides which stored queues lose how many messages when the store is short of space. Pure.
// The technique is weighted water-filling: a queue is cut only when all queues with a larger product of size and
// absence have been cut to its product. Short queues are protected, as far as they fit into a common allowance.
// Tenants come first in this: only those with the most stored bytes lose any. The operator's queues count as one tenant.
import { sumOf } from "../../../base/std/collections.ts"
import { baseCapacity } from "../../../config/sections/queue.ts"
import { levelOf } from "./FairShares.ts"

/** The sending half of a session, or a sub-queue in the queue of a group. */
export interface EvictableQueue {
  readonly storedMessages: number
  readonly storedBytes: number
  readonly isDropping: boolean
  evict(count: number): void
}

export interface QueueSize {
  readonly messages: number
  readonly bytes: number
  /** Undefined while a client is connected. Such a queue comes last, and always keeps its base capacity. */
  readonly absentMillis: number | undefined
  readonly tenant?: string | undefined
}

export interface EvictionLimits {
  /** The queues together lose this many bytes, if they have that many. */
  readonly wantedBytes: number
  /** One queue loses at most this many. */
  readonly bytesOfOne: number
  /** The absent clients share this allowance for the messages within their base capacity. */
  readonly protectedBytes: number
}

export interface EvictionPlan<Queue> {
  readonly counts: ReadonlyMap<Queue, number>
  /** The bytes that are not protected. */
  readonly evictableBytes: number
}

const searchSteps = 80
/** An absence of unknown length counts as this long. */
const decadeMillis = 3_650 * 86_400_000

const baseBytesOf = ({ bytes, messages }: QueueSize): number => bytes * Math.min(1, baseCapacity / messages)

export const planEviction = <Queue extends QueueSize>(
  queues: ReadonlyArray<Queue>,
  limits: EvictionLimits
): EvictionPlan<Queue> => {
  if (queues.every(({ tenant }) => tenant === undefined)) return planWithin(queues, limits)
  const groups = [...Map.groupBy(queues, ({ tenant }) => tenant).values()]
  const baseBytes = (own: ReadonlyArray<Queue>) =>
    sumOf(own, (one) => one.absentMillis === undefined ? 0 : baseBytesOf(one))
  const protectedBytes = levelOf(Float64Array.from(groups, baseBytes), limits.protectedBytes)
  const planFor = (own: ReadonlyArray<Queue>, wantedBytes: number) =>
    planWithin(own, { ...limits, protectedBytes, wantedBytes })
  const claims = groups.map((own) => ({ own, bytes: planFor(own, 0).evictableBytes }))
  const evictableBytes = sumOf(claims, ({ bytes }) => bytes)
  const level = levelOf(
    Float64Array.from(claims, ({ bytes }) => bytes),
    Math.max(0, evictableBytes - limits.wantedBytes)
  )
  const counts = claims.flatMap(({ bytes, own }) => bytes > level ? [...planFor(own, bytes - level).counts] : [])
  return { counts: new Map(counts), evictableBytes }
}

const planWithin = <Queue extends QueueSize>(
  queues: ReadonlyArray<Queue>,
  { bytesOfOne, protectedBytes, wantedBytes }: EvictionLimits
): EvictionPlan<Queue> => {
  const absent = queues.filter(({ absentMillis }) => absentMillis !== undefined)
  const share = levelOf(Float64Array.from(absent, baseBytesOf), protectedBytes)
  const claims = queues.flatMap((queue) => {
    const floor = Math.min(baseBytesOf(queue), queue.absentMillis === undefined ? Infinity : share)
    const weight = queue.absentMillis === undefined
      ? 1
      : Math.min(1_000 + Math.max(0, queue.absentMillis), decadeMillis)
    return queue.bytes > floor ? { queue, floor, weight } : []
  })
  const lossAt = (level: number) => ({ floor, queue, weight }: typeof claims[number]) =>
    Math.max(0, queue.bytes - Math.max(floor, level / weight))

  let [low, high] = [0, claims.reduce((most, { queue, weight }) => Math.max(most, queue.bytes * weight), 0)]
  for (let step = 0; wantedBytes > 0 && step < searchSteps; step++) {
    const middle = (low + high) / 2
    if (sumOf(claims, lossAt(middle)) > wantedBytes) low = middle
    else high = middle
  }
  const counts = new Map<Queue, number>()
  for (const claim of wantedBytes > 0 ? claims : []) {
    const { bytes, messages } = claim.queue
    // A rounding error must not cost a protected message.
    const count = Math.ceil(Math.min(lossAt(high)(claim), bytesOfOne) / bytes * messages - 1e-6)
    if (count > 0) counts.set(claim.queue, count)
  }
  return { counts, evictableBytes: sumOf(claims, lossAt(0)) }
}
