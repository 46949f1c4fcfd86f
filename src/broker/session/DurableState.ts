// Records the changes of one durable session under its number in the store. Plain state of one Session. The session
// lends it to the parts that record changes too (Outgoing, AwaitingPubrel). Invariant: nothing is recorded after the
// end of the session.
import { noOwner, type Owner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { DurableDelivery } from "../../store/DurableDelivery.ts"
import type { SessionRow } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Route } from "../router/Route.ts"
import type { Subscription } from "../router/Subscription.ts"
import { subscriptionRow } from "./subscriptions/Subscriptions.ts"

export type SessionUser = { readonly owner: Owner; readonly userName: string | null | undefined }

/**
 * The user name and the owner in a session's row. A name that is not known differs from a client without a user name.
 */
export const userColumns = ({ owner, userName }: SessionUser): Pick<SessionRow, "owner" | "userName"> =>
  userName === undefined ? {} : owner === noOwner ? { userName } : { userName, owner }

interface SessionTerms extends Pick<SessionRow, "connected" | "expiresAt" | "expiryMillis"> {
  readonly expirySetting: number | null | undefined
  readonly leftAt: number
}

export const expiryColumns = (
  { connected, expiresAt, expiryMillis, expirySetting, leftAt }: SessionTerms
): Pick<SessionRow, "expirySetting" | "leftAt"> => ({
  ...expirySetting !== undefined && { expirySetting },
  ...!connected && leftAt !== expiresAt - expiryMillis && { leftAt }
})

/** Undefined while the client is connected, and if the row of a session that never expires does not say it. */
export const leftAtOf = ({ expiresAt, expiryMillis, leftAt }: Omit<SessionRow, "session">): number | undefined =>
  leftAt ?? (expiresAt < Infinity ? expiresAt - expiryMillis : undefined)

export class DurableState {
  readonly journal: Journal
  readonly number: number
  /**
   * The batch that has the last change of the session itself or its subscriptions. CONNACK, SUBACK and UNSUBACK wait
   * for it.
   */
  changedIn = 0
  /** The batch that has the last delivery. */
  deliveredIn = 0
  /** The highest sequence that the store had when the broker started. */
  readonly storedSequence: number
  /** The size of the deliveries that the store had when the broker started. */
  readonly storedBytes: number
  private sequence: number
  private over = false

  constructor(journal: Journal, number: number, lastSequence: number, storedBytes = 0) {
    this.journal = journal
    this.number = number
    this.storedSequence = lastSequence
    this.storedBytes = storedBytes
    this.sequence = lastSequence
  }

  get lastSequence(): number {
    return this.sequence
  }

  /** Later deliveries get higher sequences than this one. */
  continueAfter(sequence: number): void {
    this.sequence = Math.max(this.sequence, sequence)
  }

  save(row: Omit<SessionRow, "session">): void {
    if (!this.over) this.changedIn = this.journal.session({ session: this.number, ...row })
  }

  /** Like `save`, but no ack waits for it. */
  saveLazily(row: Omit<SessionRow, "session">): void {
    if (!this.over) this.journal.sessionLazily({ session: this.number, ...row })
  }

  subscribed(subscription: Subscription, owedQos?: number): void {
    if (this.over) return
    this.changedIn = this.journal.subscription({ session: this.number, ...subscriptionRow(subscription, owedQos) })
  }

  /** The retained messages that the client may lack have changed. */
  owes(subscription: Subscription, owedQos: number | undefined): void {
    if (!this.over) this.journal.subscriptionLazily({ session: this.number, ...subscriptionRow(subscription, owedQos) })
  }

  /** The position in a stream has changed. No ack waits for it: after a crash the client gets messages again. */
  advanced(subscription: Subscription): void {
    if (!this.over) this.journal.subscription({ session: this.number, ...subscriptionRow(subscription) })
  }

  unsubscribed(topicFilter: string): void {
    if (!this.over) this.changedIn = this.journal.unsubscription(this.number, topicFilter)
  }

  /** Returns null for QoS 0 and after the end of the session. `retain` is the flag that the client will get. */
  deliver(message: Message, route: Route, retain: boolean): DurableDelivery | null {
    const qos = message.qos < route.qos ? message.qos : route.qos
    if (qos === 0 || this.over) return null
    const { subscriptionIdentifiers, topicFilter } = route
    const delivery = this.journal.deliver(
      this.number,
      ++this.sequence,
      message,
      qos,
      retain,
      topicFilter,
      subscriptionIdentifiers
    )
    this.deliveredIn = delivery.batch
    return delivery
  }

  /**
   * Null releases the identifier. Returns the batch that has the change. 0: the session is over, and nothing is
   * recorded.
   */
  awaitingPubrel(packetIdentifier: number, digest: number | null): number {
    return this.over ? 0 : this.journal.awaitingPubrel(this.number, packetIdentifier, digest)
  }

  /** Ends the session in the store. Use it if no ack has to wait for the commit. */
  leave(): void {
    if (this.over) return
    this.over = true
    this.journal.sessionExpired(this.number)
  }

  /** Ends the session, but leaves its deliveries in the store under this row. Returns the batch that has the change. */
  replaceWith(row: SessionRow, topicFilters: Iterable<string> = []): number {
    for (const topicFilter of topicFilters) this.unsubscribed(topicFilter)
    this.over = true
    return this.changedIn = this.journal.session(row)
  }

  get isOver(): boolean {
    return this.over
  }

  /** Ends the session in the store. Returns the batch that has its end. */
  end(): number {
    if (this.over) return this.changedIn
    this.over = true
    return this.changedIn = this.journal.sessionEnded(this.number)
  }
}
