// The members of a shared group, as its queue sees them. Most members are sessions. The others are event streams of the
// HTTP API, which are always connected and acknowledge nothing.
import type { Message } from "../../mqtt/Message.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import type { DurableState } from "../DurableState.ts"
import type { Inbox } from "../Inbox.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"

export interface MemberSession extends Subscriber {
  readonly services: SessionServices
  readonly durable: DurableState | null
  readonly subscriptions: Subscriptions | null
  readonly inbox: Inbox
  readonly outgoing: Outgoing
  readonly lazyOutgoing: Outgoing | null
  readonly owed: number
  readonly expiryMillis: number
  readonly awaitsAnswer: boolean
  readonly isLeaving: boolean
  readonly isFinished: boolean
  /** Gives its shared groups the messages that its client does not take (GiveBack.ts). */
  giveBack(): void
  wake(): void
}

export const isSession = (subscriber: Subscriber): subscriber is MemberSession => "inbox" in subscriber

/** The router learns only later that a session has ended or has unsubscribed. */
export const isMember = (subscriber: Subscriber, topicFilter: string): boolean => {
  if (!isSession(subscriber)) return true
  const { connected, expiryMillis, isFinished, subscriptions } = subscriber
  return !isFinished && (connected || expiryMillis > 0) && subscriptions?.get(topicFilter) !== undefined
}

export const isAbsent = ({ subscriber, topicFilter }: Route): boolean =>
  !subscriber.connected && isMember(subscriber, topicFilter)

/** True if one more message does not overflow the member's own queue. */
export const canKeep = ({ subscriber }: Route): boolean =>
  !isSession(subscriber) ||
  subscriber.owed + subscriber.inbox.messageCount < subscriber.services.settings.queue.capacity

/** [MQTT5-4.8.2-3] */
export const qosFor = ({ qos }: Route, message: Message): number => Math.min(qos, message.qos)

/** True if the member can send one more message at once. So nothing waits for it that another member could take. */
export const hasRoom = ({ subscriber, topicFilter }: Route, qos: number): boolean => {
  if (!isSession(subscriber)) return subscriber.hasRoom !== false
  // Many clients expect the messages of a subscription only after SUBACK.
  if (!subscriber.connected || subscriber.awaitsAnswer || !isMember(subscriber, topicFilter)) return false
  // A message with QoS 0 would be dropped if the one before it filled the socket.
  return subscriber.inbox.messageCount < Math.min(subscriber.outgoing.room, qos === 0 ? 1 : Infinity)
}

export const mayRead = (route: Route, message: Message): boolean => {
  const { subscriber } = route
  return !isSession(subscriber) || subscriber.lazyOutgoing?.judge?.allows(message, qosFor(route, message)) !== false
}
