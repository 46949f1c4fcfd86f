// Decides which sessions lose how many stored messages when the store is short of space. Pure.
// Invariant: no queue is cut below its share. The sessions of a tenant divide one share by max-min fairness, and so do
// all other abandoned sessions, because an app with random client ids would else get a share for each of its starts.
// The technique is weighted water-filling: a queue is cut only when all queues with a larger product of size and
// absence have been cut to its product.
import { sumOf } from "../../../base/std/collections.ts"
import { abandonedMillis } from "../reportDrops.ts"
import { levelOf } from "./FairShares.ts"

export interface QueueSize {
  readonly messages: number
  readonly bytes: number
  /** Undefined while a client is connected. Such a queue comes last. */
  readonly absentMillis: number | undefined
  readonly tenant?: string | undefined
}

export interface EvictionLimits {
  /** The queues together lose this many bytes, if they have that many above their shares. */
  readonly wantedBytes: number
  /** One queue loses at most this many. */
  readonly bytesOfOne: number
  readonly shareBytes: number
}

export interface EvictionPlan<Queue> {
  readonly counts: ReadonlyMap<Queue, number>
  /** The bytes above the shares. */
  readonly evictableBytes: number
}

const searchSteps = 80
/** An absence of unknown length counts as this long. */
const decadeMillis = 3_650 * 86_400_000

const weightOf = ({ absentMillis }: QueueSize): number =>
  absentMillis === undefined ? 1 : Math.min(1_000 + Math.max(0, absentMillis), decadeMillis)

const abandoned = Symbol("abandoned")

/** The queues with the same result divide one share. Undefined: the queue has its own. */
const shareholderOf = ({ absentMillis = 0, tenant }: QueueSize): string | symbol | undefined =>
  tenant ?? (absentMillis >= abandonedMillis ? abandoned : undefined)

export const planEviction = <Queue extends QueueSize>(
  queues: ReadonlyArray<Queue>,
  { bytesOfOne, shareBytes, wantedBytes }: EvictionLimits
): EvictionPlan<Queue> => {
  const claims = [...Map.groupBy(queues, shareholderOf)].flatMap(([holder, own]) => {
    const share = holder === undefined ? shareBytes : levelOf(Float64Array.from(own, ({ bytes }) => bytes), shareBytes)
    return own.filter(({ bytes }) => bytes > share).map((queue) => ({ queue, share, weight: weightOf(queue) }))
  })
  const lossAt = (level: number) => ({ queue, share, weight }: typeof claims[number]) =>
    Math.max(0, queue.bytes - Math.max(share, level / weight))

  let [low, high] = [0, claims.reduce((most, { queue, weight }) => Math.max(most, queue.bytes * weight), 0)]
  for (let step = 0; wantedBytes > 0 && step < searchSteps; step++) {
    const middle = (low + high) / 2
    if (sumOf(claims, lossAt(middle)) > wantedBytes) low = middle
    else high = middle
  }
  const counts = new Map<Queue, number>()
  for (const claim of wantedBytes > 0 ? claims : []) {
    const { bytes, messages } = claim.queue
    // A rounding error must not cost a further message.
    const count = Math.ceil(Math.min(lossAt(high)(claim), bytesOfOne) / bytes * messages - 1e-6)
    if (count > 0) counts.set(claim.queue, count)
  }
  return { counts, evictableBytes: sumOf(claims, lossAt(0)) }
}
