// The queue of one shared group on this node. It takes the messages that no connected member can take, and those that
// members give back. It gives each one to a member that can send it at once, here or on another node. Plain code: a
// publisher's turn adds a message, and a task of the scheduler gives the messages out.
// Invariants: one batch of the store removes a message here and records it for its member or node, so a crash neither
// loses nor repeats it. The queue ends when it is empty, or when the group has no member on any node.
import type { Task } from "../../../base/otp/Scheduler.ts"
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import { backoffMillis } from "../../../base/std/backoff.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { leastCapacity } from "../../../config/sections/queue.ts"
import { groupOutbox } from "../../../config/sections/cluster.ts"
import { trackRefusal } from "../../../metrics/DeliveryTracker.ts"
import { operatorForbids, raisedBeside } from "../../../metrics/generalAlerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { StoredSession } from "../../../store/Engine.ts"
import {
  isLocalGroup,
  type MemberCounts,
  noOtherMembers,
  type Offer,
  type OtherMembers,
  type Queue,
  type Search,
  tenantOfGroup
} from "../../router/Queues.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { SharedGroup } from "../../router/SharedGroup.ts"
import { deadLetterKept, sessionLost } from "../alerts.ts"
import { fateOf } from "../giveUp.ts"
import { sizeOf } from "../outgoing/MemoryHolder.ts"
import type { QueuedDelivery } from "../outgoing/OutgoingQueue.ts"
import { capacityOf } from "../outgoing/queueCapacity.ts"
import { type Audience, reportDrops, unwantedEnd } from "../reportDrops.ts"
import type { SessionServices } from "../SessionServices.ts"
import { hasFailed } from "./attempts.ts"
import type { QueueStatus } from "./Groups.ts"
import {
  accepts,
  type Connected,
  hasDenial,
  isIdle,
  isSession,
  type Keeper,
  Keepers,
  mayRead,
  memberForNew,
  memberForWaiting,
  Members,
  noteMissed,
  Payer,
  qosFor,
  refusesWhenFull,
  withholds
} from "./Members.ts"
import { routeTo, type SubQueue } from "./SubQueue.ts"
import { type Return, SubQueues } from "./SubQueues.ts"

/** The list of all queues, as one of them sees it. */
export interface QueueList {
  /** False until the node has read its store and knows which other nodes there are. */
  readonly isStarted: boolean
  ended(queue: GroupQueue): void
}

/** The members of the group at the start of a turn. */
interface Present {
  readonly group: SharedGroup | undefined
  /** The number of connected members on this node. */
  readonly connected: number
  readonly others: MemberCounts
  /** The group has no member on this node, so the queue moves to a node that has one. */
  readonly isOrphan: boolean
}

/** The last member of a "$local/" group takes the queue with it to another node. */
interface Successor {
  readonly route: Route
  /** False if its session takes no new messages. Otherwise each move could add another queue to it. */
  readonly takesAll: boolean
  readonly done: () => void
}

/** The queue looks at its state this often, unless it only waits for a member. */
const lookMillis = 1_000
/** While the members here take messages, a message waits this long for them. Moving it to another node costs more. */
const lingerMillis = 100
const messagesPerTurn = 256
/** The cost of one message for `Scheduler.spend`. */
const stepsPerMessage = 64

export class GroupQueue implements Queue, QueueStatus, Task, Timed {
  readonly key: string
  readonly route: Route
  readonly members: Members
  readonly subQueues: SubQueues
  readonly payer = new Payer()
  isBacklog = false
  isBusy = false
  readonly services: SessionServices
  readonly others: OtherMembers
  readonly keepers = new Keepers(() => this.connectedNow())
  private readonly list: QueueList
  /** The members on other nodes, as one client. */
  private readonly remote = { connected: false, awaitedSince: -Infinity }
  private readonly refusals: Refusals = new Refusals(this)
  /** Collects the messages that members pass on, until the next turn. */
  private passedOn: Return | null = null
  /** The nodes that have messages for the group, and wait for an idle member here. */
  private readonly offers = new Map<string, Offer>()
  /** True if the next message is for a member on another node. */
  private awaitsNode = false
  /** True if the next message waits for `lingerMillis`. */
  private isLingering = false
  /** When a member here has last taken a message. */
  private givenAt = -Infinity
  private lingerTimer: Timer<Timed> | undefined = undefined
  private successor: Successor | null = null
  private timer: Timer<Timed> | undefined = undefined
  /** True from the retry of a dead letter until no failed job waits any more. */
  private mayKeepJobs = false
  private isDue = false
  private isOver = false
  private lastAudience: (Audience & { readonly at: number }) | undefined = undefined

  /** `services` are those of the node. `stored` has the sub-queues from before a restart. */
  constructor(key: string, services: SessionServices, list: QueueList, stored: ReadonlyArray<StoredSession>) {
    this.key = key
    this.services = services
    this.list = list
    this.others = isLocalGroup(key) ? noOtherMembers : services.router.remote.otherMembers
    this.route = routeTo({ clientId: key, connected: false, deliver: (message) => this.add(message) }, key)
    this.members = new Members(services)
    const routes = services.router.share(key)?.routes ?? []
    for (const route of routes) this.members.add(route)
    this.payer.review(this.members, services.ledger, 0)
    // The zone of a member decides which message is dropped, and whether messages with QoS 0 wait.
    const zoned = routes.map(({ subscriber }) => subscriber).find(isSession)?.services ?? services
    this.subQueues = new SubQueues(this, zoned, stored)
    this.countOthers()
    this.wake()
  }

  get hasMembers(): boolean {
    return !this.members.isEmpty || this.others.count(this.key).all > 0
  }

  get counts(): MemberCounts {
    const { connected, group, others } = this.present()
    return {
      all: (group?.size ?? 0) + others.all,
      connected: connected + others.connected,
      reachable: connected + others.reachable
    }
  }

  get absentMillis(): number | undefined {
    const { members: { leftAt }, remote, services: { scheduler } } = this
    return leftAt === undefined || remote.connected ? undefined : scheduler.now - Math.max(leftAt, remote.awaitedSince)
  }

  /** A full queue asks for each dropped message. So this goes through the members only once in `lookMillis`. */
  get audience(): Audience {
    const { key, lastAudience, members, others, services: { scheduler: { now } } } = this
    if (lastAudience !== undefined && now - lastAudience.at < lookMillis) return lastAudience
    const { absentMillis } = this
    const isBestEffort = members.list.length > 0 && members.list.every(({ route }) => route.qos === 0) &&
      others.count(key).all === 0
    const leftAt = absentMillis === undefined || absentMillis === Infinity ? undefined : now - absentMillis
    this.lastAudience = { at: now, connected: absentMillis === undefined, leftAt, isBestEffort }
    return this.lastAudience
  }

  /** A group of sessions that end with their connections needs no store. */
  get isStored(): boolean {
    return this.members.hadDurable || this.subQueues.main.hasStored || this.members.isEmpty
  }

  /** Busy members here keep half of the messages, so that these do not go back and forth. */
  get spare(): number {
    return this.isBusy ? Math.ceil(this.subQueues.size / 2) : Infinity
  }

  /** Members on other nodes bring their share of the limits. Without a member here the queue serves as an outbox. */
  private countOthers(): void {
    const { key, subQueues, members, members: { elsewhere }, others, remote, services } = this
    const { cluster, queue } = services.settings
    const shares = others.shares(key)
    const connected = others.count(key).connected > 0
    if (remote.connected && !connected) remote.awaitedSince = services.scheduler.now
    remote.connected = connected
    const outbox = members.isEmpty ? Math.min(1, shares) * groupOutbox(cluster).messages : 0
    const capacity = shares === 0
      ? 0
      : Math.round(Math.max(outbox, shares * capacityOf(services, remote, subQueues.main.load, false)))
    if (capacity < elsewhere.capacity) subQueues.main.keepLimits()
    elsewhere.capacity = capacity
    elsewhere.maxBytes = shares === 0 ? 0 : Math.round(shares * queue.maxBytes)
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /**
   * If the queue is full, a new message had better overtake the others than push one of them out. That has a limit,
   * because a member may give it back.
   */
  holdsBack(message: Message): boolean {
    const { subQueues } = this
    if (message.qos === 0 ? !subQueues.hasQos0 : subQueues.isEmpty) return false
    const { main } = subQueues
    return main.reserve(message) || main.hasPlaceFor(message) || this.makeRoom() || !subQueues.mayBeOvertaken
  }

  /** A burst can fill the queue before its turn, although a member has room. Returns true if a message has left. */
  private makeRoom(): boolean {
    const { key, subQueues, subQueues: { main, main: { first } }, services: { journal, router } } = this
    if (first === undefined || journal.lease.hasLapsed || subQueues.next() !== main) return false
    if (main.dropObsolete(first)) return true
    const group = router.share(key)
    const member = group?.tiesMessages === false ? memberForNew(group, first.message) : undefined
    return member !== undefined && this.giveTo(member, main, first)
  }

  /** True while the publishers of new jobs are refused. A job that a member can take at once needs no room. */
  get isFull(): boolean {
    const { key, services: { router }, subQueues: { main } } = this
    return main.isFullOfJobs() && this.keepsJobs && router.share(key)?.routes.some(isIdle) !== true
  }

  private get keepsJobs(): boolean {
    return refusesWhenFull(this.subQueues.main.outgoing.services) && this.audience.isBestEffort !== true
  }

  private add(message: Message): void {
    // Another member may have quota left.
    if (this.services.ledger.exceededQuota("queued_bytes", this.payer.owner, sizeOf(message))) this.settle()
    // A sub-queue may be set to keep no messages with QoS 0.
    if (message.qos === 0 ? this.isRefused(message) : this.isDenied(message)) return this.refusals.add(message, "new")
    const { main } = this.subQueues
    if (!main.reserve(message) && this.keepsJobs && !main.hasPlaceFor(message)) main.protectJobs(message)
    main.add(message, this.isStored, true)
  }

  private isRefused(message: Message): boolean {
    const { list } = this.members
    return list.some(({ subscriber }) => subscriber.connected) && !list.some(({ route }) => accepts(route, message))
  }

  /** True if the message is published while the access rules deny it to all members. */
  private isDenied(message: Message): boolean {
    const { key, members: { list }, others } = this
    return list.length > 0 && list.every(({ route }) => !mayRead(route, message) && !withholds(route, message)) &&
      others.count(key).all === 0
  }

  get withheld(): number {
    return Math.min(this.refusals.withheld, this.subQueues.size)
  }

  offerParked(): void {
    this.refusals.giveBack()
    this.wake()
  }

  takeOver(message: Message): void {
    if (message.qos === 0 && this.isRefused(message)) this.refusals.add(message, "new")
    else this.subQueues.main.takeOver(message)
  }

  get isOverfull(): boolean {
    const { key, subQueues, members, others, services: { settings: { cluster, queue } } } = this
    const all = members.list.length + others.count(key).all
    return subQueues.size >= Math.max(groupOutbox(cluster).messages, all * leastCapacity(queue)) ||
      subQueues.bytes >= all * queue.maxBytes
  }

  takeRefused(message: Message, search: Search, isBacklog: boolean): void {
    const group = this.services.router.share(this.key)
    if (group?.routes.some((route) => accepts(route, message)) !== true) return this.refusals.add(message, search)
    // From the queue, a hash would send the message back to the node that has refused it.
    const member = group.tiesMessages || message.qos === 0 ? memberForNew(group, message) : undefined
    if (member !== undefined) return member.subscriber.deliver(message, member)
    if (isBacklog && !this.isOverfull) this.takeOver(message)
    else this.add(message)
  }

  /** A member has got the message, and does not send it. */
  passOn(message: Message): boolean {
    return (this.passedOn ??= this.beginReturn()).add(message, null)
  }

  beginReturn(): Return {
    return this.subQueues.beginReturn(this.isStored)
  }

  whenIdle(node: string, offer: Offer): void {
    this.offers.set(node, offer)
    this.wake()
  }

  // --- one turn ----------------------------------------------------------------------------------------------------

  membersChanged(): void {
    this.keepers.look()
    this.wake()
  }

  wake(): void {
    if (this.isDue || this.isOver) return
    this.isDue = true
    this.services.scheduler.enqueue(this)
  }

  run(): void {
    this.passedOn?.close()
    this.passedOn = null
    this.isDue = false
    if (this.isOver || this.endIfDeserted()) return
    const present = this.present()
    const { connected, isOrphan, others } = present
    const served = connected + others.reachable
    this.countOthers()
    this.keepers.recall()
    if (served === 0 || isOrphan || this.successor !== null) this.refusals.giveBack()
    const hadMessages = !this.subQueues.isEmpty
    // A queue without a known member has no limits, so it must not attract new messages.
    if (served === 0 && this.subQueues.size > 0) this.announce(this.hasMembers)
    const isWanted = served > 0 || isOrphan || this.successor !== null
    this.subQueues.read(isWanted)
    if (isWanted) this.giveOut(present)
    // The question reserves room for one more job, which `settle` gives back.
    const isFull = this.others !== noOtherMembers && this.subQueues.size > 0 && this.isFull
    this.settle()
    this.noteLoad(present, hadMessages)
    this.others.announceFull(this.key, isFull)
    this.respondToOffers(present)
    if (this.subQueues.isEmpty) this.releaseSuccessor()
    const isAsleep = !isWanted && !isFull && others.connected === 0 && !this.subQueues.isUntidy &&
      (!this.subQueues.isEmpty || (this.keepers.size > 0 && !this.isBacklog))
    if (!isAsleep) this.timer ??= this.services.wheel.schedule(this.services.scheduler.now + lookMillis, this)
  }

  private settle(): void {
    const { subQueues, subQueues: { all }, members, payer, payer: { owner }, services } = this
    for (const subQueue of all) subQueue.settle()
    payer.review(members, services.ledger, subQueues.bytes)
    if (payer.owner !== owner) { for (const subQueue of all) subQueue.settle() }
  }

  private present(): Present {
    const group = this.services.router.share(this.key)
    const others = this.others.count(this.key)
    return { group, connected: group?.connectedCount() ?? 0, others, isOrphan: this.members.isEmpty }
  }

  private connectedNow(): Connected {
    const members = this.services.router.share(this.key)?.routes.map(({ subscriber }) => subscriber) ?? []
    const here = new Set(members.filter(({ connected }) => connected))
    return { here, elsewhere: this.others.count(this.key).reachable }
  }

  private announce(isBacklog: boolean): void {
    if (this.isBacklog === isBacklog) return
    this.isBacklog = isBacklog
    this.others.queueChanged(this.key)
  }

  private noteLoad({ connected, group, others }: Present, hadMessages: boolean): void {
    this.isBusy = others.reachable > 0 && connected > 0 && group?.tiesMessages === false &&
      (this.refusals.areRecent || ((hadMessages || this.isBusy) && !group.routes.some(isIdle)))
    this.others.announceBusy(this.key, this.isBusy && !this.isLingering)
  }

  // --- messages out ------------------------------------------------------------------------------------------------

  private giveOut(present: Present): void {
    const { journal, scheduler } = this.services
    // Another node may have this queue by now, and give out the same messages.
    if (this.subQueues.main.isSaved && journal.lease.hasLapsed) return journal.wait(this)
    this.awaitsNode = this.isLingering = false
    let { deferred } = this.subQueues
    for (let given = 0; given < messagesPerTurn && !scheduler.spend(stepsPerMessage); given++) {
      const subQueue = deferred !== null && deferred.size > 0 ? deferred : this.subQueues.next()
      const first = subQueue?.first
      if (subQueue === undefined || first === undefined) return this.subQueues.read(true)
      if (subQueue.dropObsolete(first) || subQueue.dropReplaced(first, this.subQueues.main)) continue
      if (this.give(subQueue, first, present)) continue
      // An idle member that does not accept this message may accept the next one.
      const { group } = present
      if (group?.tiesMessages !== false) return
      if (!group.routes.some((member) => isIdle(member) && !accepts(member, first.message))) return
      if (subQueue !== deferred) this.subQueues.putAside("deferred", takeFirst(subQueue, first), first.record !== null)
      deferred = null
    }
    this.wake()
  }

  /** Returns false if the message has to wait. */
  private give(
    subQueue: SubQueue,
    delivery: QueuedDelivery,
    { connected, group, isOrphan, others: { reachable } }: Present
  ): boolean {
    const { key, successor, others, services: { groups: { jobs }, journal } } = this
    const { message } = delivery
    if (successor !== null) return this.giveTo(successor.route, subQueue, delivery)
    const mayBeGivenUp = connected > 0 && !isOrphan && hasFailed(message)
    const deadLetter = mayBeGivenUp ? jobs?.retryDeadLetter(subQueue.addressee, message) : undefined
    if (deadLetter !== undefined) {
      takeFirst(subQueue, delivery)
      this.mayKeepJobs = true
      if (deadLetter === "kept") this.refusals.add(message, "over")
      else subQueue.outgoing.drops.track(message, this.route, "dead_letter")
      return true
    }
    const isForHere = group !== undefined && connected > 0 && !others.claims(key, message, connected)
    if (isForHere) {
      const member = memberForWaiting(group, message)
      if (member !== undefined) return this.giveTo(member, subQueue, delivery)
      if (this.isRefused(message)) {
        if (others.isCongested(key)) return false
        this.refusals.add(takeFirst(subQueue, delivery), "new")
        return true
      }
      // A failed job waits until a member has no others. Nodes would pass it back and forth meanwhile.
      if (jobs !== null && hasFailed(message) && group.routes.some(isIdle)) return false
      // The way to another node leads through the store.
      if (reachable === 0 || group.tiesMessages || journal.failing !== null || this.waitsHere(message)) return false
    }
    this.awaitsNode = !others.give(key, message, isOrphan ? "any" : isForHere ? "accepting" : "connected")
    if (!this.awaitsNode) subQueue.removeFirst(false)
    return !this.awaitsNode
  }

  private waitsHere({ receivedAt }: Message): boolean {
    const { scheduler, wheel } = this.services
    const until = Math.min(this.givenAt, receivedAt) + lingerMillis
    this.isLingering = scheduler.now < until && !this.members.areHalfFilledBy(this.subQueues.main.load)
    if (this.isLingering && this.lingerTimer?.active !== true) {
      this.lingerTimer = wheel.schedule(until, { onTimer: () => this.wake() })
    }
    return this.isLingering
  }

  /** A session without a store uses the record of the queue, so that a crash does not lose the message. */
  private giveTo(member: Route, subQueue: SubQueue, { message, record }: QueuedDelivery): true {
    const { subscriber } = member
    const isLent = isSession(subscriber) && subscriber.durable === null && record !== null &&
      qosFor(member, message) > 0
    const { observers } = this.services
    subQueue.removeFirst(isLent)
    this.givenAt = this.services.scheduler.now
    if (this.successor?.route === member && this.successor.takesAll && isSession(subscriber)) {
      const kept = subscriber.durable?.deliver(message, member, member.retainAsPublished && message.retain)
      observers.queued?.(subscriber, message, member, isLent || Boolean(kept))
      subscriber.outgoing.takeOver(message, member, isLent ? record : kept ?? null)
      subscriber.wake()
    } else if (isLent) {
      observers.queued?.(subscriber, message, member, true)
      subscriber.inbox.addMessage(message, member, record)
      subscriber.wake()
    } else subscriber.deliver(message, member)
    return true
  }

  private respondToOffers({ connected, group }: Present): void {
    const { subQueues, offers } = this
    if (connected === 0) offers.clear()
    // Two queues whose next messages are for each other must not wait for ever.
    if (offers.size === 0 || !(subQueues.isEmpty || this.awaitsNode)) return
    const messages = Math.ceil(messagesPerTurn / offers.size)
    for (const [node, { first, grant }] of offers) {
      const takes = (member: Route) => isIdle(member) && (first === null || accepts(member, first.head, first.bytes))
      if (group?.routes.some(takes) === true && offers.delete(node)) grant(messages)
    }
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /** The session moves to another node. Returns true if it gets all messages first, and `done` is called then. */
  handOver(session: Subscriber, done: () => void): boolean {
    if (!isSession(session)) return false
    const { key, members } = this
    const subscription = session.subscriptions?.get(members.filterOf(session) ?? "")
    if (!isLocalGroup(key) || this.successor !== null || subscription?.group === undefined) return false
    for (const member of members.all) if (!isSession(member) || !(member.isLeaving || member.isFinished)) return false
    const takesAll = session.outgoing.takesNewMessages()
    this.successor = { route: Route.of(session, subscription, { name: subscription.group }), takesAll, done }
    this.wake()
    return true
  }

  private releaseSuccessor(): void {
    const { successor } = this
    this.successor = null
    successor?.done()
  }

  leave(member: Subscriber): void {
    this.members.delete(member)
    this.subQueues.main.keepLimits()
    for (const subQueue of this.subQueues.all) subQueue.forget(member)
    if (isSession(member)) this.keepers.delete(member)
    if (this.successor?.route.subscriber === member) this.releaseSuccessor()
    if (!this.endIfDeserted(member)) this.membersChanged()
  }

  onTimer(): void {
    this.timer = undefined
    if (this.subQueues.isEmpty) this.announce(false)
    this.refusals.tick()
    const isTidy = this.subQueues.tidy()
    if (this.mayKeepJobs && this.subQueues.all.length === 1) this.endKeeping()
    if (isTidy && this.keepers.size === 0 && this.offers.size === 0 && !this.isBusy) this.end()
    else this.wake()
  }

  private endKeeping(): void {
    this.mayKeepJobs = false
    this.services.log.alerts.resolve(deadLetterKept, this.key)
  }

  /** `last` is the member that has just left. */
  private endIfDeserted(last?: Subscriber): boolean {
    if (!this.list.isStarted || this.hasMembers || !this.others.areKnown) return false
    const { log } = this.services
    const messages = this.subQueues.size
    const isLoss = messages > 0 && !this.seemsRemoved
    if (isLoss) {
      const fields = { topic_filter: this.key, messages }
      log.warning("shared group has lost its last member: its messages are dropped", fields, raisedBeside)
      this.reportEnd(last)
    }
    this.discard(isLoss && (last === undefined || fateOf(last) !== "deleted"))
    return true
  }

  /** The messages in memory that have gone with a tenant, and the others in memory. */
  countRemoved(): { readonly removed: number; readonly others: number } {
    const held = this.subQueues.all.flatMap(({ outgoing }) => outgoing.queue.toArray())
    const removed = held.filter(({ message }) => this.services.removals.covers(message)).length
    return { removed, others: held.length - removed }
  }

  /** The operator may use the topics of a removed tenant. The messages in memory stand for those on disk. */
  private get seemsRemoved(): boolean {
    const [{ removals }, name] = [this.services, tenantOfGroup(this.key)]
    if (!removals.wasRemoved(name)) return false
    const { others, removed } = this.countRemoved()
    return others === 0 && (removed > 0 || removals.isRunning(name))
  }

  discard(areKept = false): void {
    if (this.isOver) return
    this.services.counters.deliveries_dropped_session_ended_total += this.subQueues.size
    this.end(areKept ? Math.floor(this.services.scheduler.now) : undefined)
  }

  /** The messages share the fate of the last member's session: an end that somebody wanted raises no alert. */
  private reportEnd(last: Subscriber | undefined): void {
    const { key, subQueues, services } = this
    const ended = last !== undefined && isSession(last) && last.isFinished ? last : undefined
    const end = ended && unwantedEnd(ended)
    if (ended !== undefined && end === undefined) return this.reportKeptJobs()
    const audience = { connected: false, leftAt: ended?.leftAt }
    reportDrops(services, { clientId: key, connected: false, audience }, {
      ...end,
      kind: sessionLost,
      count: sumOf(subQueues.all, ({ outgoing }) => outgoing.countPromised()),
      reason: `the group lost its last member${end === undefined ? "" : `: ${end.reason}`}`
    })
  }

  /** Nobody has wanted to lose the jobs that wait for their dead letter. */
  private reportKeptJobs(): void {
    const { key, subQueues, services: { groups: { jobs }, log } } = this
    const held = jobs === null ? [] : subQueues.all.flatMap(({ outgoing }) => outgoing.queue.toArray())
    const count = held.filter(({ message }) => jobs?.isKept(key, message)).length
    if (count > 0) {
      log.alerts.report(sessionLost, key, "the group lost its last member while it kept failed jobs", count)
    }
  }

  private end(keptAt?: number): void {
    this.isOver = true
    for (const timer of [this.timer, this.lingerTimer]) if (timer?.active === true) this.services.wheel.cancel(timer)
    this.subQueues.end(keptAt)
    this.endKeeping()
    this.releaseSuccessor()
    this.list.ended(this)
    this.others.announceBusy(this.key, false)
    this.others.announceFull(this.key, false)
    this.others.queueChanged(this.key)
  }
}

/** The members stop covering the message in this sub-queue, so that they can cover it in another one. */
const takeFirst = (subQueue: SubQueue, { message }: QueuedDelivery): Message => {
  subQueue.removeFirst(false)
  subQueue.settle()
  return message
}

// Access rules change, and the counts of other nodes do not show each new member. So parked messages are offered
// again, with a back-off. Each time they are stored anew.
const firstBackoffMillis = 2_000
const longestBackoffMillis = 60_000
const backoffMillisPerMessage = 10

/**
 * Handles the messages of a shared group that no connected member on this node accepts. Such a message visits each
 * other node with a connected member. If nobody accepts it, it is parked until another member connects. A part of one
 * GroupQueue.
 * A message is dropped here only if no member can accept it later. One from before a denial waits for its end.
 */
class Refusals implements Keeper {
  readonly connected = false
  readonly isFinished = false
  /** True if a message was refused since the last `tick`. */
  areRecent = false
  private readonly queue: GroupQueue
  private parkedAt = Infinity
  private retries = 0
  /** The parked messages that wait for the end of a denial, and their number before they were offered again. */
  private denied = 0
  private deniedBefore = 0

  constructor(queue: GroupQueue) {
    this.queue = queue
  }

  get withheld(): number {
    return Math.max(this.denied, this.deniedBefore)
  }

  add(message: Message, search: Search): void {
    const { key, members, others, services: { counters, log, observers } } = this.queue
    if (search === "over") return this.park(message)
    this.areRecent = true
    const connected = members.list.filter(({ subscriber }) => subscriber.connected)
    // If a member may read the message, it is too large for this member.
    const reader = connected.find(({ route }) => mayRead(route, message))
    const isFiltered = reader === undefined &&
      members.list.some(({ route }) => !mayRead(route, message) && !hasDenial(route))
    if (isFiltered) counters.deliveries_filtered_total++
    const isWithheld = members.list.some(({ route }) => withholds(route, message))
    const isForLater = members.mayTakeLater(message)
    const isAwaited = isForLater || search === "awaited"
    if (others.search(key, message, search === "new", isAwaited)) return
    if (!isForLater && others.passOn(key, message)) return
    if (isWithheld && reader === undefined) this.denied++
    if (isAwaited || others.mayHaveAbsent(key)) return this.park(message)
    // The session drops it and reports why [MQTT5-3.1.2-25].
    if (reader !== undefined) return reader.subscriber.deliver(message, reader.route)
    const missing = members.list.filter(({ route }) => noteMissed(route, message))
    if (missing.length > 0) return this.queue.subQueues.main.outgoing.drops.denied(message, this.queue.route)
    const fields = { topic_filter: key, topic: message.topic }
    trackRefusal(observers, this.queue.subQueues.main, message, this.queue.route, "denied")
    log.about(key, "info", "message dropped: no member of the shared group may read it", fields, operatorForbids)
  }

  private park(message: Message): void {
    const { isStored, keepers, key, subQueues, others, services } = this.queue
    subQueues.putAside("parked", message, isStored || others.count(key).all > 0)
    keepers.add(this)
    this.parkedAt = Math.min(this.parkedAt, services.scheduler.now)
  }

  /** The parked messages go to the front of the queue. */
  giveBack(): void {
    if (this.denied > 0) this.deniedBefore = this.denied
    this.denied = 0
    this.parkedAt = Infinity
    this.queue.keepers.delete(this)
    this.queue.subQueues.unpark()
  }

  tick(): void {
    const { subQueues, services: { scheduler } } = this.queue
    this.areRecent = false
    if (subQueues.isEmpty) this.deniedBefore = 0
    const backoff = backoffMillis(firstBackoffMillis, longestBackoffMillis, this.retries)
    if (scheduler.now < this.parkedAt + Math.max(backoff, subQueues.size * backoffMillisPerMessage)) return
    this.retries++
    this.giveBack()
  }
}
