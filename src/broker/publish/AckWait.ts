// The acknowledgement of a message waits for the commit of its batch, and for the other nodes. This file alone decides
// when a message is safe. It serves the PUBACK and PUBREC of a client, the response of the HTTP API, and the
// acknowledgement to a peer. A further condition needs a field here, and a term in `isOver`, `watch` and `afterOtherNodes`.
// Invariant: the wait is over only if the batch is committed or all subscribers have acknowledged the message, and each
// other node has the message or a copy for that node is committed.
import type { Recorded } from "../../mqtt/Message.ts"
import type { Deferral } from "../../store/Deferrals.ts"
import type { Journal, Span, Waiter } from "../../store/Journal.ts"
import type { Forward } from "../router/RemoteRoutes.ts"

export class AckWait {
  /** The batch with the changes of the message; 0: nothing was recorded. */
  batch: number
  /** The PUBACKs of subscribers that can take the place of this commit; null: none can. */
  deferral: Deferral | null
  /** The acks of other nodes; null: it waits for none. */
  private forward: Forward | null
  /** The message as the store gets it. A plugin may have replaced the published message with this one. */
  private recorded: Recorded | undefined
  /** True if the retainer or a stream has the message. */
  private isLasting: boolean
  /** The changes whose commit may be paced or deferred. Null: there are none, or that is decided. */
  private span: Span | null = null

  /** Waits for all that `from` waits for now, and for `batch`. */
  constructor(from?: AckWait, batch = 0) {
    this.batch = from === undefined || batch > from.batch ? batch : from.batch
    this.deferral = from === undefined || batch > 0 ? null : from.deferral
    this.forward = from === undefined ? null : from.forward
    this.recorded = from?.recorded
    this.isLasting = from !== undefined && from.isLasting
  }

  /** Makes this the wait of the next message, whose steps have recorded the changes of `span`. */
  reset(span: Span, batch: number, forward: Forward | null, recorded?: Recorded, isLasting = false): this {
    this.batch = batch
    this.deferral = null
    this.forward = forward
    this.recorded = recorded
    this.isLasting = isLasting
    this.span = batch === 0 ? null : span
    return this
  }

  // --- how soon the commit begins ------------------------------------------------------------------------------------
  // The commit begins at once, unless the publisher calls `pace` or `defer` in the task that has published the message.

  /** The commit may wait for `store.commit_delay` (store/Pacing.ts). */
  pace(journal: Pick<Journal, "pacing">): void {
    if (this.span === null) return
    journal.pacing.pace(this.span)
    this.span = null
  }

  /**
   * The commit may wait up to `millis` for the PUBACKs of the subscribers, which then wake `waiter`
   * (store/Deferrals.ts). If these cannot take its place, it may wait up to `delayMillis` for the pace.
   */
  defer(journal: Pick<Journal, "deferred">, millis: number, waiter: Waiter, delayMillis: number): Deferral | null {
    if (this.span === null) return null
    this.deferral = journal.deferred.defer(this.span, millis, waiter, delayMillis)
    this.span = null
    return this.deferral
  }

  /** Call this before `defer`. The span gets a change that is no delivery, so no PUBACK replaces the commit. */
  requireCommit(journal: Pick<Journal, "announce">): void {
    if (this.span !== null) journal.announce(true)
  }

  // --- when the acknowledgement may leave ----------------------------------------------------------------------------

  /** True if the message needs neither the store nor another node. */
  get isEmpty(): boolean {
    return this.batch === 0 && this.forward === null
  }

  get involvesOtherNodes(): boolean {
    return this.forward !== null
  }

  /** The batch that has to be committed, as far as that is known. It may have a copy for a node that did not respond. */
  get neededBatch(): number {
    const { deferral, forward } = this
    const own = deferral !== null && deferral.unacknowledged === 0 ? 0 : this.batch
    return forward !== null && forward.settled && forward.batch > own ? forward.batch : own
  }

  /** `committed` is `Journal.committed`. */
  isOver(committed: number): boolean {
    return (this.forward === null || this.forward.settled) && this.neededBatch <= committed
  }

  /** Wakes `waiter` when the other nodes have responded. For `neededBatch` it has to wait at the journal. */
  watch(waiter: Waiter): void {
    this.forward?.wait(waiter)
  }

  /**
   * Calls back, now or later, when only `neededBatch` is missing. A change that is recorded from then on reaches the
   * disk no earlier than the message. Use either this or `watch`.
   */
  afterOtherNodes(callback: () => void): void {
    if (this.forward === null || this.forward.settled) callback()
    else this.forward.wait({ wake: callback })
  }

  /**
   * The store fails. Returns true if the message is not delivered any more, so that its publisher may get a refusal, which
   * waits for nothing. Only the queues of this node give a message back. If it has gone elsewhere too, its outcome is open.
   */
  withdraw(journal: Pick<Journal, "withdraw">): boolean {
    if (this.isLasting || this.recorded?.hasReplaced === true || this.forward?.isDurable === true) return false
    this.batch = 0
    this.forward = null
    if (this.recorded !== undefined) journal.withdraw(this.recorded)
    return true
  }
}

/** The wait of a message that was refused or dropped. Its `pace` and `defer` do nothing, so it can be shared. */
export const noWait = new AckWait()
