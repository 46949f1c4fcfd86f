// Keeps the new messages of a session on disk while its long queue arrives from another node. They wait in donors on
// this node, which merge into the session one after the other once the queue is complete. So they need little memory,
// and survive a crash as any donor does. Transfers.ts makes one for a session, and its MovedMessages uses it.
// Invariant: a staged message reaches the session after the old queue, unless that has stalled for `waitMillis`.
import type { Timed, Timer } from "../../../base/otp/TimerWheel.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { MessageId } from "../../../store/messageId.ts"
import type { Route } from "../../router/Route.ts"
import { restoreEpoch } from "../access/sessionHolder.ts"
import { restoreReach } from "../access/tenantReach.ts"
import { changeOwner } from "../charges.ts"
import { DurableState } from "../DurableState.ts"
import { fateOf, noteFate } from "../giveUp.ts"
import { sessionRowOf } from "../life/restore.ts"
import { costOf } from "../outgoing/MemoryHolder.ts"
import type { Session } from "../Session.ts"
import type { StagedMessages } from "./MovedMessages.ts"

/** New messages wait this long for the next page of an interrupted move, in ms. A node restarts within it. */
const waitMillis = 60_000
/** The inbox holds new messages only while a donor of at most this cost merges, in bytes. */
const shortDonorBytes = 2 * 1024 * 1024
/** A crash lets the held messages overtake that donor. So this many short donors may follow, until one stays empty. */
const maxShortDonors = 4
/** A donor outlives its session by this time, in ms. */
const graceMillis = 3_600_000

/** The transfers, as a staging sees them. All but `inTurn` run in a turn of the registry. */
export interface StagingHost {
  inTurn(run: () => void): void
  isRegistered(session: Session): boolean
  /** Makes a session of the same client id outside of the registry. */
  makeDonor(session: Session): Session
  /** `onMerged` runs in the turn of the receiving session. */
  merge(donor: Session, onMerged: () => void): void
  /** The donor has to find the client's session by itself. */
  giveUp(donor: Session): void
}

const costOfQueue = ({ storedLoad: { storedBytes, storedMessages } }: Session): number =>
  costOf(storedBytes, storedMessages)

export const hasLongQueue = (session: Session): boolean => costOfQueue(session) > shortDonorBytes

export class Staging implements StagedMessages, Timed {
  /** The donor that takes the new messages. */
  private target: Session | null = null
  /** The first staged message of each node. */
  private readonly firstIds = new Map<string, MessageId>()
  private hasMetDonor = false
  private readonly session: Session
  private readonly host: StagingHost
  /** The oldest comes first. */
  private donors: Array<Session>
  private merging: Session | null = null
  /** The cost of the last target. Only a shrinking series of targets comes to an end. */
  private lastCost = Infinity
  private shortDonors = 0
  private readonly timer: Timer<Timed>
  private deadline: number

  /** `restored` are the donors that a crash has left. */
  constructor(session: Session, host: StagingHost, restored: ReadonlyArray<Session> = []) {
    const { scheduler, wheel } = session.services
    this.session = session
    this.host = host
    this.donors = [...restored]
    this.deadline = scheduler.now + waitMillis
    this.timer = wheel.schedule(this.deadline, this)
  }

  has(donor: Session): boolean {
    return this.merging === donor || this.donors.includes(donor)
  }

  /** This donor merges after the old queue, but before the staged messages. */
  putFirst(donor: Session): void {
    this.donors.unshift(donor)
  }

  /** New messages go to a donor from now on. */
  open(): void {
    const { session, session: { services: { journal, scheduler } } } = this
    const row = sessionRowOf(session)
    if (this.target !== null) return
    const donor = this.target = this.host.makeDonor(session)
    donor.userName = session.userName
    restoreReach(donor, row)
    restoreEpoch(donor, row)
    changeOwner(donor, session.owner)
    donor.expiryMillis = session.expiryMillis
    donor.expiresAt = scheduler.now + session.expiryMillis + graceMillis
    donor.move.token = session.move.token
    donor.move.isOutdated = true
    donor.durable = new DurableState(journal, journal.nextSession(), 0)
    donor.save()
    this.donors.push(donor)
    // Messages that another move holds back are older than the staged ones, and have to wait as long.
    const { inbox, move: { messages } } = session
    if (!messages.holdsInbox || inbox.messageCount === 0) messages.letInboxFlow()
  }

  add(message: Message, route: Route, id: MessageId | undefined): boolean {
    if (id !== undefined && !this.firstIds.has(id.node)) this.firstIds.set(id.node, id)
    this.target?.deliver(message, route)
    return this.target !== null
  }

  /**
   * A former node that has restarted takes new messages again, but lacks those of the time before. The late messages of
   * an unbroken move have no such holes, and keep their order.
   */
  isOvertakenBy({ epoch, node, sequence }: MessageId): boolean {
    const first = this.hasMetDonor && this.merging === null && this.target !== null
      ? this.firstIds.get(node)
      : undefined
    return first !== undefined && (epoch > first.epoch || (epoch === first.epoch && sequence >= first.sequence))
  }

  progressed(isOfDonor: boolean): void {
    this.hasMetDonor ||= isOfDonor
    // The pages of the staged messages say nothing about the old queue.
    if (this.merging === null) this.deadline = this.session.services.scheduler.now + waitMillis
  }

  advance(): boolean {
    const { move: { messages }, services: { scheduler, wheel } } = this.session
    if (this.merging?.isFinished === false || (messages.isOwed && scheduler.now < this.deadline)) return true
    const donor = this.merging = this.donors.shift() ?? null
    if (donor !== null && donor === this.target) messages.emptyInbox()
    if (donor === null) wheel.cancel(this.timer)
    else this.host.inTurn(() => this.merge(donor))
    return donor !== null
  }

  private merge(donor: Session): void {
    const { host, session } = this
    if (!host.isRegistered(session)) {
      noteFate(donor, fateOf(session))
      return host.giveUp(donor)
    }
    if (donor === this.target) {
      const cost = costOfQueue(donor)
      this.target = null
      const isEmpty = donor.pending + donor.inbox.messageCount === 0
      if (cost > shortDonorBytes ? cost < this.lastCost : !isEmpty && this.shortDonors++ < maxShortDonors) this.open()
      else session.move.messages.holdInbox()
      this.lastCost = cost
    }
    host.merge(donor, () => this.merging = null)
  }

  onTimer(): void {
    const { session, session: { move: { messages }, services: { scheduler: { now }, wheel } } } = this
    wheel.reschedule(this.timer, now < this.deadline ? this.deadline : now + waitMillis)
    if (now >= this.deadline) session.command({ _tag: "Step", run: () => messages.releaseUnlessArriving() })
  }

  follow(): void {
    const donors = this.close()
    this.host.inTurn(() => donors.forEach((donor) => this.host.giveUp(donor)))
  }

  drop(): void {
    const { expiresAt, expiryMillis, expirySetting, leftAt } = this.session
    // The merging donor ends later, when it learns of this end, and would then count as a mere copy. The session may
    // have some of its messages already.
    const fate = fateOf(this.session)
    if (this.merging !== null && typeof fate === "object") noteFate(this.merging, { ...fate, isDoubtful: true })
    for (const donor of this.close()) {
      // The donor reports its messages as the session does.
      Object.assign(donor, { expiresAt, expiryMillis, expirySetting, leftAt })
      noteFate(donor, fate)
      donor.command({ _tag: "End", reasonCode: ReasonCode.Success, reason: "" })
    }
  }

  private close(): ReadonlyArray<Session> {
    this.session.services.wheel.cancel(this.timer)
    this.target = null
    return this.donors.splice(0)
  }
}
