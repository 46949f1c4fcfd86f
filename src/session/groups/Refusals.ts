// Handles the messages of a shared group that no connected member on this node accepts. Such a message visits each other
// node with a connected member. If nobody accepts it, it is parked until another member connects. A part of one
// GroupQueue.
// Invariant: a message is dropped here only if all members are connected and none accepts it.
import type { Message } from "../../mqtt/Message.ts"
import type { OtherMembers, Search } from "../../router/GroupElsewhere.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Keeper, Keepers } from "./Keepers.ts"
import type { Lines } from "./Lines.ts"
import { mayRead } from "./Member.ts"
import type { Members } from "./Members.ts"

interface RefusingQueue {
  readonly key: string
  readonly services: SessionServices
  readonly members: Members
  readonly others: OtherMembers
  readonly keepers: Keepers
  readonly lines: Lines
  readonly isStored: boolean
}

// Access rules change, and the counts of other nodes do not show each new member. So parked messages are offered
// again, with a back-off. Each time they are stored anew.
const firstPauseMillis = 2_000
const longestPauseMillis = 60_000
const pauseMillisPerMessage = 10

export class Refusals implements Keeper {
  readonly connected = false
  readonly isFinished = false
  /** True if a message was refused since the last `tick`. */
  areRecent = false
  private readonly queue: RefusingQueue
  private parkedAt = Infinity
  private pauseMillis = firstPauseMillis

  constructor(queue: RefusingQueue) {
    this.queue = queue
  }

  add(message: Message, search: Search): void {
    const { key, members, others, services: { counters, log } } = this.queue
    if (search === "over") return this.park(message)
    this.areRecent = true
    const connected = members.list.filter(({ subscriber }) => subscriber.connected)
    // If a member may read the message, it is too large for this member.
    const reader = connected.find(({ route }) => mayRead(route, message))
    if (reader === undefined && connected.length > 0) counters.deliveries_filtered_total++
    const { hasAbsent } = members
    const isAwaited = hasAbsent || search === "awaited"
    if (others.search(key, message, search === "new", isAwaited)) return
    if (!hasAbsent && others.passOn(key, message)) return
    if (isAwaited || others.mayHaveAbsent(key)) return this.park(message)
    // The session drops it and reports why [MQTT5-3.1.2-25].
    if (reader !== undefined) return reader.subscriber.deliver(message, reader.route)
    const fields = { topic_filter: key, topic: message.topic }
    log.about(key, "info", "message dropped: no member of the shared group may read it", fields)
  }

  private park(message: Message): void {
    const { isStored, keepers, key, lines, others, services } = this.queue
    lines.putAside("parked", message, isStored || others.count(key).all > 0)
    keepers.add(this)
    this.parkedAt = Math.min(this.parkedAt, services.scheduler.now)
  }

  /** The parked messages go to the front of the queue. */
  giveBack(): void {
    this.parkedAt = Infinity
    this.queue.keepers.delete(this)
    this.queue.lines.unpark()
  }

  tick(): void {
    const { lines, services: { scheduler } } = this.queue
    this.areRecent = false
    if (scheduler.now < this.parkedAt + Math.max(this.pauseMillis, lines.size * pauseMillisPerMessage)) return
    this.pauseMillis = Math.min(longestPauseMillis, this.pauseMillis * 2)
    this.giveBack()
  }
}
