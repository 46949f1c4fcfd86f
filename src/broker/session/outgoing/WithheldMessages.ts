// The queued messages that a connected client may not read now. They stand aside, so that later messages can pass them,
// and return to the front of the queue when the client's rights change or its connection ends. Plain state of one
// Outgoing. Only the oldest few of the stored ones stay in memory, and each other one costs a bit.
// Invariant: all of them are older than the messages in the queue. Their rows in the store do not change.
import type { StoredDelivery } from "../../../store/Engine.ts"
import { storedSize } from "../../../store/storedMessage.ts"
import type { DurableState } from "../DurableState.ts"
import type { EarlierDeliveries } from "./Backlog.ts"
import { OutgoingQueue, type QueuedDelivery } from "./OutgoingQueue.ts"
import type { QueuedMemory } from "./QueuedMemory.ts"

const storedInMemory = 256
const bytesInMemory = 256 * 1024
const sampledAtMost = 256
/** A word of this many bits is a small integer. */
const wordBits = 30

/** The parts of a delivery on which the access rules decide. */
export interface Addressed {
  readonly message: { readonly topic: string; readonly qos: number }
  readonly route: { readonly topicFilter: string; readonly qos: number }
}

export class WithheldMessages implements EarlierDeliveries {
  readonly inMemory: OutgoingQueue
  /** These four are about the messages that are only on disk. */
  onDisk = 0
  bytesOnDisk = 0
  first = Infinity
  last = 0
  /** The sequences of the messages on disk, as a sparse bit set. */
  private readonly words = new Map<number, number>()
  /** One message for each topic and subscription. Null: there are too many. */
  private samples: Map<string, Addressed> | null = new Map()
  private readonly memory: QueuedMemory

  constructor(memory: QueuedMemory) {
    this.memory = memory
    this.inMemory = new OutgoingQueue(Infinity, "drop_newest", Infinity, memory)
  }

  get size(): number {
    return this.inMemory.size + this.onDisk
  }

  get bytes(): number {
    return this.inMemory.bytes + this.bytesOnDisk
  }

  add(delivery: QueuedDelivery, durable: DurableState | null): void {
    const { inMemory } = this
    const { message, record } = delivery
    this.sample(delivery)
    const hasRoom = this.onDisk === 0 && inMemory.size < storedInMemory && inMemory.bytes < bytesInMemory &&
      !this.memory.isMuchUsed
    if (record === null || record.session !== durable?.number || hasRoom) return inMemory.append(delivery)
    this.flip(record.sequence)
    this.onDisk++
    this.bytesOnDisk += storedSize(message)
    this.first = Math.min(this.first, record.sequence)
    this.last = Math.max(this.last, record.sequence)
  }

  private sample({ message: { qos, topic }, route }: QueuedDelivery): void {
    const { samples } = this
    if (samples === null) return
    const key = `${Math.min(qos, route.qos)}${route.topicFilter}\0${topic}`
    if (samples.has(key)) return
    if (samples.size === sampledAtMost) this.samples = null
    else samples.set(key, { message: { qos, topic }, route })
  }

  /** False if that cannot be said without reading the messages again. */
  areAll(isDenied: (one: Addressed) => boolean): boolean {
    return this.samples !== null && [...this.samples.values()].every(isDenied)
  }

  /** True if this row of the session is one of the messages that are only on disk. */
  has({ sequence }: StoredDelivery): boolean {
    return ((this.words.get(Math.floor(sequence / wordBits)) ?? 0) & 1 << sequence % wordBits) !== 0
  }

  /** The row was deleted. */
  remove(row: StoredDelivery): void {
    this.flip(row.sequence)
    this.bytesOnDisk = --this.onDisk === 0 ? 0 : Math.max(0, this.bytesOnDisk - row.stored.packet.length)
  }

  private flip(sequence: number): void {
    const index = Math.floor(sequence / wordBits)
    this.words.set(index, (this.words.get(index) ?? 0) ^ 1 << sequence % wordBits)
  }
}
