// Takes the results of a message rule out of its session and hands them on. A result stays in the session until its
// `done` is called, even across a restart of the broker. Invariant: at most `window` results are in flight at a time.
import { outletFor } from "../connection/ConnectionServices.ts"
import { type ConsumerParts, nowhere, type RefusedFilter, SessionClient } from "../consumer/SessionClient.ts"
import type { Message } from "../mqtt/Message.ts"
import { PacketType } from "../mqtt/Packet.ts"
import { reasonName } from "../mqtt/ReasonCode.ts"
import { type Envelope, opened } from "./Envelope.ts"
import { RuleSession } from "./RuleSession.ts"

/** A result that has left its session for the sink. */
export interface Taken {
  /**
   * Call this when the result is written or dead-lettered. Its session then forgets it. Does nothing once the reader
   * has ended.
   */
  readonly done: () => void
  /** Its size in the session. */
  readonly bytes: number
  readonly result: Envelope
  /** A time of `performance.now()`. The session does not expire results that have left it. */
  readonly expiresAt: number
}

export interface ReaderParts extends ConsumerParts {
  readonly window: number
  readonly take: (taken: ReadonlyArray<Taken>) => void
  /** A stored result of this size cannot be read, and is dropped. */
  readonly damaged: (bytes: number) => void
  /** The session has its subscriptions, so no message is missed from now on. */
  readonly opened: () => void
  readonly ended: (reason: string) => void
}

/** One message can have 10,000 results. Above this many bytes the session pauses, so that clients get their turn. */
const bytesPerTurn = 128 * 1024

export class ResultReader extends SessionClient {
  readonly remoteAddress = "a sink"
  private readonly reader: ReaderParts
  /** The results that the session has sent since the reader's last turn, and their size. */
  private arrived: Array<{ readonly message: Message; readonly packetIdentifier: number }> = []
  private arrivedBytes = 0
  /** Results that wait for a batch of the store, oldest first. */
  private readonly held: Array<{ readonly batch: number; readonly taken: ReadonlyArray<Taken> }> = []

  constructor(parts: ReaderParts) {
    super("rule reader", outletFor(nowhere, parts.services), parts)
    this.reader = parts
    this.receiveMaximum = parts.window
    this.openSession()
  }

  takeMessage(message: Message, packetIdentifier: number): void {
    if (this.arrived.push({ message, packetIdentifier }) === 1) this.wake()
    this.arrivedBytes += message.payloadLength
    this.outlet.congested = this.arrivedBytes > bytesPerTurn
  }

  protected receive(): void {
    this.takeEvents()
    if (this.ended) return
    if (this.arrived.length > 0) this.openArrived()
    this.handOn()
  }

  private openArrived(): void {
    const { arrived, outlet, session } = this
    this.arrived = []
    this.arrivedBytes = 0
    if (outlet.congested) session?.wake()
    outlet.congested = false
    const clockOffset = performance.now() - this.scheduler.now
    const taken: Array<Taken> = []
    for (const { message, packetIdentifier } of arrived) {
      const done = () => this.session?.acknowledge(packetIdentifier | PacketType.Puback << 24)
      const { expiresAt, payloadLength: bytes } = message
      const result = opened(message)
      if (result === undefined) {
        // A damaged result must not block the others.
        this.reader.damaged(bytes)
        done()
      } else taken.push({ done, bytes, result, expiresAt: expiresAt === 0 ? Infinity : expiresAt + clockOffset })
    }
    this.held.push({ batch: session instanceof RuleSession ? session.qos2Batch : 0, taken })
  }

  /** While the store fails, results do not wait for it, because writing them to the sink may free a full disk. */
  private handOn(): void {
    const { journal } = this.services
    for (let next = this.held[0]; next !== undefined; next = this.held[0]) {
      const awaitsLease = next.batch > 0 && journal.lacksLease
      if (awaitsLease || (next.batch > journal.committed && journal.failing === null)) return journal.wait(this)
      this.held.shift()
      this.reader.take(next.taken)
    }
  }

  protected ready(refused: ReadonlyArray<RefusedFilter>): void {
    for (const { reasonCode, topicFilter } of refused) {
      this.services.log.warning("message rule: a topic is refused", {
        client_id: this.clientId,
        topic_filter: topicFilter,
        reason: reasonName(reasonCode)
      })
    }
    this.accepting = true
    this.connectedAt = this.scheduler.now
    this.session?.wake()
    this.reader.opened()
  }

  protected lost(reason: string): void {
    this.detach()
    this.stop()
    this.reader.ended(reason)
  }
}
