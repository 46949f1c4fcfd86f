// Publishes delayed messages when they are due. Bans, users, access rules and plugins check each of them again, as
// they are then. If a result takes time, only the messages of that publisher wait.
// The messages of a publisher go in the order of their times. A record is deleted in the batch that stores
// the deliveries of its message, so a crash neither loses the message nor stores it twice.
import type { Removals } from "../../../access/removal/Removals.ts"
import type { InForce } from "../../../access/rules/Authorization.ts"
import type { Subject } from "../../../access/rules/Rule.ts"
import { Actor } from "../../../base/otp/Actor.ts"
import type { Timed, Timer, TimerWheel } from "../../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { invariant } from "../../../base/std/invariant.ts"
import type { Alerting } from "../../../metrics/AlertKind.ts"
import { lostByFailure, operatorForbids, raisedBeside } from "../../../metrics/generalAlerts.ts"
import { Message } from "../../../mqtt/Message.ts"
import { reasonName } from "../../../mqtt/ReasonCode.ts"
import { hasDurableSubscriber } from "../../router/Matches.ts"
import { AckWait } from "../AckWait.ts"
import type { Router } from "../../router/Router.ts"
import { absentPublisher, lockOutOf, type LockOutParts } from "../absentPublisher.ts"
import { delayedLockedOut } from "../alerts.ts"
import { later, type Publish, whenDecided } from "../publish.ts"
import { brokerSource, type Source } from "../Source.ts"
import { storedSubject } from "../storedSubject.ts"
import { decodeDelayed, type DelayedMessage } from "./DelayedMessage.ts"
import { type DelayedMessages, type DelayedMessagesParts, soonMillis } from "./DelayedMessages.ts"

export interface DelayedPublisherParts
  extends LockOutParts, Pick<DelayedMessagesParts, "counters" | "journal" | "topics"> {
  readonly delayed: DelayedMessages
  /** It must not rewrite or delay a message again. */
  readonly publish: Publish
  readonly rules: InForce
  readonly removals: Pick<Removals, "covers" | "endsClient">
  readonly isStillSuperuser: (subject: Subject) => boolean
  readonly router: Pick<Router, "fullReceiverOf" | "match" | "remote">
  readonly wheel: TimerWheel<Timed>
  /** True while subscribers would miss the messages, because the node stops or has left its cluster. */
  readonly isClosed: () => boolean
}

/** Hooks recognise a message that has waited by these two objects. */
interface Attempt {
  readonly delayed: DelayedMessage
  readonly message: Message
  readonly source: Source
}

/** The due messages of one publisher. */
interface Line {
  readonly due: Set<DelayedMessage>
  attempt: Attempt | undefined
  /** Infinity while a result is awaited. */
  notBefore: number
}

/** If messages became due while the broker was down, its subscribers have this long to connect again, in ms. */
const returnMillis = 3_000
/**
 * Messages that came one by one may be due together, for one Unix time or after an outage. All at once, they would
 * overflow the queues of their subscribers. So a tick publishes this many, and as many as have just arrived.
 */
const messagesPerTick = 500
const loadedAtOnce = { messages: messagesPerTick, bytes: 4 * 1024 * 1024 }
/** The back-off after a source of access rules has not responded, or the store of another node has failed, in ms. */
const retryMillis = 2_000
/** Limits of the publishers that wait for a result, and of the messages that other nodes have not confirmed. */
const maxLines = 1_000
const maxForwards = 10_000
/** The cost of a message, for `Scheduler.spend`. */
const stepsPerMessage = 64

export class DelayedPublisher extends Actor implements Timed {
  private readonly parts: DelayedPublisherParts
  private readonly lines = new Map<string, Line>()
  private readonly timer: Timer<Timed>
  private readonly beginsAt: number
  private allowance = messagesPerTick
  /** The number of all delayed messages at the last tick. */
  private arrivals = 0
  private forwards = 0
  /** Set while a message is being published. */
  private current: DelayedMessage | undefined

  constructor(parts: DelayedPublisherParts) {
    super("delayed messages", parts.scheduler)
    const { delayed, scheduler, wheel } = this.parts = parts
    const now = scheduler.refresh()
    this.beginsAt = (delayed.first?.dueAt ?? Infinity) <= now ? now + returnMillis : now
    this.timer = wheel.schedule(now, this)
    delayed.onAdded.listen(() => this.lookAgain())
  }

  get neededAt(): number {
    return this.lines.size > 0 ? 0 : (this.parts.delayed.first?.dueAt ?? Infinity) - soonMillis
  }

  onTimer(): void {
    const arrivals = this.parts.counters.messages_delayed_total
    this.allowance = messagesPerTick + arrivals - this.arrivals
    this.arrivals = arrivals
    this.wake()
  }

  protected receive(): void {
    const { delayed, journal } = this.parts
    if (delayed.size > 0) this.lookAgain()
    delayed.followCommits(this.scheduler.now)
    for (const [publisher, line] of this.lines) this.advance(publisher, line)
    for (let next = delayed.first; next !== undefined && this.lines.size < maxLines; next = delayed.first) {
      if (next.dueAt > this.scheduler.now || next.batch > journal.committed || !this.mayContinue()) return
      if (next.record === undefined) {
        // Otherwise all messages that wait for the disk would come into memory.
        if (journal.admission.isReserveLow && this.lines.size > 0) return
        return delayed.load(delayed.next(loadedAtOnce, this.scheduler.now + soonMillis), () => this.wake())
      }
      if (this.allowance-- <= 0) return
      delayed.take(next)
      const { publisher } = next
      const line = getOrInsert(
        this.lines,
        publisher,
        (): Line => ({ due: new Set(), attempt: undefined, notBefore: 0 })
      )
      line.due.add(next)
      this.advance(publisher, line)
    }
  }

  /** The same message would crash the actor again, and the broker after each start. */
  protected override restarted(): void {
    if (this.current !== undefined) this.parts.delayed.drop(this.current, "a defect of the broker", lostByFailure)
    this.current = undefined
  }

  /** Wakes the actor at the next tick of the broker's clock. */
  private lookAgain(): void {
    this.parts.wheel.reschedule(this.timer, 0)
  }

  private mayContinue(): boolean {
    const { isClosed, journal } = this.parts
    if (!journal.admission.takesDueMessages || isClosed()) return false
    if (this.scheduler.now < this.beginsAt || this.forwards >= maxForwards) return false
    if (!this.scheduler.spend(stepsPerMessage)) return true
    this.wake()
    return false
  }

  private advance(publisher: string, line: Line): void {
    for (const next of line.due) {
      if (line.notBefore > this.scheduler.now || !this.mayContinue()) return
      this.current = next
      const attempt = line.attempt ?? this.attemptOf(next)
      if (this.isRemoved(next)) this.parts.delayed.cancel(next)
      else this.parts.delayed.stopIfStolen(next)
      // An operator may have cancelled it meanwhile.
      const outcome = this.parts.delayed.has(next) ? this.publish(attempt) : "done"
      this.current = undefined
      line.attempt = outcome === "awaited" ? attempt : undefined
      if (outcome !== "done") return this.wait(line)
      line.due.delete(next)
    }
    this.lines.delete(publisher)
  }

  private isRemoved(delayed: DelayedMessage): boolean {
    const { removals } = this.parts
    return removals.covers(delayed) || removals.endsClient(delayed.publisher, delayed.userName, delayed.receivedAt)
  }

  private wait(line: Line): void {
    line.notBefore = line.attempt === undefined ? this.scheduler.now + retryMillis : Infinity
    if (line.attempt === undefined) return
    whenDecided(this.parts.publish, line.attempt.source, () => {
      line.notBefore = 0
      this.wake()
    })
  }

  private attemptOf(delayed: DelayedMessage): Attempt {
    const { topics } = this.parts
    invariant(delayed.record !== undefined, "a message is taken only with its record")
    const { by, crossed, message: kept } = decodeDelayed(delayed.record, topics)
    const { mark, payload, properties, publisher, qos, retain, topicName: topic } = kept
    const { mountpoint, subject } = storedSubject(by ?? "", publisher)
    const { origin, source } = by === undefined
      ? { origin: kept.origin, source: brokerSource }
      : absentPublisher(this.parts, { ...subject, owner: delayed.owner }, publisher, mountpoint)
    // The expiry of the message begins now, as that of a will does.
    const message = Message.make({
      topic,
      payload,
      qos,
      retain,
      publisher: crossed === undefined
        ? origin
        : { clientId: publisher, userName: undefined, address: undefined, crossed },
      properties,
      now: this.scheduler.now
    })
    message.mark = mark
    return { delayed, message, source: { ...source, isDurable: true, isRetainPromised: retain } }
  }

  private publish({ delayed, message, source }: Attempt): "done" | "awaited" | "postponed" {
    const { counters, journal, publish, router } = this.parts
    const subject = source.permissions?.subject
    const lockOut = subject && lockOutOf(this.parts, subject, message.publisher)
    if (lockOut !== undefined) return this.drop(delayed, lockOut, delayedLockedOut)
    if (message.qos > 0 && router.remote.cannotKeep(message)) {
      return this.postpone(delayed, "the store of another node fails")
    }
    const full = message.qos > 0 ? router.fullReceiverOf(message) : undefined
    if (full !== undefined) return this.postpone(delayed, `the queue of ${full} is full`)
    if (journal.admission.isReserveLow && (message.retain || hasDurableSubscriber(router.match(message.topicName)))) {
      return this.postpone(delayed, "the disk is full")
    }
    // The message was acknowledged, and its record makes room. Waiting would block a store full of delayed messages.
    const result = journal.admission.withoutQuota(() => publish(message, source))
    if (result === later) return "awaited"
    const { denied, reasonCode } = result
    if (denied?.sourceFailed === true) return this.postpone(delayed, denied.by)
    if (denied !== undefined) return this.drop(delayed, `denied by ${denied.by}`)
    if (result.isUndecided) return this.postpone(delayed, "a plugin has no result")
    if (reasonCode >= 0x80) return this.drop(delayed, `refused by a plugin: ${reasonName(reasonCode)}`)
    counters.delayed_published_total++
    const wait = result.wait.involvesOtherNodes ? new AckWait(result.wait) : null
    // The cluster stores a message with QoS 2 for the other nodes before it sends it.
    if (wait === null || message.qos === 2) this.parts.delayed.remove(delayed)
    if (wait !== null) this.awaitOtherNodes(delayed, wait)
    return "done"
  }

  private awaitOtherNodes(delayed: DelayedMessage, wait: AckWait): void {
    this.forwards++
    delayed.isLeaving = true
    wait.afterOtherNodes(() => {
      invariant(this.forwards > 0, "a forwarded message is settled once")
      this.forwards--
      this.parts.delayed.remove(delayed)
    })
  }

  private postpone(delayed: DelayedMessage, reason: string): "postponed" {
    this.parts.delayed.report("delayed message postponed", delayed, reason, raisedBeside)
    return "postponed"
  }

  private drop(delayed: DelayedMessage, reason: string, alerting: Alerting = operatorForbids): "done" {
    this.parts.delayed.drop(delayed, reason, alerting)
    return "done"
  }
}
