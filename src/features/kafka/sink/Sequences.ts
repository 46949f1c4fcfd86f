// The sequence numbers of an idempotent producer. Kafka drops a batch whose producer ID, epoch and sequence it has seen
// on that partition. Pure.
// Invariant: no partition gets two different batches with the same three numbers.
import type { BatchOptions } from "../client/recordBatch.ts"

type Stamp = Omit<BatchOptions, "compression">

const lastEpoch = 0x7ffe
const lastSequence = 0x7fff_ffff
/** Topics with placeholders can have any number of partitions. */
const maxPartitions = 10_000

export class Sequences {
  private readonly producerId: bigint
  /** The epoch with which a partition begins. No partition that is missing in `next` has seen it. */
  private epoch: number
  private readonly next = new Map<string, Stamp>()

  constructor(producerId: bigint, epoch: number) {
    this.producerId = producerId
    this.epoch = epoch
  }

  /**
   * Numbers the next batch of a partition. Kafka must have accepted the batch before, or `restart` must have been
   * called. Undefined: the epochs are used up, and the producer needs a new ID.
   */
  take(partition: string, records: number): Stamp | undefined {
    // A new epoch replaces the wrap-around of the sequence.
    if ((this.next.get(partition)?.firstSequence ?? 0) + records > lastSequence) this.restart(partition)
    if (this.next.size >= maxPartitions && !this.next.has(partition)) {
      this.next.clear()
      this.epoch++
    }
    if (this.epoch > lastEpoch) return undefined
    const stamp = this.next.get(partition) ??
      { producerId: this.producerId, producerEpoch: this.epoch, firstSequence: 0 }
    this.next.set(partition, { ...stamp, firstSequence: stamp.firstSequence + records })
    return stamp
  }

  /** Gives up the last batch of a partition. The next one has a higher epoch, which also fences a late copy of it. */
  restart(partition: string): void {
    if (this.next.delete(partition)) this.epoch++
  }
}
