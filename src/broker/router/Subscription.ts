// One subscription of one session, as plain data. The session keeps it. The router makes its routes from it, and makes
// them again after a crash.
import type { QoS, SubscriptionRequest } from "../../mqtt/Packet.ts"

/** Immutable: if the client subscribes again, that makes a new object. */
export interface Subscription {
  /** The complete filter as the client wrote it, such as "$share/g/a/+". UNSUBSCRIBE names it. */
  readonly topicFilter: string
  /** The part that topics are matched with, such as "a/+". */
  readonly filter: string
  /** The share name, or "$queue" for "$queue/…". Undefined: the subscription is not shared. */
  readonly group: string | undefined
  /** True for "$local/…". Other nodes never learn of this subscription. */
  readonly local: boolean
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly retainHandling: 0 | 1 | 2
  /** 0: the subscription has no identifier. */
  readonly subscriptionIdentifier: number
  /** Set if the subscription reads a stream. It has no route then, because its messages come from the stream. */
  readonly stream?: StreamBookmark
  /** Set if `[auto_subscribe]` has made it, and so may replace it. */
  readonly isAutomatic?: true
}

export interface StreamBookmark {
  /** It changes if another stream takes the topics of a `$s/` filter over. */
  name: string
  /** The start, and perhaps the end, as the client wrote them. */
  readonly range: string
  /** The end in ms since 1970. */
  readonly until: number
  /** The text of a Position. It changes while the client reads. */
  position: string
}

/** A subscription of the broker itself. By default it is not shared, and gets no retained messages. */
export const ownSubscription = (filter: string, options: Partial<Subscription> = {}): Subscription => ({
  topicFilter: filter,
  filter,
  group: undefined,
  local: false,
  qos: 0,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 2,
  subscriptionIdentifier: 0,
  ...options
})

/** The filter that access rules and plugins check. */
export const aclFilter = (
  { filter, stream, topicFilter }: Pick<Subscription, "filter" | "stream" | "topicFilter">
): string => stream === undefined ? topicFilter : filter

/** Bridges subscribe with No Local and Retain As Published, and hardly any other client does. */
export const isForBridge = (
  { noLocal, retainAsPublished }: Pick<SubscriptionRequest, "noLocal" | "retainAsPublished">
): boolean => noLocal && retainAsPublished

export const isShared = (topicFilter: string): boolean => /^(\$local\/)?\$(share|queue)\//.test(topicFilter)
