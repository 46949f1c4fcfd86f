// The queue of one shared group on this node. It takes the messages that no connected member can take, and those that
// members give back. It gives each one to a member that can send it at once, here or on another node. Plain code: a
// publisher's turn adds a message, and a task of the scheduler gives the messages out.
// Invariants: one batch of the store removes a message here and records it for its member or node, so a crash neither
// loses nor repeats it. The queue ends when it is empty, or when the group has no member on any node.
import type { Message } from "../../mqtt/Message.ts"
import type { Task } from "../../otp/Scheduler.ts"
import type { Timed, Timer } from "../../otp/TimerWheel.ts"
import { type MemberCounts, noOtherMembers, type OtherMembers } from "../../router/GroupElsewhere.ts"
import { isLocalGroup } from "../../router/groupKey.ts"
import type { Queue } from "../../router/Queues.ts"
import { Route, type Subscriber } from "../../router/Route.ts"
import type { SharedGroup } from "../../router/SharedGroup.ts"
import type { StoredSession } from "../../store/Engine.ts"
import type { Delivery } from "../outgoing/OutgoingQueue.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { QueueStatus } from "./Groups.ts"
import { type Connected, Keepers } from "./Keepers.ts"
import { type Line, routeTo } from "./Line.ts"
import { Lines, type Return } from "./Lines.ts"
import { canKeep, hasRoom, isAbsent, isSession, mayRead, type MemberSession, qosFor } from "./Member.ts"
import { Members } from "./Members.ts"

/** The list of all queues, as one of them sees it. */
export interface QueueOwner {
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
interface Heir {
  readonly route: Route
  readonly done: () => void
}

/** The queue looks at its state this often, unless it only waits for a member. */
const lookMillis = 1_000
const messagesPerTurn = 256
/** The cost of one message for `Scheduler.spend`. */
const stepsPerMessage = 64

export class GroupQueue implements Queue, QueueStatus, Task, Timed {
  readonly key: string
  readonly route: Route
  readonly members: Members
  readonly lines: Lines
  isBacklog = false
  private readonly services: SessionServices
  private readonly owner: QueueOwner
  private readonly others: OtherMembers
  private readonly keepers = new Keepers(() => this.connectedNow())
  /** The nodes that have messages for the group, and wait for an idle member here. */
  private readonly offers = new Map<string, (messages: number) => void>()
  /** True if the next message is for a member on another node. */
  private awaitsNode = false
  private heir: Heir | null = null
  private timer: Timer<Timed> | undefined = undefined
  private isDue = false
  private isOver = false

  /** `services` are those of the node. `stored` has the lines from before a restart. */
  constructor(key: string, services: SessionServices, owner: QueueOwner, stored: ReadonlyArray<StoredSession>) {
    this.key = key
    this.services = services
    this.owner = owner
    this.others = isLocalGroup(key) ? noOtherMembers : services.router.remote.otherMembers
    this.route = routeTo({ clientId: key, connected: false, deliver: (message) => this.add(message) }, key)
    this.members = new Members(services)
    const routes = services.router.share(key)?.routes ?? []
    for (const route of routes) this.members.add(route)
    // The zone of a member decides which message is dropped, and whether messages with QoS 0 wait.
    const zoned = routes.map(({ subscriber }) => subscriber).find(isSession)?.services ?? services
    this.lines = new Lines(key, zoned, this, stored)
    this.raiseLimits()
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

  /** A group of sessions that end with their connections needs no store. */
  get isStored(): boolean {
    return this.members.hadDurable || this.lines.main.isSaved || this.members.isEmpty
  }

  /** The queue holds as much as the queues of all members together. Without a member here it serves as an outbox. */
  private raiseLimits(): void {
    const { key, lines, members, others, services: { settings: { cluster, queue } } } = this
    const { all } = others.count(key)
    lines.main.allow(members.capacity + all * queue.capacity, members.maxBytes + all * queue.maxBytes)
    if (all > 0 && members.isEmpty) lines.main.allow(cluster.outboxMessages, 0)
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /**
   * If the queue is full, a new message had better overtake the others than push one of them out. That has a limit,
   * because a member may give it back.
   */
  holdsBack(message: Message): boolean {
    const { lines } = this
    return (message.qos === 0 ? lines.hasQos0 : !lines.isEmpty) && !lines.mayBeOvertaken
  }

  private add(message: Message): void {
    this.lines.main.add(message, this.isStored)
  }

  takeOver(message: Message): void {
    const { main } = this.lines
    main.allow(Math.min(main.size + 1, this.services.settings.cluster.outboxMessages), 0)
    main.add(message, true)
  }

  keepForAbsent(message: Message): void {
    const { connected, group } = this.present()
    // A member that has connected while the message was on its way may be able to read it.
    const absent = group === undefined || connected > 0 ? [] : group.routes.filter(isAbsent)
    const keeper = absent.find(canKeep) ?? absent[0]
    if (keeper === undefined) return this.takeOver(message)
    keeper.subscriber.deliver(message, keeper)
    if (isSession(keeper.subscriber)) this.keptBy(keeper.subscriber)
  }

  beginReturn(): Return {
    return this.lines.beginReturn(this.isStored)
  }

  /** The absent member has messages of the group. The queue asks for them when another member connects. */
  keptBy(member: MemberSession): void {
    this.keepers.add(member)
  }

  whenIdle(node: string, grant: (messages: number) => void): void {
    this.offers.set(node, grant)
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
    this.isDue = false
    if (this.isOver || this.endIfDeserted()) return
    const present = this.present()
    const { connected, isOrphan, others } = present
    const served = connected + others.reachable
    this.raiseLimits()
    this.keepers.recall()
    if (served === 0 && this.lines.size > 0) this.announce(true)
    const isWanted = served > 0 || isOrphan || this.heir !== null
    this.lines.read(isWanted)
    if (isWanted) this.giveOut(present)
    this.answerOffers(present)
    if (this.lines.isEmpty) this.releaseHeir()
    const isAsleep = !isWanted && others.connected === 0 && !this.lines.isUntidy &&
      (!this.lines.isEmpty || (this.keepers.size > 0 && !this.isBacklog))
    if (!isAsleep) this.timer ??= this.services.wheel.schedule(this.services.scheduler.now + lookMillis, this)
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

  // --- messages out ------------------------------------------------------------------------------------------------

  private giveOut(present: Present): void {
    const { journal, scheduler } = this.services
    // Another node may have this queue by now, and give out the same messages.
    if (this.lines.main.isSaved && journal.lacksLease) return journal.wait(this)
    this.awaitsNode = false
    for (let given = 0; given < messagesPerTurn && !scheduler.spend(stepsPerMessage); given++) {
      const line = this.lines.next()
      const first = line?.first
      if (line === undefined || first === undefined) return this.lines.read(true)
      if (!line.dropObsolete(first) && !this.give(line, first, present)) return
    }
    this.wake()
  }

  /** Returns false if the message has to wait. */
  private give(line: Line, delivery: Delivery, { connected, group, isOrphan }: Present): boolean {
    const { key, heir, others } = this
    const { message } = delivery
    if (heir !== null) return this.giveTo(heir.route, line, delivery)
    if (group !== undefined && connected > 0 && !others.claims(key, message, connected)) {
      const member = memberFor(group, message)
      if (member !== undefined) return this.giveTo(member, line, delivery)
      if (group.tiesMessages) return false
    }
    this.awaitsNode = !others.give(key, message, isOrphan)
    if (!this.awaitsNode) line.removeFirst(false)
    return !this.awaitsNode
  }

  /** A session without a store uses the record of the queue, so that a crash does not lose the message. */
  private giveTo(member: Route, line: Line, { message, record }: Delivery): true {
    const { subscriber } = member
    const isLent = isSession(subscriber) && subscriber.durable === null && record !== null &&
      qosFor(member, message) > 0
    line.removeFirst(isLent)
    if (isLent) {
      subscriber.inbox.addMessage(message, member, record)
      subscriber.wake()
    } else subscriber.deliver(message, member)
    return true
  }

  private answerOffers({ connected, group }: Present): void {
    const { lines, offers } = this
    if (connected === 0) offers.clear()
    // Two queues whose next messages are for each other must not wait for ever.
    if (offers.size === 0 || !(lines.isEmpty || this.awaitsNode)) return
    if (group?.routes.some((member) => hasRoom(member, 1)) !== true) return
    for (const grant of offers.values()) grant(Math.ceil(messagesPerTurn / offers.size))
    offers.clear()
  }

  // --- the end -----------------------------------------------------------------------------------------------------

  /** The session moves to another node. Returns true if it gets all messages first, and `done` is called then. */
  bequeath(session: Subscriber, done: () => void): boolean {
    if (!isSession(session)) return false
    const { key, members } = this
    const subscription = session.subscriptions?.get(members.filterOf(session) ?? "")
    if (!isLocalGroup(key) || this.heir !== null || subscription?.group === undefined) return false
    for (const member of members.all) if (!isSession(member) || !(member.isLeaving || member.isFinished)) return false
    this.heir = { route: Route.of(session, subscription, { name: subscription.group }), done }
    this.wake()
    return true
  }

  private releaseHeir(): void {
    const { heir } = this
    this.heir = null
    heir?.done()
  }

  leave(member: Subscriber): void {
    this.members.delete(member)
    if (isSession(member)) this.keepers.delete(member)
    if (this.heir?.route.subscriber === member) this.releaseHeir()
    if (!this.endIfDeserted()) this.membersChanged()
  }

  onTimer(): void {
    this.timer = undefined
    if (this.lines.isEmpty) this.announce(false)
    if (this.lines.tidy() && this.keepers.size === 0 && this.offers.size === 0) this.end()
    else this.wake()
  }

  private endIfDeserted(): boolean {
    if (!this.owner.isStarted || this.hasMembers || !this.others.areKnown) return false
    const { counters, log } = this.services
    const messages = this.lines.size
    counters.deliveries_dropped_session_ended_total += messages
    if (messages > 0) {
      const fields = { topic_filter: this.key, messages }
      log.warning("shared group has lost its last member: its messages are dropped", fields)
    }
    this.end()
    return true
  }

  private end(): void {
    this.isOver = true
    if (this.timer !== undefined) this.services.wheel.cancel(this.timer)
    this.lines.end()
    this.releaseHeir()
    this.owner.ended(this)
    this.others.queueChanged(this.key)
  }
}

/** Returns the connected member that gets the message by `shared.strategy`. Undefined: it has no room now. */
const memberFor = (group: SharedGroup, message: Message): Route | undefined => {
  const isFree = (member: Route) => hasRoom(member, qosFor(member, message))
  const isReader = (member: Route) => member.subscriber.connected && mayRead(member, message)
  // If no connected member may read the message, one of them refuses it and passes it on (ReadJudge.ts).
  if (!group.routes.some(isReader)) return group.routes.find(isFree)
  const member = group.pickConnected(message, group.tiesMessages ? isReader : (one) => isFree(one) && isReader(one))
  return member !== undefined && isFree(member) ? member : undefined
}
