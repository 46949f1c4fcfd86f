// One QoS 1 or 2 message for one durable session. The session keeps it in its queue or inflight window until the client
// has acknowledged it.
// Invariant: once the writer has the batch of a delivery, each further change of the delivery goes into a later batch.
import type { Recorded } from "../mqtt/Message.ts"
import type { Deferral } from "./Deferrals.ts"
import { DeliveryState, type StoredDelivery } from "./Engine.ts"
import type { RecordedWithId } from "./messageId.ts"

export class DurableDelivery {
  readonly session: number
  readonly sequence: number
  readonly recorded: Recorded
  readonly qos: 1 | 2
  readonly retain: boolean
  readonly topicFilter: string
  readonly subscriptionIdentifiers: ReadonlyArray<number> | undefined
  state: DeliveryState = DeliveryState.Queued
  packetIdentifier = 0
  done = false
  /** The batch that records it; 0 if it was read from the store. */
  readonly batch: number
  /** The last batch that records a new state of this delivery. */
  notedIn = 0
  /** Set if the PUBACK of the client can take the place of the commit. */
  deferral: Deferral | null = null

  constructor(
    session: number,
    sequence: number,
    recorded: Recorded,
    qos: 1 | 2,
    retain: boolean,
    topicFilter: string,
    subscriptionIdentifiers: ReadonlyArray<number> | undefined,
    batch: number
  ) {
    this.session = session
    this.sequence = sequence
    this.recorded = recorded
    this.qos = qos
    this.retain = retain
    this.topicFilter = topicFilter
    this.subscriptionIdentifiers = subscriptionIdentifiers
    this.batch = batch
  }

  static stored(row: StoredDelivery): DurableDelivery {
    // Only a QoS 2 message is checked for a repeat when it is sent.
    const id = row.qos === 2 ? row.stored.id : undefined
    const recorded: RecordedWithId = { batch: 0, number: row.message, users: 1, withdrawn: false, id }
    const delivery = new DurableDelivery(
      row.session,
      row.sequence,
      recorded,
      row.qos,
      row.retain,
      row.topicFilter,
      row.subscriptionIdentifiers,
      0
    )
    delivery.state = row.state
    delivery.packetIdentifier = row.packetIdentifier
    return delivery
  }
}
