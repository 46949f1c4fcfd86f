// Subscribes the host program at the router, without a session. No access rule applies to it.
// The subscription holds for each message that is published after the call. The handler runs after the turn
// of the broker and not within it. So a message waits only that long, and the queue needs no limit.
import { Buffer } from "node:buffer"
import { setImmediate } from "node:timers"
import type { ConnectionServices } from "../broker/connection/ConnectionServices.ts"
import { ownSubscription, type Subscription } from "../broker/router/Subscription.ts"
import { isStreamFilter } from "../broker/stream/streamFilter.ts"
import { inputOf } from "../features/plugins/HookMessage.ts"
import type { Message } from "../features/plugins/PluginApi.ts"
import { shown } from "../features/plugins/readOutcome.ts"
import { MessageStream } from "../manage/messages/MessageStream.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { parseSharedFilter, validateTopicFilter } from "../mqtt/Topic.ts"
import { brokerError, type Calls } from "./Calls.ts"
import { hostMessage } from "./hostFunctions.ts"

/** The event loop gets a turn after this many retained messages. */
const retainedAtOnce = 1_000

/** No client has this id, because MQTT forbids U+0000. */
const subscriberId = "\0library"

/** Returns the function that ends the subscription. */
export const subscribeOwn = (
  { groups, retainer, router, scheduler }: ConnectionServices,
  calls: Calls,
  topicFilter: string,
  handler: (message: Message) => unknown
): () => void => {
  const subscription = subscriptionOf(topicFilter)
  if (typeof handler !== "function") throw new TypeError("subscribe: the handler is not a function")
  const name = `the handler of ${shown(topicFilter)}`
  const stream = new MessageStream({
    clientId: subscriberId,
    subscriptions: [subscription],
    groups,
    window: Infinity,
    maxBytes: () => Infinity,
    now: () => scheduler.now,
    onDropped: () => {}
  })
  const handOver = (): void => {
    let retained = 0
    for (let next = stream.take(); next !== undefined; next = stream.take()) {
      if (next._tag === "End") return
      if (next._tag === "Message") {
        const input = inputOf(next.message, (at) => scheduler.clock.toSystemTime(at))
        const own = { ...input, payload: Buffer.from(input.payload), retain: next.isRetained }
        calls.tell(name, handler, hostMessage(own, calls))
        if (!next.isRetained || ++retained < retainedAtOnce) continue
      }
      return void setImmediate(handOver)
    }
    stream.whenArrived(() => queueMicrotask(handOver))
  }
  const notSubscribed = (reason: string) =>
    brokerError("refused", `the broker has refused ${shown(topicFilter)}: ${reason}`, {
      reasonCode: ReasonCode.QuotaExceeded
    })
  const isTaken = router.subscribe(stream, stream.subscriptions, (existed) => {
    if (existed === undefined) return calls.report(notSubscribed("the router has failed"))
    // A shared subscription gets no retained messages.
    if (subscription.group === undefined && router.others.has(stream)) {
      stream.addRetained(retainer.cursor(subscription.filter))
    }
    queueMicrotask(handOver)
  })
  if (!isTaken) throw notSubscribed("the router is too busy (router.mailbox_capacity)")
  router.others.set(stream, stream.subscriptions)
  return () => {
    if (!router.others.delete(stream)) return
    stream.endNow("unsubscribed")
    router.unsubscribe(stream, [topicFilter], () => {})
  }
}

const subscriptionOf = (topicFilter: unknown): Subscription => {
  const parsed = typeof topicFilter === "string" ? parseSharedFilter(topicFilter) : undefined
  if (typeof topicFilter !== "string" || parsed === undefined || !validateTopicFilter(parsed.filter)) {
    throw new TypeError(`subscribe: ${shown(topicFilter)} is not one topic filter, such as "plant/#"`)
  }
  if (isStreamFilter(parsed.filter)) throw new TypeError("subscribe: only an MQTT client can read a stream")
  return ownSubscription(topicFilter, { ...parsed, qos: 2, retainHandling: 0 })
}
