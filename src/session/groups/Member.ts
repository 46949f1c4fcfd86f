// The members of a shared group, as its queue sees them. Most members are sessions. The others are event streams of the
// HTTP API, which are connected until they end and acknowledge nothing.
import { noOwner, type Owner } from "../../ledger/Owner.ts"
import { publishSize } from "../../mqtt/encodePublish.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import type { Picker } from "../../router/Queues.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import type { Inbox } from "../Inbox.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"

export interface MemberSession extends Subscriber {
  readonly services: SessionServices
  readonly client: ClientConnection | null
  readonly durable: DurableState | null
  readonly subscriptions: Subscriptions | null
  readonly inbox: Inbox
  readonly outgoing: Outgoing
  readonly lazyOutgoing: Outgoing | null
  readonly owed: number
  readonly expiryMillis: number
  readonly awaitsAck: boolean
  readonly isLeaving: boolean
  readonly isFinished: boolean
  readonly inCluster: { readonly token: number; readonly mayHaveCopies: boolean; readonly isSuperseded: boolean } | null
  /** Gives its shared groups the messages that its client does not take (GiveBack.ts). */
  giveBack(): void
  wake(): void
}

export const isSession = (subscriber: Subscriber): subscriber is MemberSession => "inbox" in subscriber

/** The router learns only later that a session has ended or has unsubscribed. */
export const isMember = (subscriber: Subscriber, topicFilter: string): boolean => {
  if (!isSession(subscriber)) return subscriber.connected
  const { connected, expiryMillis, isFinished, subscriptions } = subscriber
  return !isFinished && (connected || expiryMillis > 0) && subscriptions?.get(topicFilter) !== undefined
}

export const ownerOfMember = ({ owner = noOwner }: Subscriber & { readonly owner?: Owner }): Owner => owner

/** The services with the settings of the member's zone. */
export const servicesOf = (member: Subscriber, ofNode: SessionServices): SessionServices =>
  isSession(member) ? member.services : ofNode

/** [MQTT5-4.8.2-3] */
export const qosFor = ({ qos }: Route, message: Message): QoS => qos < message.qos ? qos : message.qos

// --- which messages a member accepts ---------------------------------------------------------------------------------

export const mayRead = (route: Route, message: Message): boolean => {
  const { subscriber } = route
  if (!isSession(subscriber)) return subscriber.mayRead?.(message.topic) !== false
  return subscriber.lazyOutgoing?.acl?.allows(message, qosFor(route, message)) !== false
}

/** The broker adds fewer bytes than this to a packet. */
const mostAddedBytes = 64

const fits = (route: Route, message: Message, moreBytes: number): boolean => {
  const { subscriber, subscriptionIdentifiers } = route
  const client = isSession(subscriber) ? subscriber.client : null
  if (client === null) return true
  const most = client.maximumPacketSize - moreBytes
  if (message.end - message.start + mostAddedBytes <= most) return true
  const { aliases, mountpoint, translation, version } = client
  const sent = mountpoint === "" ? message : translation?.toClient(message) ?? message
  const hop = { version, qos: qosFor(route, message), subscriptionIdentifiers, topicAlias: aliases ? 1 : 0 }
  const rest = { dup: false, retain: false, packetIdentifier: 1, remainingExpiry: 0, omitTopic: false }
  return publishSize(sent, { ...hop, ...rest }) <= most
}

/** True if the member is connected, and its access rules and its Maximum Packet Size allow the message. */
export const accepts = (route: Route, message: Message, moreBytes = 0): boolean =>
  route.subscriber.connected && mayRead(route, message) && fits(route, message, moreBytes)

// --- whether a member has room ---------------------------------------------------------------------------------------

/** The queue gives a member at most this many messages at a time. */
const mostAtOnce = 64

/** The free slots in the member's window, including those that its inbox will take. */
const windowOf = (session: MemberSession, topicFilter: string): number =>
  // Many clients expect the messages of a subscription only after SUBACK.
  !session.connected || session.awaitsAck || !isMember(session, topicFilter)
    ? 0
    : Math.min(session.outgoing.room, session.services.settings.session.mailboxCapacity)

/** True if the member can send a waiting message at once. So nothing waits for it that another member could take. */
export const hasRoom = ({ subscriber, topicFilter }: Route, qos: number, message?: Message): boolean => {
  if (!isSession(subscriber)) return subscriber.hasRoom?.(message) !== false
  // If one message fills the socket, the next ones wait in the member's queue, or are dropped with QoS 0.
  const most = qos === 0 ? 1 : Math.max(1, Math.min(mostAtOnce, subscriber.services.settings.queue.capacity))
  return subscriber.inbox.messageCount < Math.min(most, windowOf(subscriber, topicFilter))
}

const takesWaiting = (route: Route, message: Message): boolean =>
  hasRoom(route, qosFor(route, message), message) && accepts(route, message)

/** New messages come in bursts, so they may use the whole window. QoS 0 needs only room in the socket. */
const takesNew = (route: Route, message: Message): boolean => {
  const { subscriber } = route
  if (!isSession(subscriber)) return takesWaiting(route, message)
  const isFree = message.qos === 0 || route.qos === 0
    ? subscriber.client?.outlet.congested === false
    : subscriber.inbox.messageCount < windowOf(subscriber, route.topicFilter)
  return isFree && accepts(route, message)
}

/** Undefined: the queue gets the message. A message with QoS 0 does not wait for room. */
export const memberForNew = (group: Picker, message: Message): Route | undefined => {
  if (group.tiesMessages) {
    const tied = group.pickConnected(message, accepts)
    // A session has a queue of its own, but an event stream would drop the message.
    return message.qos > 0 && tied?.subscriber.hasRoom?.(message) === false ? undefined : tied
  }
  const member = group.pickConnected(message, takesNew)
  return member === undefined && message.qos === 0 ? group.pickConnected(message, accepts) : member
}

/** Undefined: no member takes the message now. */
export const memberForWaiting = (group: Picker, message: Message): Route | undefined => {
  if (!group.tiesMessages) return group.pickConnected(message, takesWaiting)
  const member = group.pickConnected(message, accepts)
  return member !== undefined && takesWaiting(member, message) ? member : undefined
}
