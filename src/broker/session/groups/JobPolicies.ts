// Applies `[[shared.groups]]`: it times members out, counts the failed deliveries of jobs, and gives jobs up. A job is a
// message of a group that has such a policy. Plain code, called in the turns of sessions and queues. It exists only
// while the settings have a policy.
// Invariants: a job that has failed goes to a member without other jobs, and only a failure there can give it up. So a
// poison message takes no other job with it. One batch removes a job from its member, and stores it for its group or as
// a dead letter.
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { counted } from "../../../base/std/text.ts"
import type { GroupPolicy } from "../../../config/sections/router.ts"
import { clientKeyOf, isOfClient, shownClient } from "../../../config/sessionIds.ts"
import type { Finding } from "../../../metrics/Alerts.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { parseSharedFilter } from "../../../mqtt/Topic.ts"
import type { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { groupKeyOf } from "../../router/Queues.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import { deadLetterKept, jobsGivenUp, jobStuck, jobTimedOut, sessionLost } from "../alerts.ts"
import { type Addressee, type GivenUp, giveUp, groupAddressee } from "../giveUp.ts"
import { ExchangeState, type InflightEntry } from "../outgoing/InflightWindow.ts"
import type { SessionServices } from "../SessionServices.ts"
import { failedOnce, hasFailed } from "./attempts.ts"
import type { Jobs, MemberConnection } from "./Jobs.ts"
import { hasRoom, isSession, type MemberSession, ownerOfMember, qosFor } from "./Members.ts"
import { type Obstacle, publishDeadLetter } from "./publishDeadLetter.ts"
import type { Return } from "./SubQueues.ts"

interface Group {
  readonly key: string
  readonly policy: GroupPolicy
}

/** A job in flight. With QoS 2, it has no message from PUBREC to PUBCOMP. */
interface Exchange extends Group {
  readonly entry: InflightEntry
}

interface Job extends Exchange {
  readonly message: Message
  /** True if it has QoS 2, and its member may have taken it. */
  readonly isDoubtful?: boolean
}

/** A client that is a member of a group with a policy. */
interface Worker {
  readonly session: MemberSession
  /** False if it surely holds no job that has failed before. That saves a search for each message. */
  mayRetry: boolean
  /** The `order` of its oldest job with a time-out, and how long this has been the oldest, in ms. */
  oldest: number
  waited: number
  isTimedOut: boolean
  timer: Timer<Timed> | undefined
}

/** A job with QoS 2 whose connection has ended. Only its member may get it again [MQTT5-4.8.2-4]. */
interface TiedJob {
  readonly key: string
  readonly packetIdentifier: number
  readonly failures: number
}

type OpenQueue = (key: string) => { beginReturn(): Return } | undefined

const cachedFilters = 10_000
/** A look that is later than this follows a pause of the process. */
const pauseMillis = 1_000
/** A member may be away this long with a tied job before the alert begins, unless its `ack_timeout` is shorter. */
const awayMillis = 5 * 60_000
const timeoutReason = "a job was not acknowledged within the ack_timeout of its shared group"

const isFor = ({ name }: GroupPolicy, group: string): boolean =>
  name.endsWith("*") ? group.startsWith(name.slice(0, -1)) : group === name

const isSent = ({ entry }: Exchange): boolean => entry.sent && entry.written

const isGivenUp = (message: Message, { maxDeliveries }: GroupPolicy): boolean => {
  const { count = 0, reason = "suspect" } = message.attempts ?? {}
  return reason === "rejected" || (reason !== "suspect" && maxDeliveries > 0 && count >= maxDeliveries)
}

/** The group keeps such a job and tries again, so that a consumer of its dead_letter_topic may come late. */
const mayPass = ({ code }: Obstacle): boolean => code === "no_subscriber"

export class JobPolicies implements Jobs {
  private readonly services: SessionServices
  private readonly openQueue: OpenQueue
  private readonly workers = new WeakMap<Subscriber, Worker>()
  private readonly byFilter = new Map<string, Group | null>()
  /** The first such job of each member. An entry stays until `tiedJobOf` finds that the job is done. */
  private readonly tied = new Map<MemberSession, TiedJob>()
  private policies: ReadonlyArray<GroupPolicy> = []
  /** The time between two looks at a busy member. 0: no group has a time-out. */
  private lookMillis = 0

  constructor(services: SessionServices, openQueue: OpenQueue) {
    this.services = services
    this.openQueue = openQueue
  }

  change(policies: ReadonlyArray<GroupPolicy>): void {
    this.policies = policies
    this.byFilter.clear()
    const shortest = Math.min(...policies.map(({ ackTimeoutMillis }) => ackTimeoutMillis))
    this.lookMillis = shortest === Infinity ? 0 : Math.min(shortest / 10, 5_000)
    for (const { routes } of this.services.router.sharedGroups()) for (const route of routes) this.joined(route)
  }

  joined({ subscriber: session, topicFilter }: Route): void {
    if (!isSession(session) || !session.isOfClient || this.groupOf(topicFilter) === null) return
    const worker = { session, mayRetry: true, oldest: 0, waited: 0, isTimedOut: false, timer: undefined }
    if (!this.workers.has(session)) this.workers.set(session, worker)
    this.watch(session)
  }

  /** Null: the filter is not shared, or its group has no policy. */
  private groupOf(topicFilter: string): Group | null {
    if (!topicFilter.startsWith("$")) return null
    if (this.byFilter.size >= cachedFilters) this.byFilter.clear()
    return getOrInsert(this.byFilter, topicFilter, () => {
      const [key, name = ""] = [groupKeyOf(topicFilter), parseSharedFilter(topicFilter)?.group]
      const policy = this.policies.find((one) => isFor(one, name))
      return key === undefined || policy === undefined ? null : { key, policy }
    })
  }

  private jobOf(entry: InflightEntry): Job | undefined {
    const { message, record, route } = entry
    if (message === null || route === null || record?.recorded.withdrawn === true) return undefined
    const group = this.groupOf(route.topicFilter)
    return group === null ? undefined : { ...group, entry, message }
  }

  /** The oldest comes first. */
  private jobsOf({ lazyOutgoing }: MemberSession): ReadonlyArray<Job> {
    if (lazyOutgoing === null || lazyOutgoing.inflight.size === 0) return []
    return lazyOutgoing.inflight.inOrder().flatMap((entry) => this.jobOf(entry) ?? [])
  }

  /** In the order of the packets to which the member has to respond. A PUBREL stands behind later PUBLISH packets. */
  private awaitedOf({ lazyOutgoing }: MemberSession): ReadonlyArray<Exchange> {
    return (lazyOutgoing?.inflight.inOrder() ?? []).flatMap((entry) => {
      const group = entry.route && entry.record?.recorded.withdrawn !== true && this.groupOf(entry.route.topicFilter)
      return group ? { ...group, entry } : []
    }).filter(isSent).sort((one, other) => one.entry.sentAt - other.entry.sentAt)
  }

  // --- jobs with QoS 2 ---------------------------------------------------------------------------------------------

  private tiedJobOf(session: MemberSession): TiedJob | undefined {
    const job = this.tied.get(session)
    if (job === undefined) return undefined
    const { isFinished, lazyOutgoing } = session
    const isOnDisk = lazyOutgoing?.backlog?.exchangesUnread === true
    if (!isFinished && (isOnDisk || lazyOutgoing?.inflight.get(job.packetIdentifier) !== undefined)) return job
    this.tied.delete(session)
    return undefined
  }

  *stuckJobs(): Iterable<Finding> {
    const { now } = this.services.scheduler
    for (const session of this.tied.keys()) {
      const job = this.tiedJobOf(session)
      const policy = job && this.groupOf(job.key)?.policy
      if (job === undefined || policy === undefined) continue
      const isAway = !session.connected && now - session.awaitedSince >= Math.min(policy.ackTimeoutMillis, awayMillis)
      if (!isAway && job.failures < (policy.maxDeliveries || Infinity)) continue
      const subject = shownClient(session.clientId)
      const message = `${subject} has not completed a job of ${job.key} in ${counted(job.failures, "attempt")}` +
        `${isAway ? ", and is away" : ""}. The job has QoS 2, so no other member may get it.`
      yield { kind: jobStuck, subject, clientId: clientKeyOf(session.clientId), message }
    }
  }

  // --- a failed job goes alone -------------------------------------------------------------------------------------

  isRetrying(member: Subscriber, topicFilter: string): boolean {
    const worker = this.workers.get(member)
    if (worker?.mayRetry !== true || this.groupOf(topicFilter) === null) return false
    const { session, session: { inbox, outgoing: { backlog, queue } } } = worker
    if (this.tiedJobOf(session) !== undefined) return true
    const held = [...inbox.waitingMessages, ...this.jobsOf(session).map(({ message }) => message)]
    if (held.some((message) => message !== null && hasFailed(message))) return true
    worker.mayRetry = backlog !== null || queue.size > 0
    return false
  }

  admits(member: Route, message: Message): boolean {
    const { subscriber, topicFilter } = member
    if (!hasFailed(message)) return qosFor(member, message) === 0 || !this.isRetrying(subscriber, topicFilter)
    const [group, worker] = [this.groupOf(topicFilter), this.workers.get(subscriber)]
    if (group !== null && isGivenUp(message, group.policy)) return false
    if (group === null || worker === undefined) return true
    const { session } = worker
    if (session.inbox.messageCount > 0 || !hasRoom(member, 1) || this.jobsOf(session).length > 0) return false
    return worker.mayRetry = true
  }

  // --- time-outs ---------------------------------------------------------------------------------------------------

  watch(member: Subscriber): void {
    const worker = this.lookMillis === 0 ? undefined : this.workers.get(member)
    if (worker === undefined || worker.timer?.active === true) return
    const { session } = worker
    if (!session.connected || session.pending + session.inbox.messageCount === 0) return
    const { scheduler: { now }, wheel } = this.services
    // The session's turn first takes the acknowledgements that have arrived.
    const onTimer = () => session.command({ _tag: "Step", run: () => this.look(worker, now) })
    worker.timer = wheel.schedule(now + this.lookMillis, { onTimer })
  }

  /**
   * Only the oldest job is timed, because a member may work through its window one by one. The time is added up look by
   * look, so that a pause of the process does not count. Nor does the time in which the broker does not read the socket.
   */
  private look(worker: Worker, since: number): void {
    const { counters, journal, log, scheduler: { now } } = this.services
    const { session, session: { client, clientId } } = worker
    const job = this.awaitedOf(session).find(({ policy }) => policy.ackTimeoutMillis < Infinity)
    if (client === null || job === undefined) return
    const { entry: { batch, message, order }, key, policy } = job
    const isCounted = now - since < this.lookMillis + pauseMillis && client.holdsPackets !== true &&
      session.inbox.acknowledgementCount === 0 && batch <= journal.committed
    if (order !== worker.oldest) worker.waited = 0
    else if (isCounted) worker.waited += now - since
    worker.oldest = order
    if (worker.waited < policy.ackTimeoutMillis) return
    counters.shared_ack_timeouts_total++
    const topic = message?.topic
    const fields = { client_id: clientId, topic_filter: key, topic }
    log.about(key, "warning", "job not acknowledged in time: its member is disconnected", fields, raisedBeside)
    log.alerts.report(jobTimedOut, key, `${clientId}, with a job ${topic ? `on ${topic}` : "that lacks its PUBCOMP"}`)
    worker.isTimedOut = true
    // [MQTT5-4.4.0-1] forbids a resend on this connection. Closing it also ends the wait for a late PUBACK.
    session.dismiss(ReasonCode.ImplementationSpecificError, timeoutReason)
  }

  // --- failures ----------------------------------------------------------------------------------------------------

  connectionLost(member: Subscriber, { isEndedByBroker, mountpoint }: MemberConnection): (() => void) | undefined {
    const worker = this.workers.get(member)
    if (worker === undefined) return undefined
    const { isTimedOut, oldest, session, timer } = worker
    if (timer !== undefined) this.services.wheel.cancel(timer)
    Object.assign(worker, { mayRetry: true, oldest: 0, isTimedOut: false })
    const awaited = this.awaitedOf(session)
    const first = awaited.find(({ entry }) => entry.qos === 2)
    if (first !== undefined && session.expiryMillis > 0) {
      const { entry: { packetIdentifier }, key } = first
      const former = this.tiedJobOf(session)
      const before = former?.packetIdentifier === packetIdentifier ? former.failures : 0
      this.tied.set(session, { key, packetIdentifier, failures: before + Number(isEndedByBroker !== true) })
    }
    // Two copies of a session must not both return a job.
    if (isEndedByBroker === true || session.inCluster?.mayBeCopy === true) return undefined
    const jobs = this.jobsOf(session)
    const cause = isTimedOut ? "timeout" : "disconnected"
    const reason = awaited.length > 1 ? "suspect" : cause
    const returned: Array<Returned> = []
    for (const job of jobs) {
      const { entry, entry: { order, record, state }, key } = job
      // [MQTT5-4.8.2-5] A job with QoS 2 ends with the session. Its dead letter is a new message.
      if (state === ExchangeState.AwaitingPubrec && entry.written && session.expiryMillis === 0) {
        const message = failedOnce(job.message, cause, mountpoint)
        this.giveUp({ ...job, message, isDoubtful: true }, session.clientId, false)
        if (record !== null) this.services.journal.done(record)
        session.outgoing.inflight.close(entry)
      }
      // [MQTT5-4.8.2-4] Otherwise it stays with its member.
      if (state !== ExchangeState.AwaitingPuback) continue
      const isFailed = isSent(job) && (!isTimedOut || order === oldest)
      const message = isFailed ? failedOnce(job.message, reason, mountpoint) : job.message
      const queue = this.openQueue(key)
      const isDead = isFailed && isGivenUp(message, job.policy)
      if (!isDead && queue === undefined) continue
      if (isDead && this.giveUp({ ...job, message }, session.clientId, queue !== undefined)) {
        if (record !== null) this.services.journal.done(record)
      } else if (queue !== undefined) returned.push({ queue, message, record })
      session.outgoing.inflight.close(entry)
    }
    return () => this.requeue(returned)
  }

  /** [MQTT5-4.8.2-6] No other member gets the job. Its dead letter is a new message. */
  rejected(entry: InflightEntry, { mountpoint, sessionId }: MemberConnection): boolean {
    const job = this.jobOf(entry)
    if (job === undefined || job.policy.deadLetterTopic === "" || !isOfClient(sessionId)) return false
    const message = failedOnce(job.message, "rejected", mountpoint)
    const queue = this.openQueue(job.key)
    if (!this.giveUp({ ...job, message }, sessionId, queue !== undefined) && queue !== undefined) {
      this.requeue([{ queue, message, record: entry.record }])
    }
    return true
  }

  /** Returns false if the group has to keep the job. */
  private giveUp(job: Job, clientId: string, canKeep: boolean): boolean {
    const { counters, log, observers } = this.services
    const { entry: { qos, route }, isDoubtful = false, key, message, policy } = job
    const obstacle = publishDeadLetter(this.services, key, policy, message)
    const group = groupAddressee(key, route === null ? undefined : ownerOfMember(route.subscriber))
    const isLetter = obstacle === undefined ||
      (!(canKeep && mayPass(obstacle)) && this.storeDeadLetter(group, { message, qos, isDoubtful }, obstacle))
    if (route !== null && (isLetter || !canKeep)) {
      observers.note?.(route.subscriber, message, route, isLetter ? "dead_letter" : "session_ended")
    }
    const outcome = isLetter ? "it is a dead letter now" : `it is ${canKeep ? "kept" : "lost"}: ${obstacle.text}`
    const reason = `the group has given the job up, and ${outcome}`
    log.history.record(clientId, { event: "messages_dropped", topic: message.topic, reason, by: "shared.groups" })
    if (isLetter) return true
    const fields = { topic_filter: key, topic: message.topic, reason: obstacle.text }
    log.about(
      key,
      "warning",
      `dead letter not published: the job is ${canKeep ? "kept" : "lost"}`,
      fields,
      raisedBeside
    )
    if (canKeep) {
      counters.shared_dead_letters_kept_total++
      log.alerts.report(deadLetterKept, key, obstacle.text)
    } else {
      counters.deliveries_dropped_session_ended_total++
      log.alerts.report(sessionLost, key, `the group could not keep a failed job, and ${obstacle.text}`)
    }
    return !canKeep
  }

  /** Returns false if the broker keeps no dead letter of the job. */
  private storeDeadLetter(group: Addressee, job: Omit<GivenUp, "retain" | "topicFilter">, obstacle: Obstacle): boolean {
    const [{ log }, { receiver: key }, { attempts, retain, topic }] = [this.services, group, job.message]
    if (!giveUp(this.services, group, "job_failed", { ...job, retain, topicFilter: key })) return false
    const { count = 0, reason = "" } = attempts ?? {}
    const fields = { topic_filter: key, topic, attempts: count, reason, not_published: obstacle.text }
    log.about(key, "warning", "job stored as a dead letter", fields, raisedBeside)
    const last = `on ${topic}, after ${counted(count, "attempt")} (${reason})`
    log.alerts.report(jobsGivenUp, key, `${last}. It was not published, because ${obstacle.text}`)
    return true
  }

  private requeue(jobs: ReadonlyArray<Returned>): void {
    const { counters, journal } = this.services
    for (const [queue, ofQueue] of Map.groupBy(jobs, ({ queue }) => queue)) {
      const subQueue = queue.beginReturn()
      for (const { message, record } of ofQueue) {
        subQueue.add(message, record)
        if (record !== null) journal.done(record)
        counters.shared_redispatched_total++
      }
      subQueue.close()
    }
  }

  isKept(key: string, message: Message): boolean {
    const group = this.groupOf(key)
    return group !== null && isGivenUp(message, group.policy)
  }

  retryDeadLetter(group: Addressee, message: Message): "dead_letter" | "kept" | undefined {
    const { receiver: key } = group
    const policy = this.groupOf(key)?.policy
    if (policy === undefined || !isGivenUp(message, policy)) return undefined
    const obstacle = publishDeadLetter(this.services, key, policy, message)
    if (obstacle === undefined) return "dead_letter"
    if (!mayPass(obstacle) && this.storeDeadLetter(group, { message, qos: message.qos }, obstacle)) return "dead_letter"
    this.services.log.alerts.report(deadLetterKept, key, obstacle.text, 0)
    return "kept"
  }
}

interface Returned {
  readonly queue: NonNullable<ReturnType<OpenQueue>>
  readonly message: Message
  readonly record: DurableDelivery | null
}
