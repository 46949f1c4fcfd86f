// The part of the Journal that records retained messages. Those with QoS 0 may gather outside the batches until
// `store.gather` has passed, so that only the last value of each topic is written. With "auto", only repeated values and
// those of topics that change often gather.
// Invariant: a gathered message joins the open batch before a newer change of its topic does.
import type { Message } from "../mqtt/Message.ts"
import type { Batches } from "./Batches.ts"
import { ChangeRates } from "./ChangeRates.ts"
import { GatheredRetained } from "./OpenBatch.ts"

interface RetainedOwner {
  readonly enabled: boolean
  /** Puts a record into the open batch, without counting a change. Returns false if nothing is stored. */
  record(kind: string, key: string, value: Uint8Array): boolean
  barrier(): void
}

export class RetainedWrites {
  private readonly batches: Batches
  private readonly owner: RetainedOwner
  private readonly gathered = new GatheredRetained()
  private readonly rates = new ChangeRates()

  constructor(batches: Batches, owner: RetainedOwner) {
    this.batches = batches
    this.owner = owner
  }

  /** Null deletes the retained message. Returns the batch. */
  put(topic: string, message: Message | null): number {
    if (!this.owner.enabled) return 0
    message?.detach()
    if (!this.gathered.isEmpty) this.release(topic)
    this.batches.open.retain(topic, message)
    return this.batches.changed()
  }

  /** Like `put`, but nobody waits for it, so it may gather with others. `known` has the earlier retained messages. */
  putLazily(topic: string, message: Message | null, known: { get(topic: string): Message | undefined }): void {
    const { batches, batches: { open, policy }, gathered } = this
    if (policy.gatherMillis === 0 || !this.owner.enabled) return void this.put(topic, message)
    message?.detach()
    const gathers = policy.gathersTopics || (message !== null && this.mayWait(message, known.get(topic)))
    if (!gathers) {
      this.release(topic)
      open.retain(topic, message)
      return void batches.changedLazily("topic")
    }
    if (gathered.isEmpty) {
      policy.beginGathering(batches.scheduler.now)
      batches.owner.planTick()
    }
    gathered.set(topic, message)
    if (gathered.bytes * 2 >= batches.maxBytes) this.owner.barrier()
  }

  private mayWait({ payload, topic }: Message, former: Message | undefined): boolean {
    if (former === undefined) return false
    const { batches: { open, scheduler }, gathered, rates } = this
    const isRare = !former.payload.equals(payload) && !rates.isFrequent(topic, former.receivedAt, scheduler.now)
    // A topic that the open batch has costs no further write.
    return !isRare && (gathered.has(topic) || !open.hasRetained(topic))
  }

  /** Stores a record that must be committed together with the last change of this retained topic. */
  putRecord(kind: string, topic: string, value: Uint8Array): void {
    if (this.gathered.timestamp({ kind, key: topic, value })) return
    const joinsMessage = this.batches.open.hasRetained(topic)
    if (this.owner.record(kind, topic, value) && !joinsMessage) this.batches.changed()
  }

  /** Ends the gathering of a retained message that has to be in the same batch as another change. */
  hurry(topic: string): void {
    if (this.release(topic)) this.batches.changedLazily("record")
  }

  /** All gathered messages join the open batch. */
  releaseAll(): void {
    if (!this.gathered.isEmpty) this.gathered.releaseAll(this.batches.open)
    this.batches.policy.endGathering()
  }

  private release(topic: string): boolean {
    const wasGathered = this.gathered.release(topic, this.batches.open)
    if (this.gathered.isEmpty) this.batches.policy.endGathering()
    return wasGathered
  }
}
