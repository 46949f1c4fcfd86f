// Gives messages of shared subscriptions to another connected member, because this client went away without
// acknowledging them. Called in the session's turn. Nothing else takes an exchange away from a client, not even
// UNSUBSCRIBE [MQTT-3.10.4-3] [MQTT5-3.10.4-3].
import type { Message } from "../../mqtt/Message.ts"
import type { Route } from "../../router/Route.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import { ExchangeState, type InflightWindow } from "./InflightWindow.ts"
import type { OutgoingQueue } from "./OutgoingQueue.ts"
import type { SessionServices } from "../SessionServices.ts"

interface Waiting {
  readonly inflight: InflightWindow
  readonly queue: OutgoingQueue
}

export const handOver = (
  { inflight, queue }: Waiting,
  { counters, journal }: Pick<SessionServices, "counters" | "journal">,
  subscriber: Subscriber,
  sessionEnds: boolean
): void => {
  const redispatch = (message: Message, route: Route | null): boolean => {
    const done = route?.group?.redispatch(message, subscriber) === true
    if (done) counters.shared_redispatched_total++
    return done
  }
  for (const entry of inflight.size === 0 ? [] : inflight.inOrder()) {
    // [MQTT5-4.8.2-4] [MQTT5-4.8.2-5] A QoS 2 message that was sent stays with its client or ends with its session.
    if (entry.state !== ExchangeState.AwaitingPuback || entry.message === null) continue
    if (entry.record?.recorded.withdrawn === true || !redispatch(entry.message, entry.route)) continue
    if (entry.record !== null) journal.done(entry.record)
    inflight.close(entry)
  }
  if (queue.size === 0) return
  const handed = queue.removeWhere(({ message, record, route }) =>
    (sessionEnds || message.qos > 0) && record?.recorded.withdrawn !== true && redispatch(message, route)
  )
  for (const { record } of handed) if (record !== null) journal.done(record)
}
