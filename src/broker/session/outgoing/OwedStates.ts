// What the client of a session may lack of the retained values of its subscriptions. It notes times instead of topics,
// so its size does not depend on the number of topics. Only deleted topics are listed, because the retainer has no trace
// of them. Plain state of one session's Subscriptions. life/lastValues.ts keeps it up to date.
import type { QoS } from "../../../mqtt/Packet.ts"
import { validateTopicName } from "../../../mqtt/Topic.ts"
import type { OwedRow } from "../../../store/Engine.ts"

/** A topic has no U+0000. */
const separator = "\0"
/** A listed topic counts with this many characters more, for its entry. */
const entryCharacters = 16

export class OwedStates {
  /** The client may lack the values from this time on that it gets with QoS 0. By the broker's clock. */
  since: number
  /** The same for the values that it gets with QoS 1 or 2. */
  droppedSince = Infinity
  /** The topics whose deletion the client may lack, oldest first. */
  deletions: Set<string> | null = null
  /** The new subscriptions whose retained messages the client may lack, and the highest QoS of these messages. */
  replays: Map<string, QoS> | null = null
  /** When the last of all this was written to the socket. Infinity: something has not been sent yet. */
  sentAt = Infinity
  private characters = 0

  constructor(since = Infinity) {
    this.since = since
  }

  get hasOnlySince(): boolean {
    return this.droppedSince === Infinity && this.deletions === null && (this.replays?.size ?? 0) === 0
  }

  /** Returns the number of older deletions that are forgotten, because all would have more than `maxCharacters`. */
  addDeletion(topic: string, maxCharacters: number): number {
    const deletions = this.deletions ??= new Set()
    if (!deletions.delete(topic)) this.characters += topic.length + entryCharacters
    deletions.add(topic)
    let forgotten = 0
    for (const oldest of this.characters > maxCharacters ? deletions : []) {
      if (this.characters <= maxCharacters) break
      deletions.delete(oldest)
      this.characters -= oldest.length + entryCharacters
      forgotten++
    }
    return forgotten
  }

  /** The client has got the values and deletions that were sent. */
  confirm(): void {
    this.since = Infinity
    this.deletions = null
    this.characters = 0
  }

  /** Adds what a row says. */
  include({ deletions, droppedSince = Infinity, since = Infinity }: OwedRow, now: number): void {
    // The clock may have been set back.
    if (since < Infinity) this.since = Math.min(this.since, since, now + 1)
    if (droppedSince < Infinity) this.droppedSince = Math.min(this.droppedSince, droppedSince, now)
    for (const topic of deletions?.split(separator) ?? []) {
      if (validateTopicName(topic)) this.addDeletion(topic, Infinity)
    }
  }

  /** The replays are in the rows of their subscriptions. */
  row(since: number): OwedRow {
    const { deletions, droppedSince } = this
    return {
      ...since < Infinity && { since },
      ...droppedSince < Infinity && { droppedSince },
      ...deletions !== null && deletions.size > 0 && { deletions: [...deletions].join(separator) }
    }
  }
}
