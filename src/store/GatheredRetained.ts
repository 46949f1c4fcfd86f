// Retained messages with QoS 0 that wait for `store.gather` to pass. Only the last value of each topic is written, which
// spares a memory card. Plain state of the Journal.
// Invariant: the timestamp by which a cluster orders a retained message goes into the same batch as the message.
import type { Message } from "../mqtt/Message.ts"
import type { RecordRow } from "./Engine.ts"
import { type FormingBatch, retainedBytes } from "./FormingBatch.ts"

interface Gathered {
  readonly message: Message | null
  timestamp?: RecordRow
}

export class GatheredRetained {
  /** Counted like the bytes of a batch. */
  bytes = 0
  private readonly topics = new Map<string, Gathered>()

  get isEmpty(): boolean {
    return this.topics.size === 0
  }

  set(topic: string, message: Message | null): void {
    const before = this.topics.get(topic)
    this.bytes += retainedBytes(topic, message) - (before === undefined ? 0 : retainedBytes(topic, before.message))
    this.topics.set(topic, { message })
  }

  /** Returns false if no message of this topic waits. */
  timestamp(timestamp: RecordRow): boolean {
    const gathered = this.topics.get(timestamp.key)
    if (gathered !== undefined) gathered.timestamp = timestamp
    return gathered !== undefined
  }

  /** Call this before the batch gets a newer change of the topic. */
  release(topic: string, batch: FormingBatch): void {
    const gathered = this.topics.get(topic)
    if (gathered === undefined) return
    const { message, timestamp } = gathered
    this.topics.delete(topic)
    this.bytes -= retainedBytes(topic, message)
    batch.retain(topic, message)
    if (timestamp !== undefined) batch.record(timestamp.kind, timestamp.key, timestamp.value)
  }

  releaseAll(batch: FormingBatch): void {
    for (const topic of this.topics.keys()) this.release(topic, batch)
  }
}
