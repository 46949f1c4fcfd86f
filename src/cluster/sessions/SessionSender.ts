// Sends one leaving session to its next node, page by page, while the link has room. The first round has the head and
// the queue. Of a long queue it has only the first page, so the client gets its CONNACK at once. The remainder begins
// the round of the late messages, and the other node asks for each of its pages. Owned by a move in Departures.ts.
// Invariant: the head goes first, and each round of pages ends with one frame that is marked as the last.
import { invariant } from "../../base/std/invariant.ts"
import type { SessionHead } from "../../broker/session/move/RemoteSessions.ts"
import type { SessionReadout } from "../../broker/session/move/SessionReadout.ts"
import type { QueueRemainder } from "../../broker/session/move/TakenDeliveries.ts"
import { kindOf } from "../../config/sessionIds.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import { FrameKind } from "../Bus.ts"
import type { MovesOptions } from "./Moves.ts"
import { sessionFrame, type SessionPart } from "./sessionFrames.ts"
import type { Move } from "./step.ts"

/** The response of a node that has no session to move. */
export const noSession = ({ clientId, token }: Move): SessionPart => (
  { clientId, token, session: 0, none: true, late: false, last: true, head: null, subscriptions: [], deliveries: [] }
)

/**
 * After this many frames of a bridge's queue, the sender asks whether the other store has room. Otherwise a slow disk
 * there would let the whole queue gather in memory.
 */
const framesAtOnce = 4
/** A move times out if the other store has no room for this long, in ms. */
export const roomMillis = 30_000

/** A part without content asks for the frame `SessionRoom`. It also keeps the move from timing out. */
export const asksForRoom = ({ deliveries, head, last, page, subscriptions }: SessionPart): boolean =>
  head === null && !last && page === undefined && subscriptions.length + deliveries.length === 0

/**
 * Sums up the first round of a move. The other node names this in its confirmation. A node that has given a move up
 * sends its copy again with the same token, and a delayed confirmation of the first attempt covers fewer messages.
 */
export class RoundSummary {
  private readonly isDonor: boolean
  private count = 0
  private lastSequence = 0

  constructor({ row }: Pick<SessionHead, "row">) {
    this.isDonor = row.outdated === true
  }

  add(deliveries: ReadonlyArray<StoredDelivery>): void {
    this.count += deliveries.length
    this.lastSequence = deliveries.at(-1)?.sequence ?? this.lastSequence
  }

  get text(): string {
    return `${Number(this.isDonor)} ${this.count} ${this.lastSequence}`
  }
}

export class SessionSender {
  /** True when the last frame of the round has been sent. */
  isDone = false
  readonly firstRound: RoundSummary
  private readonly options: MovesOptions
  private readonly move: Move
  private readonly readout: SessionReadout
  private readonly onProgress: () => void
  /** The part of the queue that is still to be sent in pages. */
  private remainder: QueueRemainder | undefined
  /** True from the first round of late messages on. */
  private isLate = false
  /** The part that is being sent. Its entries from `at` on are not sent yet. */
  private part: SessionPart | null = null
  private at = 0
  private isStopped = false
  /** The number of frames since the other store last had room. */
  private frames = 0
  /** The sender waits for room until this time. 0: it does not wait. */
  private pausedUntil = 0
  private askedAt: number

  constructor(options: MovesOptions, move: Move, readout: SessionReadout, onProgress: () => void) {
    this.options = options
    this.move = move
    this.readout = readout
    this.firstRound = new RoundSummary(readout.head)
    this.onProgress = onProgress
    this.askedAt = options.now()
  }

  sendSession(): void {
    const { head } = this.readout
    this.begin({ head, subscriptions: head.subscriptions, last: false })
  }

  /** Sends the remainder of the queue, and the messages that have come since the last round. */
  sendLate(): void {
    invariant(this.isDone, "a round of pages begins after the last frame of the round before")
    this.isDone = false
    this.isLate = true
    this.readout.mark()
    if (this.remainder === undefined) this.read()
    else this.pause()
  }

  stop(): void {
    this.isStopped = true
  }

  /** Call this when the link has room again. */
  goOn(): void {
    const { isLate, move: { peer }, options: { bus, now }, part } = this
    if (part === null || this.isStopped) return
    do {
      if (bus.isCongested(peer)) return
      const { body, next } = sessionFrame(part, this.at, now())
      if (!bus.send(peer, FrameKind.SessionPart, body)) return
      this.at = next
      this.frames++
      this.onProgress()
    } while (this.at < part.subscriptions.length + part.deliveries.length)
    this.part = null
    // The other node has a budget for late pages. The first page of a session counts here until it is stored there.
    if (isLate) this.readout.passedOn()
    if (part.last) this.isDone = true
    else if (this.isOfBridge ? this.frames >= framesAtOnce : isLate) this.pause()
    else this.read()
  }

  /** Asks again, because a node whose store has no room does not respond. A move that waits for memory stays alive. */
  tick(now: number): void {
    const waits = now < this.pausedUntil || (this.readout.awaitsBudget && this.part === null)
    if (waits && (this.isOfBridge || now >= this.askedAt + this.options.moveMillis / 4)) this.askForRoom()
  }

  /** The other node needs no delivery up to the sequence `through`. */
  onRoom(through: number): void {
    if (this.pausedUntil === 0) return
    this.pausedUntil = this.frames = 0
    if (this.remainder !== undefined) this.readout.skipThrough(Math.min(through, this.remainder.last))
    this.read()
  }

  /** A bridge gets its whole queue before it connects. Other sessions get a long queue after their CONNACK. */
  private get isOfBridge(): boolean {
    return kindOf(this.move.clientId) === "bridge"
  }

  /** A page can wait long for its turn among many. The other node ends the move if its store has no room. */
  private pause(): void {
    this.pausedUntil = this.isOfBridge ? this.options.now() + roomMillis : Infinity
    this.askForRoom()
  }

  private askForRoom(): void {
    const { move: { peer }, options: { bus, now } } = this
    if (this.isStopped) return
    this.askedAt = now()
    const { body } = sessionFrame(this.partOf({ last: false }), 0, now())
    if (bus.send(peer, FrameKind.SessionPart, body)) this.onProgress()
  }

  private partOf(content: Partial<SessionPart>): SessionPart {
    return { ...noSession(this.move), none: false, late: this.isLate, session: this.readout.session, ...content }
  }

  private read(): void {
    this.readout.read((deliveries, more) => this.options.post(() => this.onRead(deliveries, more)))
  }

  private onRead(deliveries: ReadonlyArray<StoredDelivery>, more: boolean): void {
    const { readout, remainder } = this
    if (this.isStopped) return
    if (remainder !== undefined) {
      const isLast = readout.hasRead(remainder.last)
      if (isLast) this.remainder = undefined
      return this.begin({ deliveries, last: !more, page: isLast ? "last" : "partial" })
    }
    if (more && !this.isOfBridge && !this.isLate) this.remainder = readout.remainder
    this.begin({ deliveries, last: !more || this.remainder !== undefined, remainder: this.remainder })
  }

  private begin(content: Partial<SessionPart>): void {
    invariant(this.part === null, "the parts of a session are sent one after the other")
    this.part = this.partOf(content)
    if (!this.isLate) this.firstRound.add(this.part.deliveries)
    this.at = 0
    this.goOn()
  }
}
