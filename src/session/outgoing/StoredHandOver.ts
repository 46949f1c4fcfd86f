// Gives the stored messages of shared subscriptions to other connected members after the end of a session. It reads
// them page by page; `handOver.ts` does the same with messages in memory. The session ends in the store only after
// that.
// Invariants: one batch removes a delivery from this session and adds it to the other one. So a crash neither loses nor
// duplicates it. A QoS 2 exchange that has begun goes to no other member.
import type { Router } from "../../router/Router.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { DurableDelivery } from "../../store/DurableDelivery.ts"
import { type DeliveryPage, DeliveryState, hasMore, type StoredDelivery } from "../../store/Engine.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { storedMessage } from "./Backlog.ts"
import type { DurableState } from "../DurableState.ts"
import { isShared } from "../subscriptions/isShared.ts"
import type { SessionServices } from "../SessionServices.ts"

/** A page has to be smaller than any mailbox, because a member may get the whole page in one turn. */
const pageSize = 16

export class StoredHandOver {
  private readonly services: SessionServices
  private readonly router: Router
  private readonly session: Subscriber
  private readonly durable: DurableState
  private readonly onEnd: (dropped: number) => void
  private dropped = 0

  /** `onEnd` gets the number of messages that no member gets. */
  constructor(services: SessionServices, session: Subscriber, durable: DurableState, onEnd: (dropped: number) => void) {
    this.onEnd = onEnd
    this.services = services
    this.router = services.router
    this.session = session
    this.durable = durable
  }

  /**
   * Begins when the store has all changes of these deliveries, so that it reads only those that are not acknowledged.
   */
  begin(): void {
    const { journal } = this.services
    whenCommitted(journal, journal.barrier(), () => this.read(0))
  }

  private read(after: number): void {
    this.services.reads.request({
      session: this.durable.number,
      after,
      limit: pageSize,
      reply: (page) => this.services.scheduler.enqueue({ run: () => this.take(page) })
    })
  }

  private take(page: DeliveryPage): void {
    const { journal } = this.services
    for (const row of page) {
      if (this.give(row)) journal.done(DurableDelivery.stored(row))
      else this.dropped++
    }
    const last = page[page.length - 1]
    if (hasMore(page, pageSize) && last !== undefined) return this.read(last.sequence)
    this.onEnd(this.dropped)
    this.durable.leave()
  }

  private give(row: StoredDelivery): boolean {
    const { counters, scheduler } = this.services
    // As in Outgoing, a QoS 2 message that was sent ends with its session.
    if (row.state === DeliveryState.AwaitingPubrec || row.state === DeliveryState.AwaitingPubcomp) return false
    const group = isShared(row.topicFilter) ? this.router.share(row.topicFilter) : undefined
    if (group === undefined) return false
    const message = storedMessage(row, this.session.clientId, this.services)
    if (message === undefined || message.isExpired(scheduler.now) || !group.redispatch(message, this.session)) {
      return false
    }
    counters.shared_redispatched_total++
    return true
  }
}
