// Requeues the messages of shared subscriptions in their groups: first those in memory, then those on
// disk, page by page.
//
//   the client         unsent   sent with QoS 1                 sent with QoS 2
//   has unsubscribed   back     stays [MQTT-3.10.4-3]           stays [MQTT5-3.10.4-3]
//   is away            back     back once a member connects     stays [MQTT5-4.8.2-4]
//   has no session     back     back                            is dropped [MQTT5-4.8.2-5]
//
// Invariant: one batch removes a delivery from the session and adds it to the queue. So a crash neither loses nor
// repeats it.
import type { Message } from "../../../mqtt/Message.ts"
import { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { type DeliveryPage, DeliveryState, hasMore } from "../../../store/Engine.ts"
import { whenCommitted } from "../../../store/whenCommitted.ts"
import { groupKeyOf } from "../../router/Queues.ts"
import { isShared } from "../../router/Subscription.ts"
import { type Range, storedMessage, widened } from "../outgoing/Backlog.ts"
import type { GroupQueue } from "./GroupQueue.ts"
import type { MemberSession } from "./Members.ts"
import type { Return } from "./SubQueues.ts"

const pageSize = 512
/** A longer queue goes to disk first, so that it comes back in pages and holds up nobody. */
const maxAtOnce = 4_096

interface Group {
  readonly queue: GroupQueue
  /** True if a member was connected at the start. */
  readonly isServed: boolean
  messages?: Return
}

export class GiveBack {
  private readonly session: MemberSession
  private readonly openQueue: (key: string) => GroupQueue | undefined
  private readonly done: () => void
  /** By topic filter. Null: the subscription is not shared, or its group has no member. */
  private readonly groups = new Map<string, Group | null>()
  /** The sequences of the stored deliveries that stay with the session for now. */
  private kept: Range | null = null
  private isOver = false

  constructor(session: MemberSession, openQueue: (key: string) => GroupQueue | undefined, done: () => void) {
    this.session = session
    this.openQueue = openQueue
    this.done = done
  }

  begin(): void {
    const { connected, durable, outgoing, subscriptions } = this.session
    const hasMany = outgoing.queue.size > maxAtOnce
    const mayRead = !connected && durable !== null && (hasMany || outgoing.backlog !== null)
    const filters = mayRead ? subscriptions?.topicFilters().filter(isShared) ?? [] : []
    if (durable !== null && filters.length > 0 && hasMany) outgoing.leaveOnDisk(durable, 0)
    this.giveFromMemory()
    const range = outgoing.backlog?.shared ?? null
    if (durable === null || range === null) return this.stop()
    // The groups wait for the result, because the messages on disk are older than theirs.
    const groups = filters.flatMap((topicFilter) => this.groupOf(topicFilter) ?? [])
    if (groups.length === 0) return this.stop()
    for (const group of groups) group.messages ??= group.queue.beginReturn()
    outgoing.backlog?.leaveFreshOnDisk()
    const read = () => this.read(durable.number, range, range.after)
    const { inCluster, isFinished, services: { cluster: { reconciler } } } = this.session
    if (isFinished || inCluster?.mayHaveCopies !== true || reconciler?.isResyncing !== true) return read()
    // The messages may have moved with the session just before a crash. Only the merge can tell which ones.
    reconciler.afterResync(() => this.isOver || inCluster.isSuperseded ? this.stop() : read())
  }

  stop(): void {
    if (this.isOver) return
    this.isOver = true
    for (const group of this.groups.values()) group?.messages?.close()
    this.session.lazyOutgoing?.settle()
    this.done()
  }

  private groupOf(topicFilter: string): Group | null {
    if (!topicFilter.startsWith("$")) return null
    let group = this.groups.get(topicFilter)
    if (group === undefined) {
      const { connected, subscriptions } = this.session
      const key = connected && subscriptions?.get(topicFilter) !== undefined ? undefined : groupKeyOf(topicFilter)
      const queue = key === undefined ? undefined : this.openQueue(key)
      group = queue === undefined ? null : { queue, isServed: queue.counts.reachable > 0 }
      this.groups.set(topicFilter, group)
    }
    return group
  }

  /** Returns the group that gets a message in this state. Null: the message stays. */
  private takerOf(topicFilter: string, state: DeliveryState): Group | null {
    const { session } = this
    if (state === DeliveryState.Queued) return this.groupOf(topicFilter)
    const group = state === DeliveryState.AwaitingPuback && !session.connected ? this.groupOf(topicFilter) : null
    if (group === null || group.isServed || session.isFinished) return group
    // If its own client returns first, it gets the message again with the same identifier [MQTT-4.4.0-1].
    group.queue.keepers.add(session)
    return null
  }

  private give(group: Group | null, message: Message, record: DurableDelivery | null): boolean {
    if (group === null || record?.recorded.withdrawn === true) return false
    if (!(group.messages ??= group.queue.beginReturn()).add(message, record)) return false
    const { counters, journal } = this.session.services
    if (record !== null) journal.done(record)
    counters.shared_redispatched_total++
    return true
  }

  private giveFromMemory(): void {
    const { connected, outgoing: { inflight, queue } } = this.session
    for (const entry of connected || inflight.size === 0 ? [] : inflight.inOrder()) {
      const { message, record, route, state, written } = entry
      if (message === null || route === null) continue
      const taker = this.takerOf(route.topicFilter, written ? state : DeliveryState.Queued)
      if (this.give(taker, message, record)) inflight.close(entry)
    }
    if (queue.size === 0) return
    queue.removeWhere(({ message, record, route }) => this.give(this.groupOf(route.topicFilter), message, record))
  }

  // --- the store ---------------------------------------------------------------------------------------------------

  /** Each page waits for a commit. So it shows the present state of its deliveries, and no batch grows long. */
  private read(session: number, range: Range, after: number): void {
    const { journal, reads, scheduler } = this.session.services
    this.session.lazyOutgoing?.settle()
    const batch = journal.barrier()
    // An administrator may have deleted messages of the page meanwhile.
    const take = (page: DeliveryPage) =>
      !this.isOver && this.session.lazyOutgoing?.backlog?.isCurrentAt(batch) === false
        ? this.read(session, range, after)
        : this.take(page, session, range)
    const reply = (page: DeliveryPage) => scheduler.enqueue({ run: () => take(page) })
    whenCommitted(journal, batch, () => reads.request({ session, after, limit: pageSize, reply }))
  }

  private take(page: DeliveryPage, number: number, range: Range): void {
    const { session, session: { clientId, connected, isLeaving, lazyOutgoing, services } } = this
    // The client or another node reads the same deliveries now.
    if (this.isOver || connected || isLeaving || lazyOutgoing === null) return this.stop()
    const { backlog } = lazyOutgoing
    for (const row of page) {
      if (backlog?.has(row) !== true || (this.groups.get(row.topicFilter) ?? null) === null) continue
      const taker = this.takerOf(row.topicFilter, row.state)
      const message = taker === null ? undefined : storedMessage(row, clientId, services)
      if (message !== undefined && this.give(taker, message, DurableDelivery.stored(row))) backlog.remove(row)
      else this.kept = widened(this.kept, row.sequence)
    }
    const last = page.at(-1)?.sequence ?? Infinity
    if (backlog !== null && hasMore(page, pageSize) && last + 1 < range.before) return this.read(number, range, last)
    if (backlog?.shared === range) backlog.shared = this.kept
    // A full queue reads its oldest messages, to drop some of them.
    this.giveFromMemory()
    session.wake()
    this.stop()
  }
}
