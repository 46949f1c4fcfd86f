// All queues of shared groups on this node. The router and the cluster put messages into them, and sessions report
// what concerns them. Plain code, called in the turns of all these parts.
// Invariant: `ofMember` lists a queue for a subscriber exactly while the queue has it among its members.
import { getOrInsert, sumOf } from "../../../base/std/collections.ts"
import { invariant } from "../../../base/std/invariant.ts"
import { leastCapacity } from "../../../config/sections/queue.ts"
import type { GroupPolicy } from "../../../config/sections/router.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { StoredSession } from "../../../store/Engine.ts"
import { groupKeyOf, isLocalGroup, type Queues } from "../../router/Queues.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import { isShared } from "../../router/Subscription.ts"
import { DropLog } from "../outgoing/DropLog.ts"
import { noLoad } from "../outgoing/queueCapacity.ts"
import type { SessionServices } from "../SessionServices.ts"
import { GiveBack } from "./GiveBack.ts"
import { GroupQueue, type QueueList } from "./GroupQueue.ts"
import type { Groups } from "./Groups.ts"
import { JobPolicies } from "./JobPolicies.ts"
import {
  isIdle,
  isMember,
  isSession,
  isTiedToFull,
  limitOf,
  memberForNew,
  type MemberSession,
  ownerOfMember,
  refusesWhenFull,
  servicesOf
} from "./Members.ts"
import { hasCapacityLeft, routeTo } from "./SubQueue.ts"

export class GroupQueues implements Groups, QueueList, Queues {
  isStarted = true
  jobs: JobPolicies | null = null
  readonly memberFor = memberForNew
  private readonly byKey = new Map<string, GroupQueue>()
  private readonly ofMember = new Map<Subscriber, Set<GroupQueue>>()
  /** The sessions whose stored messages are being searched for those of shared groups. */
  private readonly searches = new Map<MemberSession, GiveBack>()
  private readonly services: () => SessionServices

  /** `services` is a function, because the router and the services are made after this object. */
  constructor(services: () => SessionServices) {
    this.services = services
  }

  changePolicies(policies: ReadonlyArray<GroupPolicy>): void {
    if (policies.length > 0) this.jobs ??= new JobPolicies(this.services(), (key) => this.open(key))
    this.jobs?.change(policies)
    if (policies.length === 0) this.jobs = null
  }

  get size(): number {
    return this.byKey.size
  }

  get waiting(): number {
    return sumOf(this.byKey.values(), ({ subQueues }) => subQueues.size)
  }

  get(key: string): GroupQueue | undefined {
    return this.byKey.size === 0 ? undefined : this.byKey.get(key)
  }

  keys(): Iterable<string> {
    return this.byKey.keys()
  }

  values(): Iterable<GroupQueue> {
    return this.byKey.values()
  }

  open(key: string): GroupQueue | undefined {
    const queue = this.get(key)
    if (queue !== undefined) return queue.hasMembers ? queue : undefined
    const { router } = this.services()
    const isHere = router.share(key)?.routes.some(({ subscriber, topicFilter }) => isMember(subscriber, topicFilter))
    const isElsewhere = !isLocalGroup(key) && router.remote.otherMembers.count(key).all > 0
    return isHere === true || isElsewhere ? this.create(key, []) : undefined
  }

  keep(key: string, message: Message): void {
    const queue = this.get(key) ?? this.create(key, [])
    queue.takeOver(message)
  }

  isFull(key: string, message: Message): boolean {
    const { router } = this.services()
    const queue = this.get(key)
    if (queue?.isFull === true && !queue.subQueues.main.hasPlaceFor(message)) return true
    const group = router.share(key)
    if (group === undefined) return false
    if (isTiedToFull(group, message)) return true
    // Only the queues of other groups can have used up the capacity of the members.
    if (queue !== undefined || this.byKey.size === 0 || group.routes.some(isIdle)) return false
    const keepsJobs = ({ qos, subscriber }: Route) =>
      qos > 0 && refusesWhenFull(servicesOf(subscriber, this.services()))
    return !this.hasCapacity(key, group.routes) && group.routes.some(keepsJobs)
  }

  private hasCapacity(key: string, routes: ReadonlyArray<Route>): boolean {
    const services = this.services()
    const hasRoom = (route: Route) => {
      const { subscriber } = route
      const member = { route, subscriber, services: servicesOf(subscriber, services) }
      return hasCapacityLeft(subscriber, limitOf(member, "capacity", noLoad))
    }
    return routes.some(hasRoom) ||
      services.router.remote.otherMembers.shares(key) * leastCapacity(services.settings.queue) >= 1
  }

  /** A group whose members have no capacity left gets no queue. So a client cannot make one for each of its groups. */
  entrance(key: string): Route | undefined {
    const services = this.services()
    const routes = this.byKey.has(key) ? [] : services.router.share(key)?.routes ?? []
    const first = routes[0]?.subscriber
    if (first === undefined || this.hasCapacity(key, routes)) return this.open(key)?.route
    const drops = new DropLog(services, first)
    const qos = routes.some((route) => route.qos > 0) ? 2 : 0
    const deliver = (message: Message) =>
      drops.queueFull(message, Math.min(message.qos, qos), "queue.capacity", ownerOfMember(first))
    return routeTo({ clientId: key, connected: false, deliver }, key)
  }

  private create(key: string, stored: ReadonlyArray<StoredSession>): GroupQueue {
    const queue = new GroupQueue(key, this.services(), this, stored)
    this.byKey.set(key, queue)
    for (const member of queue.members.all) this.list(member, queue)
    return queue
  }

  ended(queue: GroupQueue): void {
    this.byKey.delete(queue.key)
    for (const member of queue.members.all) this.unlist(member, queue)
  }

  // --- the start of the broker -------------------------------------------------------------------------------------

  restore(subQueues: ReadonlyMap<string, ReadonlyArray<StoredSession>>): void {
    this.isStarted = false
    for (const [key, stored] of subQueues) this.create(key, stored)
  }

  begin(): void {
    this.isStarted = true
    for (const queue of this.byKey.values()) queue.wake()
  }

  // --- members come and go -----------------------------------------------------------------------------------------

  joined(key: string, member: Route): void {
    this.jobs?.joined(member)
    const queue = this.get(key)
    if (queue === undefined) return
    queue.members.add(member)
    this.list(member.subscriber, queue)
    queue.wake()
  }

  /** A session that moves to another node leaves the router early. It stays a member until it has arrived. */
  left(key: string, member: Subscriber): void {
    const queue = this.get(key)
    if (queue === undefined || (isSession(member) && queue.members.filterOf(member) !== undefined)) return
    this.unlist(member, queue)
    queue.leave(member)
  }

  sessionEnded(session: Subscriber): void {
    const queues = this.ofMember.size === 0 ? undefined : this.ofMember.get(session)
    if (queues === undefined) return
    this.ofMember.delete(session)
    for (const queue of queues) queue.leave(session)
  }

  handOver(session: Subscriber, done: () => void): void {
    let open = 1
    const partDone = () => {
      if (--open === 0) done()
    }
    for (const queue of this.ofMember.get(session) ?? []) if (queue.handOver(session, partDone)) open++
    partDone()
  }

  private list(member: Subscriber, queue: GroupQueue): void {
    getOrInsert(this.ofMember, member, () => new Set()).add(queue)
  }

  private unlist(member: Subscriber, queue: GroupQueue): void {
    const queues = this.ofMember.get(member)
    if (queues?.delete(queue) === true && queues.size === 0) this.ofMember.delete(member)
  }

  // --- what sessions report ----------------------------------------------------------------------------------------

  /** The queues take turns in being first, so that a long one does not keep the others from the session. */
  wakeQueuesOf(session: Subscriber): void {
    this.jobs?.watch(session)
    const queues = this.ofMember.size === 0 ? undefined : this.ofMember.get(session)
    if (queues === undefined) return
    for (const queue of queues) queue.wake()
    const [first] = queues
    if (first !== undefined && queues.size > 1 && queues.delete(first)) queues.add(first)
  }

  rightsChanged(session: Subscriber): void {
    for (const queue of this.ofMember.get(session) ?? []) queue.offerParked()
  }

  takeBack(session: Subscriber, done?: () => void): void {
    invariant(isSession(session), "only a session keeps messages of a group")
    if (this.ofMember.size > 0) { for (const queue of this.ofMember.get(session) ?? []) queue.membersChanged() }
    if (this.searches.size > 0) this.searches.get(session)?.stop()
    // Two copies of a session must not both return a message. OwnerChecks.ts asks the right one again.
    if (session.pending === 0 || (!session.isFinished && session.inCluster?.mayBeCopy === true)) return done?.()
    // Most restored sessions have no `Outgoing`, and must not get one here.
    if (session.lazyOutgoing === null && session.subscriptions?.topicFilters().some(isShared) !== true) return done?.()
    const giveBack = new GiveBack(session, (key) => this.open(key), () => {
      this.searches.delete(session)
      done?.()
    })
    this.searches.set(session, giveBack)
    giveBack.begin()
  }

  passOn(message: Message, topicFilter: string): boolean {
    const key = groupKeyOf(topicFilter)
    const isTaken = key !== undefined && this.open(key)?.passOn(message) === true
    if (isTaken) this.services().counters.shared_redispatched_total++
    return isTaken
  }
}
