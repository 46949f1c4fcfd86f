// Collects the changes of one batch until the batch is committed. It coalesces writes: it keeps only the last change of
// each row, and drops deliveries that finish before the commit. Plain state of the Journal.
// `take` returns plain rows that no later change modifies.
import { invariant } from "../base/std/invariant.ts"
import type { Message, Recorded } from "../mqtt/Message.ts"
import type { DurableDelivery } from "./DurableDelivery.ts"
import type {
  Changes,
  DeliveryRow,
  MessageRow,
  RecordRow,
  SessionRow,
  StoredContent,
  SubscriptionRow
} from "./Engine.ts"
import { recordedId } from "./messageId.ts"
import { contentOf, contentWithOwner } from "./storedMessage.ts"

const noIdentifiers: ReadonlyArray<number> = []
/** The arrays are compacted when half of the deliveries have finished, and these are many or the batch is large. */
const compactFromCancelled = 1_024
const compactFromBytes = 256 * 1024
/**
 * The estimated size of a row without its texts and bytes. It accounts for memory and for the event loop's work at the
 * commit.
 */
const rowBytes = 256

type OnUnstorable = (topic: string, defect: unknown) => void

interface SubscriptionChange {
  readonly session: number
  readonly topicFilter: string
  /** Null = unsubscribed. */
  readonly row: SubscriptionRow | null
}

export class OpenBatch {
  /** An estimate, never less than the size of messages and retained messages. */
  bytes = 0
  private readonly sessions = new Map<number, SessionRow>()
  private readonly ended = new Set<number>()
  private messages: Array<{ readonly recorded: Recorded; readonly message: Message }> = []
  private deliveries: Array<DurableDelivery> = []
  private readonly states: Array<DurableDelivery> = []
  private readonly done: Array<{ readonly session: number; readonly sequence: number }> = []
  private readonly retained = new Map<string, Message | null>()
  private readonly subscriptions = new Map<string, SubscriptionChange>()
  private readonly pubrels = new Map<number, Changes["awaitingPubrel"][number]>()
  private readonly records = new Map<string, Changes["records"][number]>()
  private cancelled = 0

  session(row: SessionRow): void {
    if (!this.sessions.has(row.session)) this.bytes += rowBytes * 2
    this.sessions.set(row.session, row)
  }

  /** Takes back the row of a session that no earlier batch has. */
  forget(session: number): void {
    if (this.sessions.delete(session)) this.bytes -= rowBytes * 2
  }

  end(session: number): void {
    this.bytes += rowBytes
    this.ended.add(session)
  }

  get endings(): number {
    return this.ended.size
  }

  message(recorded: Recorded, message: Message): void {
    this.bytes += sizeOf(message)
    this.messages.push({ recorded, message })
  }

  deliver(delivery: DurableDelivery): void {
    this.bytes += rowBytes
    this.deliveries.push(delivery)
  }

  /** Records a new state of a delivery that an earlier batch has stored. */
  exchange(delivery: DurableDelivery): void {
    this.bytes += rowBytes
    this.states.push(delivery)
  }

  /** Records the end of a delivery that an earlier batch has stored. */
  finish({ sequence, session }: { readonly session: number; readonly sequence: number }): void {
    this.bytes += rowBytes
    this.done.push({ session, sequence })
  }

  /** Null deletes the retained message. */
  retain(topic: string, message: Message | null): void {
    const before = this.retained.get(topic)
    this.bytes += retainedBytes(topic, message) - (before === undefined ? 0 : retainedBytes(topic, before))
    this.retained.set(topic, message)
  }

  hasRetained(topic: string): boolean {
    return this.retained.has(topic)
  }

  subscribe(row: SubscriptionRow): void {
    const { session, topicFilter } = row
    this.bytes += rowBytes + topicFilter.length
    this.subscriptions.set(`${session} ${topicFilter}`, { session, topicFilter, row })
  }

  unsubscribe(session: number, topicFilter: string): void {
    this.bytes += rowBytes + topicFilter.length
    this.subscriptions.set(`${session} ${topicFilter}`, { session, topicFilter, row: null })
  }

  awaiting(session: number, packetIdentifier: number, digest: number | null): void {
    this.bytes += rowBytes
    this.pubrels.set(session * 65_536 + packetIdentifier, { session, packetIdentifier, digest })
  }

  record(kind: string, key: string, value: Uint8Array | null): void {
    this.bytes += rowBytes + key.length + (value?.length ?? 0)
    this.records.set(`${kind} ${key}`, { kind, key, value })
  }

  /**
   * A delivery of this batch has finished. It will not be written, and neither will its message if no other delivery
   * needs it.
   */
  cancel(delivery: DurableDelivery): void {
    invariant(delivery.recorded.users > 0, "a message has a user for each of its deliveries")
    delivery.recorded.users--
    this.bytes -= rowBytes
    if (++this.cancelled * 2 < this.deliveries.length) return
    if (this.cancelled < compactFromCancelled && this.bytes < compactFromBytes) return
    this.cancelled = 0
    this.deliveries = this.deliveries.filter((one) => !one.done)
    this.messages = this.messages.filter(({ message, recorded }) => {
      if (recorded.users > 0) return true
      // A new delivery has to record the message again. A moving session still recognises the message by its id.
      if (message.recorded === recorded) message.recorded = { ...recorded, batch: 0 }
      this.bytes -= sizeOf(message)
      return false
    })
  }

  /**
   * Returns undefined if no change is left. `onUnstorable` is called for a message that cannot be turned into a row.
   * That message and its deliveries are skipped.
   */
  take(onUnstorable: OnUnstorable): Changes | undefined {
    if (this.ended.size > 0) this.dropDeliveriesOfEnded()
    const subscriptions = this.ofLiving([...this.subscriptions.values()])
    const changes: Changes = {
      sessionsEnded: [...this.ended],
      sessions: this.ofLiving([...this.sessions.values()]),
      unsubscriptions: subscriptions.flatMap(({ row, ...key }) => row === null ? key : []),
      subscriptions: subscriptions.flatMap(({ row }) => row ?? []),
      // This comes before the deliveries, which are skipped if their message is.
      messages: this.messageRows(onUnstorable),
      deliveries: this.deliveryRows(),
      deliveryStates: this.stateRows(),
      deliveriesDone: this.ofLiving(this.done),
      awaitingPubrel: this.ofLiving([...this.pubrels.values()]),
      retained: this.retainedRows(onUnstorable),
      records: [...this.records.values()]
    }
    for (const rows of Object.values(changes)) if (rows.length > 0) return changes
    return undefined
  }

  private ofLiving<Row extends { readonly session: number }>(rows: ReadonlyArray<Row>): ReadonlyArray<Row> {
    const { ended } = this
    return ended.size === 0 ? rows : rows.filter(({ session }) => !ended.has(session))
  }

  private dropDeliveriesOfEnded(): void {
    this.deliveries = this.deliveries.filter(({ done, recorded, session }) => {
      if (!this.ended.has(session)) return true
      if (!done) recorded.users--
      return false
    })
  }

  private messageRows(onUnstorable: OnUnstorable): ReadonlyArray<MessageRow> {
    const rows: Array<MessageRow> = []
    for (const { message, recorded } of this.messages) {
      if (!isNeeded(recorded)) continue
      const content = storableContent(message, onUnstorable)
      if (content === undefined) recorded.users = 0
      else rows.push(messageRowOf(recorded, content))
    }
    return rows
  }

  private deliveryRows(): ReadonlyArray<DeliveryRow> {
    const rows: Array<DeliveryRow> = []
    for (const delivery of this.deliveries) {
      if (!delivery.done && isNeeded(delivery.recorded)) rows.push(rowOf(delivery))
    }
    return rows
  }

  /** The state of a finished delivery no longer matters. */
  private stateRows(): Changes["deliveryStates"] {
    const rows: Array<Changes["deliveryStates"][number]> = []
    for (const delivery of this.ofLiving(this.states)) if (!delivery.done) rows.push(stateOf(delivery))
    return rows
  }

  private retainedRows(onUnstorable: OnUnstorable): Changes["retained"] {
    const rows: Array<Changes["retained"][number]> = []
    this.retained.forEach((message, topic) => {
      const content = message === null ? null : storableContent(message, onUnstorable, contentWithOwner)
      if (content !== undefined) rows.push({ topic, message: content })
    })
    return rows
  }
}

const isNeeded = ({ users, withdrawn }: Recorded): boolean => users > 0 && !withdrawn

const sizeOf = ({ end, start }: Message): number => rowBytes + end - start

export const retainedBytes = (topic: string, message: Message | null): number =>
  rowBytes + topic.length + (message === null ? 0 : sizeOf(message))

/** A defect in one message must not prevent the other changes from being stored. */
const storableContent = (
  message: Message,
  onUnstorable: OnUnstorable,
  encode: (message: Message) => StoredContent = contentOf
): StoredContent | undefined => {
  try {
    return encode(message)
  } catch (defect) {
    onUnstorable(message.topic, defect)
    return undefined
  }
}

const messageRowOf = (
  recorded: Recorded,
  { attempts, eventId, expiresAt, packet, publisher, receivedAt, shape }: StoredContent
): MessageRow => ({
  message: recorded.number,
  packet,
  shape,
  publisher,
  receivedAt,
  expiresAt,
  id: recordedId(recorded),
  attempts,
  eventId
})

const rowOf = (delivery: DurableDelivery): DeliveryRow => ({
  session: delivery.session,
  sequence: delivery.sequence,
  message: delivery.recorded.number,
  qos: delivery.qos,
  retain: delivery.retain,
  topicFilter: delivery.topicFilter,
  subscriptionIdentifiers: delivery.subscriptionIdentifiers ?? noIdentifiers,
  state: delivery.state,
  packetIdentifier: delivery.packetIdentifier
})

const stateOf = ({ packetIdentifier, sequence, session, state }: DurableDelivery) => ({
  session,
  sequence,
  state,
  packetIdentifier
})

interface Gathered {
  readonly message: Message | null
  timestamp?: RecordRow
}

/**
 * Retained messages with QoS 0 that wait for `store.gather` to pass. Only the last value of each topic is written,
 * which spares a memory card. Plain state of the Journal. Invariant: the timestamp by which a cluster orders a retained
 * message goes into the same batch as the message.
 */
export class GatheredRetained {
  /** Counted like the bytes of a batch. */
  bytes = 0
  private readonly topics = new Map<string, Gathered>()

  get isEmpty(): boolean {
    return this.topics.size === 0
  }

  has(topic: string): boolean {
    return this.topics.has(topic)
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

  /** Call this before the batch gets a newer change of the topic. Returns false if no message of it waits. */
  release(topic: string, batch: OpenBatch): boolean {
    const gathered = this.topics.get(topic)
    if (gathered === undefined) return false
    const { message, timestamp } = gathered
    this.topics.delete(topic)
    this.bytes -= retainedBytes(topic, message)
    batch.retain(topic, message)
    if (timestamp !== undefined) batch.record(timestamp.kind, timestamp.key, timestamp.value)
    return true
  }

  releaseAll(batch: OpenBatch): void {
    for (const topic of this.topics.keys()) this.release(topic, batch)
  }
}
