// How far the stream of one peer has arrived here, and up to which position this node may acknowledge it. Plain state
// of the Forwarder. Invariants: each message is taken once; it is acknowledged only after the batch with its deliveries
// and its position is committed, or the subscribers have acknowledged it. While the store stalls, runs that need no
// commit are acknowledged one by one.
import { invariant } from "../../base/std/invariant.ts"
import type { AckWait } from "../../broker/publish/AckWait.ts"
import type { Slack } from "../../broker/router/RemoteRoutes.ts"
import type { Journal, Waiter } from "../../store/Journal.ts"
import { isAfter, nowhere, type Position } from "./Entry.ts"
import type { Progress } from "./forwardFrames.ts"
import { positionKind, positionValue } from "./outboxRecords.ts"

interface Unacknowledged {
  position: Position
  /** A later acknowledgement would slow the publishers of these messages down. */
  dueAt: number
  /** The wait of a whole frame for the store. */
  readonly wait: AckWait
  /** Messages of shared groups that this node has passed on to other nodes. */
  readonly forwards: ReadonlyArray<AckWait>
}

const noForwards: ReadonlyArray<AckWait> = []
/** The most runs that one frame names. */
const maxReported = 8_192

export class Reception {
  readonly peer: string
  /** The position of the last run. */
  epoch: number
  sequence: number
  /** How many messages of that run were taken. */
  private taken = 0
  private acknowledged: Position
  private readonly waiting: Array<Unacknowledged> = []
  private readonly journal: Journal
  private forwards: Array<AckWait> | undefined
  /** The sequences of unacknowledged runs of this epoch that wait for nothing but earlier runs. */
  private finished: Array<number> = []
  private hasProgressed = false
  /** The last batch in which the commit of a frame may wait for the pace. */
  private pacedIn = 0
  /** The ticket of the last run that was taken from an offer (Overtaking.ts). */
  lastTicket = nowhere
  /** The position of the last run for shared groups. */
  lastForGroups = nowhere

  constructor(peer: string, journal: Journal, stored: Position = nowhere) {
    this.peer = peer
    this.journal = journal
    this.epoch = stored.epoch
    this.sequence = stored.sequence
    this.acknowledged = stored
  }

  get position(): Position {
    return { epoch: this.epoch, sequence: this.sequence }
  }

  /** The position of the last message. */
  get reached(): Position {
    return { epoch: this.epoch, sequence: this.sequence + Math.max(0, this.taken - 1) }
  }

  /** The peer may forget everything up to this position. */
  get done(): Position {
    return this.acknowledged
  }

  /** Returns false if this node has taken the run before. */
  take(epoch: number, sequence: number): boolean {
    if (epoch < this.epoch || (epoch === this.epoch && sequence <= this.sequence)) return false
    if (epoch !== this.epoch) this.finished = []
    this.epoch = epoch
    this.sequence = sequence
    this.taken = 0
    this.finished.push(sequence)
    this.hasProgressed = true
    return true
  }

  messageTaken(): void {
    this.taken++
  }

  /** The current run waits for the store or for another node. */
  runWaits(): void {
    if (this.finished.at(-1) === this.sequence) this.finished.pop()
  }

  handedOn(wait: AckWait): void {
    this.forwards ??= []
    this.forwards.push(wait)
  }

  /** Called after all messages of a frame. `wait` has what they have recorded. */
  frameTaken(wait: AckWait, { delayMillis, slackMillis }: Slack, waiter: Waiter, now: number): void {
    const { journal, position, waiting } = this
    const deferral = wait.defer(journal, slackMillis, waiter, delayMillis)
    const { batch } = wait
    // If nothing was recorded, no durable session got a message. A crash ends all other sessions anyway.
    if (batch !== 0) journal.putRecordLazily(positionKind, this.peer, positionValue(position), deferral)
    const forwards = this.forwards ?? noForwards
    this.forwards = undefined
    this.hurry(slackMillis)
    if (this.pacedIn === journal.batch) journal.pacing.hurry(delayMillis)
    if (batch !== 0 && deferral === null) this.pacedIn = batch
    const last = waiting.at(-1)
    const isCovered = last !== undefined && batch <= (last.wait.deferral === null ? last.wait.batch : 0)
    const dueAt = now + delayMillis
    if (isCovered && last.forwards.length === 0 && forwards.length === 0) {
      last.position = position
      last.dueAt = Math.min(last.dueAt, dueAt)
    } else waiting.push({ position, dueAt, wait, forwards })
  }

  /** Acknowledgements are cumulative, so earlier frames must not wait for longer than a new one may. */
  private hurry(millis: number): void {
    const { journal, waiting } = this
    for (let at = waiting.length - 1; at >= 0; at--) {
      const { batch, deferral } = (waiting[at] as Unacknowledged).wait
      if (batch !== journal.batch || deferral === null || !journal.deferred.commitWithin(millis, deferral)) return
    }
  }

  /** Moves `done` on. Returns the time by which the peer has to be told, or undefined if `done` has not changed. */
  advance(): number | undefined {
    const { committed } = this.journal
    let count = 0
    let firstDueAt = Infinity
    for (const { dueAt, forwards, position, wait } of this.waiting) {
      if (!wait.isOver(committed) || forwards.some((one) => !one.isOver(committed))) break
      if (isAfter(position, this.acknowledged)) this.acknowledged = position
      firstDueAt = Math.min(firstDueAt, dueAt)
      count++
    }
    if (count === 0) return undefined
    invariant(!isAfter(this.acknowledged, this), "a node acknowledges only messages that it has taken")
    this.waiting.splice(0, count)
    const { epoch, sequence } = this.acknowledged
    if (epoch === this.epoch && this.finished.length > 0) this.finished = this.finished.filter((one) => one > sequence)
    return firstDueAt
  }

  /** Tells the peer what has arrived since the last call. `send` returns false if the link has no room. */
  reportProgress(send: (progress: Progress) => boolean): void {
    if (!this.hasProgressed) return
    const finished = this.finished.slice(0, maxReported)
    if (!send({ position: this.position, finished })) return
    this.finished.splice(0, maxReported)
    this.hasProgressed = this.finished.length > 0
  }

  get isWaiting(): boolean {
    return this.waiting.length > 0
  }
}
