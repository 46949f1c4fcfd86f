// The members of a shared group, as its queue sees them: which of them takes a message, pays for the queue, or keeps
// messages while it is away. Most members are sessions. The others are event streams of the HTTP API, which are
// connected until they end and acknowledge nothing.
import { leastCapacity } from "../../../config/sections/queue.ts"
import type { Ledger } from "../../../metrics/ledger/Ledger.ts"
import { noOwner, type Owner } from "../../../metrics/ledger/Owner.ts"
import { publishSize } from "../../../mqtt/encodePublish.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import type { Picker } from "../../router/Queues.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import { latestOf } from "../outgoing/LatestOnly.ts"
import { sizeOf } from "../outgoing/MemoryHolder.ts"
import { capacityOf, type CapacityParts, mayGrow, type QueueClient, type QueueLoad } from "../outgoing/queueCapacity.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionView } from "../SessionView.ts"

export interface MemberSession extends SessionView {
  readonly awaitsAck: boolean
  readonly awaitedSince: number
  dismiss(reasonCode: number, reason: string): void
  readonly inCluster: {
    readonly token: number
    readonly mayHaveCopies: boolean
    readonly mayBeCopy: boolean
    readonly isSuperseded: boolean
  } | null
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
  return subscriber.lazyOutgoing?.acl?.allows(message, route) !== false
}

const authorizerOf = ({ subscriber }: Route) => isSession(subscriber) ? subscriber.lazyOutgoing?.acl : undefined

/** True if the member may not read the message now, and the message waits for the end of that denial. */
export const withholds = (route: Route, message: Message): boolean =>
  !mayRead(route, message) && authorizerOf(route)?.awaits(message, route) === true

export const hasDenial = (route: Route): boolean => authorizerOf(route)?.rights.denials.has(route.topicFilter) === true

/** No member gets the message. Returns true if this member misses it because of a denial. */
export const noteMissed = (route: Route, message: Message): boolean =>
  authorizerOf(route)?.noteMissed(message, route) === true

/** The broker adds fewer bytes than this to a packet. */
const maxAddedBytes = 64

const fits = (route: Route, message: Message, moreBytes: number): boolean => {
  const { subscriber, subscriptionIdentifiers } = route
  const client = isSession(subscriber) ? subscriber.client : null
  if (client === null) return true
  const most = client.maximumPacketSize - moreBytes
  if (message.end - message.start + maxAddedBytes <= most) return true
  const { aliases, mountpoint, translation, version } = client
  const sent = mountpoint === "" ? message : translation?.toClient(message) ?? message
  const hop = { version, qos: qosFor(route, message), subscriptionIdentifiers, topicAlias: aliases ? 1 : 0 }
  const rest = { dup: false, retain: false, packetIdentifier: 1, remainingExpiry: 0, omitTopic: false }
  return publishSize(sent, { ...hop, ...rest }) <= most
}

/** True if the member is connected, and its access rules and its Maximum Packet Size allow the message. */
export const accepts = (route: Route, message: Message, moreBytes = 0): boolean =>
  route.subscriber.connected && mayRead(route, message) && fits(route, message, moreBytes)

// --- the room of a member --------------------------------------------------------------------------------------------

/** The queue gives a member at most this many messages at a time. */
const maxAtOnce = 64

/** The free slots in the member's window, including those that its inbox will take. */
const windowOf = (session: MemberSession, topicFilter: string): number =>
  // Many clients expect the messages of a subscription only after SUBACK.
  !session.connected || session.awaitsAck || !isMember(session, topicFilter) ||
    session.services.groups.jobs?.isRetrying(session, topicFilter) === true
    ? 0
    : Math.min(session.outgoing.room, session.services.settings.session.mailboxCapacity)

/** True if the member can send a waiting message at once. So nothing waits for it that another member could take. */
export const hasRoom = ({ subscriber, topicFilter }: Route, qos: number, message?: Message): boolean => {
  if (!isSession(subscriber)) return subscriber.hasRoom?.(message) !== false
  // If one message fills the socket, the next ones wait in the member's queue, or are dropped with QoS 0.
  const most = qos === 0 ? 1 : Math.min(maxAtOnce, leastCapacity(subscriber.services.settings.queue))
  return subscriber.inbox.messageCount < Math.min(most, windowOf(subscriber, topicFilter))
}

export const isIdle = (member: Route): boolean => hasRoom(member, 1)

const admits = (route: Route, message: Message): boolean =>
  !isSession(route.subscriber) || route.subscriber.services.groups.jobs?.admits(route, message) !== false

const takesWaiting = (route: Route, message: Message): boolean =>
  hasRoom(route, qosFor(route, message), message) && accepts(route, message) && admits(route, message)

/** New messages come in bursts, so they may use the whole window. QoS 0 needs only room in the socket. */
const takesNew = (route: Route, message: Message): boolean => {
  const { subscriber } = route
  if (!isSession(subscriber)) return takesWaiting(route, message)
  const isFree = message.qos === 0 || route.qos === 0
    ? subscriber.client?.outlet.congested === false
    : subscriber.inbox.messageCount < windowOf(subscriber, route.topicFilter)
  return isFree && accepts(route, message) && admits(route, message)
}

/** Undefined: the queue gets the message. A message with QoS 0 does not wait for room. */
export const memberForNew = (group: Picker, message: Message): Route | undefined => {
  if (group.tiesMessages) {
    const tied = group.pickConnected(message, accepts)
    if (tied === undefined || !admits(tied, message)) return undefined
    // A session has a queue of its own, but an event stream would drop the message.
    return message.qos > 0 && tied.subscriber.hasRoom?.(message) === false ? undefined : tied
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

// --- the members of one queue ----------------------------------------------------------------------------------------

export interface Limits {
  capacity: number
  maxBytes: number
}

export interface Member {
  /** The route forgets its subscriber when it leaves the router. */
  readonly subscriber: Subscriber & QueueClient
  readonly route: Route
  readonly services: CapacityParts
}

const isDurable = ({ qos, subscriber }: Route): boolean => qos > 0 && (subscriber.durable ?? null) !== null

/** How much the member may cover of a sub-queue with this load. */
export const limitOf = ({ route, services, subscriber }: Member, limit: keyof Limits, load: QueueLoad): number =>
  limit === "capacity" ? capacityOf(services, subscriber, load, isDurable(route)) : services.settings.queue.maxBytes

/** By default a full group refuses publishers. With another `queue.when_full`, the operator has chosen a loss. */
export const refusesWhenFull = ({ settings }: Pick<CapacityParts, "settings">): boolean =>
  settings.queue.whenFull === "drop_oldest_qos0_first"

/** True if a strategy ties the job to a member whose own queue would drop a message for it. */
export const isTiedToFull = (group: Picker, message: Message): boolean => {
  const route = group.tiesMessages ? group.pickConnected(message, accepts) : undefined
  if (route === undefined || route.qos === 0 || !isSession(route.subscriber)) return false
  const { subscriber, subscriber: { inbox, outgoing, services } } = route
  const messages = outgoing.queuedMessages - outgoing.queue.qos0Size + inbox.messageCount
  const bytes = outgoing.queuedBytes - outgoing.queue.qos0Bytes
  if (inbox.messageCount < outgoing.room || !refusesWhenFull(services)) return false
  if (latestOf(outgoing)?.hasPlaceFor(message, route, isDurable(route)) === true) return false
  return messages >= capacityOf(services, subscriber, outgoing, isDurable(route)) ||
    (bytes > 0 && bytes + (inbox.messageCount + 1) * sizeOf(message) > services.settings.queue.maxBytes)
}

const isCurrent = ({ route, subscriber }: Member): boolean => isMember(subscriber, route.topicFilter)

/**
 * The members of one shared group on this node, and the limits that its queue has besides theirs. Unlike the router, it
 * also counts a session that is on its way to another node. Plain state of one GroupQueue.
 */
export class Members {
  /** The members on other nodes add these limits. */
  readonly elsewhere: Limits = { capacity: 0, maxBytes: 0 }
  /** A sub-queue may always hold this much. So a restart or a lost member drops nothing that was acknowledged. */
  readonly floor: Limits = { capacity: 0, maxBytes: 0 }
  hadDurable = false
  private readonly members = new Map<Subscriber, Member>()
  private listed: ReadonlyArray<Member> | null = null
  private readonly services: SessionServices

  constructor(services: SessionServices) {
    this.services = services
  }

  get all(): Iterable<Subscriber> {
    return this.members.keys()
  }

  get list(): ReadonlyArray<Member> {
    return this.listed ??= [...this.members.values()]
  }

  get isEmpty(): boolean {
    for (const member of this.members.values()) if (isCurrent(member)) return false
    return true
  }

  /** True if a member may take the message later: it is away, or the message waits for the end of its denial. */
  mayTakeLater(message: Message): boolean {
    return this.list.some((member) => {
      const { route, subscriber } = member
      return isCurrent(member) && (withholds(route, message) || (!subscriber.connected && mayRead(route, message)))
    })
  }

  /** When the last member left. Undefined while one is connected. */
  get leftAt(): number | undefined {
    let last = -Infinity
    for (const { subscriber: { connected, awaitedSince = -Infinity } } of this.list) {
      if (connected) return undefined
      last = Math.max(last, awaitedSince)
    }
    return last
  }

  /** True if all members here have the automatic capacity. */
  get areAutomatic(): boolean {
    return this.list.length > 0 && this.list.every(({ services }) => services.settings.queue.capacity === 0)
  }

  /** The room that durable members bring is on disk. So messages with QoS 0 have the limit of other members. */
  isFullOfQos0(messages: number, bytes: number): boolean {
    let capacity = this.elsewhere.capacity
    for (const { services, subscriber } of this.list) {
      const { queue } = services.settings
      if (queue.capacity === 0 && mayGrow(services, subscriber, messages, bytes)) return false
      capacity += leastCapacity(queue)
    }
    return this.list.length > 0 && messages >= capacity
  }

  /** Undefined: the session has ended or has unsubscribed, or it never was a member. */
  filterOf(subscriber: Subscriber): string | undefined {
    const member = this.members.get(subscriber)
    return member !== undefined && isCurrent(member) ? member.route.topicFilter : undefined
  }

  add(route: Route): void {
    const { subscriber } = route
    this.members.set(subscriber, { subscriber, route, services: servicesOf(subscriber, this.services) })
    this.listed = null
    if (isDurable(route)) this.hadDurable = true
  }

  delete(subscriber: Subscriber): void {
    this.members.delete(subscriber)
    this.listed = null
  }

  areHalfFilledBy(load: QueueLoad): boolean {
    return 2 * load.queuedMessages >= this.sum("capacity", load) || 2 * load.queuedBytes >= this.sum("maxBytes", load)
  }

  /** Adds up the limits of the members on all nodes. */
  sum(limit: keyof Limits, load: QueueLoad): number {
    return this.list.reduce((all, member) => all + limitOf(member, limit, load), this.elsewhere[limit])
  }

  raiseFloor(messages: number, bytes: number): void {
    const { floor } = this
    floor.capacity = Math.max(floor.capacity, messages)
    floor.maxBytes = Math.max(floor.maxBytes, bytes)
  }
}

/** While the members stay the same, each review looks at this many of them. */
const comparedAtOnce = 8

/**
 * Chooses the owner that is charged for the queue of a shared group: that of the member who can best afford it. Plain
 * state of one GroupQueue.
 * A member with a smaller quota, or one that holds more, does not become the payer. So it cannot make the
 * group lose messages.
 */
export class Payer {
  /** A queue without a member on this node keeps its last owner. */
  owner: Owner = noOwner
  private member: Member | undefined = undefined
  private reviewed: ReadonlyArray<Member> = []
  private turn = 0

  /** `charged` is the number of bytes that the present owner holds for this queue. */
  review({ list }: Members, ledger: Ledger, charged: number): void {
    const held = (owner: Owner) => ledger.held.queued_bytes.of(owner) - (owner === this.owner ? charged : 0)
    const left = (owner: Owner) => ledger.quotaOf("queued_bytes", owner) - held(owner)
    const isBetter = (one: Owner, other: Owner) =>
      left(one) === left(other) ? held(one) < held(other) : left(one) > left(other)
    const isNew = list !== this.reviewed
    this.reviewed = list
    let best = isNew ? list.find((one) => one === this.member) : this.member
    for (let count = Math.min(list.length, isNew ? Infinity : comparedAtOnce); count > 0; count--) {
      const member = list[this.turn++ % list.length]
      if (best === undefined || isBetter(payerOf(member), payerOf(best))) best = member
    }
    this.member = best
    if (best !== undefined) this.owner = payerOf(best)
  }
}

const payerOf = (member: Member | undefined): Owner => member === undefined ? noOwner : ownerOfMember(member.subscriber)

/** A session, or the parked messages of the queue. */
export interface Keeper {
  readonly connected: boolean
  readonly isFinished: boolean
  giveBack(): void
}

export interface Connected {
  readonly here: ReadonlySet<Subscriber>
  /** The number of connected members on nodes that this one can reach. */
  readonly elsewhere: number
}

/**
 * The absent members that keep messages of a shared group until another member connects. Plain state of one GroupQueue.
 * One member may go and another may connect between two turns of the queue. So the sum of the connected members does
 * not show a newcomer.
 */
export class Keepers {
  private readonly members = new Set<Keeper>()
  private readonly connected: () => Connected
  private before: Connected = { here: new Set(), elsewhere: 0 }
  private hasNewcomer = false

  constructor(connected: () => Connected) {
    this.connected = connected
  }

  get size(): number {
    return this.members.size
  }

  add(member: Keeper): void {
    if (this.members.size === 0) this.before = this.connected()
    this.members.add(member)
  }

  delete(member: Keeper): void {
    this.members.delete(member)
  }

  /** Notes whether a member has connected since the last look. */
  look(): void {
    if (this.members.size === 0) return
    const { before } = this
    const now = this.before = this.connected()
    this.hasNewcomer ||= now.elsewhere > before.elsewhere || [...now.here].some((member) => !before.here.has(member))
  }

  /** Asks for the messages if a member has connected. */
  recall(): void {
    this.look()
    if (!this.hasNewcomer) return
    this.hasNewcomer = false
    const members = [...this.members]
    this.members.clear()
    for (const member of members) if (!member.connected && !member.isFinished) member.giveBack()
  }
}
