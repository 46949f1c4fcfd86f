// Finds the connected subscribers whose queues a source is about to overflow. Kafka can keep the records, so the source
// waits for them. It does not wait for one that hardly reads, because that would hold up all other subscribers.
import { Effect } from "effect"
import { until } from "../../../base/otp/until.ts"
import { queuedBytesOf } from "../../../broker/consumer/WaitingMessages.ts"
import type { Router } from "../../../broker/router/Router.ts"
import { GroupQueue } from "../../../broker/session/groups/GroupQueue.ts"
import { costOf } from "../../../broker/session/outgoing/MemoryHolder.ts"
import { burstBytes } from "../../../broker/session/outgoing/queueCapacity.ts"
import { Session } from "../../../broker/session/Session.ts"
import { queueLimitsOf } from "../../../broker/session/SessionServices.ts"
import { storedCapacity } from "../../../config/sections/queue.ts"
import type { TopicName } from "../../../mqtt/TopicTable.ts"

export type Receiver = Session | GroupQueue

/** A subscriber has to take this many messages within `subscriber_wait`, or a tenth of a short queue. */
const leastProgress = 500

const lengthOf = (receiver: Receiver): number =>
  receiver instanceof Session ? receiver.pending + receiver.inbox.messageCount : receiver.subQueues.size

/** True from half of the queue's limits on, and from a quarter of the memory that it could get. */
const isFilling = (receiver: Receiver): boolean => {
  const messages = lengthOf(receiver)
  if (messages === 0) return false
  const { capacity, maxBytes, memoryLimit } = queueLimitsOf(receiver)
  const bytes = receiver instanceof Session ? queuedBytesOf(receiver) : receiver.subQueues.bytes
  return 2 * messages >= (capacity || storedCapacity) || 2 * bytes >= maxBytes ||
    4 * costOf(bytes, messages) >= Math.min(burstBytes, memoryLimit)
}

export class SlowSubscribers {
  private readonly router: Router
  private readonly waitMillis: number
  /** With the length of its queue at that time. */
  private readonly leftBehind = new WeakMap<Receiver, number>()

  constructor(router: Router, waitMillis: number) {
    this.router = router
    this.waitMillis = waitMillis
  }

  /** It sees only the subscribers of this node. */
  find(topicName: TopicName): Receiver | undefined {
    if (this.waitMillis === 0) return undefined
    const { groups, routes } = this.router.match(topicName)
    for (const { subscriber } of routes) {
      if (!(subscriber instanceof Session && subscriber.connected && subscriber.isOfClient)) continue
      if (this.isAwaited(subscriber)) return subscriber
    }
    for (const { queue, routes: members } of groups) {
      if (!(queue instanceof GroupQueue && members.some(({ subscriber }) => subscriber.connected))) continue
      if (this.isAwaited(queue)) return queue
    }
    return undefined
  }

  private isAwaited(receiver: Receiver): boolean {
    const length = this.leftBehind.get(receiver)
    if (length !== undefined) {
      if (2 * lengthOf(receiver) > length) return false
      this.leftBehind.delete(receiver)
    }
    return isFilling(receiver)
  }

  waitFor(receiver: Receiver): Effect.Effect<void> {
    const length = lengthOf(receiver)
    const goal = length - Math.min(leastProgress, Math.ceil(length / 10))
    return Effect.timeoutOrElse(until(() => lengthOf(receiver) <= goal, 2), {
      duration: this.waitMillis,
      orElse: () => Effect.sync(() => void this.leftBehind.set(receiver, length))
    })
  }
}
