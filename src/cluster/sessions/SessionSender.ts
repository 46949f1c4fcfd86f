// Sends one leaving session to its next node, page by page, while the link has room. Plain code in the cluster's turns.
// Invariant: the head goes first, and each round of pages ends with one frame that is marked as the last.
import { kindOf } from "../../config/sessionIds.ts"
import type { SessionReadout } from "../../session/move/SessionReadout.ts"
import { invariant } from "../../std/invariant.ts"
import type { StoredDelivery } from "../../store/Engine.ts"
import { FrameKind, reconciles } from "../Bus.ts"
import type { MovesOptions } from "./Moves.ts"
import { forProtocol1, sessionFrame, type SessionPart } from "./sessionFrames.ts"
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
/** The sender repeats its question for this long, in ms. After that the move times out. */
const roomMillis = 30_000

/** A part without content asks for the frame `SessionRoom`. It also keeps the move from timing out. */
export const asksForRoom = ({ deliveries, head, last, subscriptions }: SessionPart): boolean =>
  head === null && !last && subscriptions.length + deliveries.length === 0

export class SessionSender {
  /** True when the last frame of the round has been sent. */
  isDone = false
  private readonly options: MovesOptions
  private readonly move: Move
  private readonly readout: SessionReadout
  private readonly onProgress: () => void
  /** The part that is being sent. Its entries from `at` on are not sent yet. */
  private part: SessionPart | null = null
  private at = 0
  private isStopped = false
  /** The number of frames since the other store last had room. */
  private frames = 0
  /** Null: the sender does not wait for room. */
  private pause: { readonly late: boolean; readonly until: number } | null = null

  constructor(options: MovesOptions, move: Move, readout: SessionReadout, onProgress: () => void) {
    this.options = options
    this.move = move
    this.readout = readout
    this.onProgress = onProgress
  }

  sendSession(): void {
    const { head } = this.readout
    this.begin({ head, subscriptions: head.subscriptions, last: false })
  }

  /** Sends the messages that have come since the last round. */
  sendLate(): void {
    invariant(this.isDone, "a round of pages begins after the last frame of the round before")
    this.isDone = false
    this.readout.mark()
    this.read(true)
  }

  stop(): void {
    this.isStopped = true
  }

  /** Call this when the link has room again. */
  goOn(): void {
    const { move: { peer }, options: { bus, now }, part } = this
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
    if (part.last) this.isDone = true
    else if (this.frames >= framesAtOnce && this.isPaced) {
      this.pause = { late: part.late, until: now() + roomMillis }
      this.askForRoom()
    } else this.read(part.late)
  }

  /** Call this at each tick, because a node whose store has no room does not respond. */
  askForRoom(): void {
    const { move: { peer }, options: { bus, now }, pause } = this
    if (pause === null || this.isStopped || now() >= pause.until) return
    const { body } = sessionFrame(this.partOf({ late: pause.late, last: false }), 0, now())
    if (bus.send(peer, FrameKind.SessionPart, body)) this.onProgress()
  }

  onRoom(): void {
    const { pause } = this
    if (pause === null) return
    this.pause = null
    this.frames = 0
    this.read(pause.late)
  }

  private get isPaced(): boolean {
    return kindOf(this.move.clientId) === "bridge" && reconciles(this.options.bus.peers.get(this.move.peer))
  }

  private partOf(content: Partial<SessionPart>): SessionPart {
    return { ...noSession(this.move), none: false, session: this.readout.session, ...content }
  }

  private read(late: boolean): void {
    this.readout.read((deliveries: ReadonlyArray<StoredDelivery>, more) =>
      this.options.post(() => this.begin({ deliveries, late, last: !more }))
    )
  }

  private begin(content: Partial<SessionPart>): void {
    invariant(this.part === null, "the parts of a session are sent one after the other")
    const part = this.partOf(content)
    this.part = reconciles(this.options.bus.peers.get(this.move.peer)) ? part : forProtocol1(part)
    this.at = 0
    this.goOn()
  }
}
