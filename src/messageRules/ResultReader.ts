// Takes the results of a message rule out of its session and hands them on. A result stays in the session until its
// `done` is called, even across a restart of the broker. Invariant: at most `window` results are in flight at a time.
import { type ConsumerParts, limitQueue, type RefusedFilter, SessionClient } from "../consumer/SessionClient.ts"
import { Counters } from "../metrics/Counters.ts"
import { Delivery } from "../mqtt/Delivery.ts"
import { FrameReader } from "../mqtt/FrameReader.ts"
import { noMaximumPacketSize, PacketType } from "../mqtt/Packet.ts"
import { publishPropertiesOf } from "../mqtt/propertyList.ts"
import { reasonName } from "../mqtt/ReasonCode.ts"
import { Outlet, type OutletSocket } from "../session/outgoing/Outlet.ts"
import { type Envelope, opened } from "./Envelope.ts"
import { RuleSession } from "./RuleSession.ts"

/** A result that has left its session for the sink. */
export interface Taken {
  /**
   * Call this when the result is written or set aside. Its session then forgets it. Does nothing once the reader has
   * ended.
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
/** A large write is read in pieces, for this long in each turn. */
const turnMillis = 4
const pieceBytes = 16 * 1024

/** The session writes packets, as for a client. Small writes are read at once, and large ones in later turns. */
class PacketSocket implements OutletSocket {
  bufferedBytes = 0
  private readonly reader = new FrameReader(noMaximumPacketSize)
  private readonly unread: Array<Buffer> = []
  acknowledge: (packetIdentifier: number) => void = () => {}
  take: ReaderParts["take"] = () => {}
  damaged: (done: () => void, bytes: number) => void = () => {}
  drained: () => void = () => {}

  write(buffer: Buffer, start: number, end: number): boolean {
    if (this.unread.length === 0 && end - start <= bytesPerTurn) {
      this.read(buffer.subarray(start, end))
      return true
    }
    if (this.unread.length === 0) setTimeout(() => this.readLater(), 1)
    // The session uses its buffer again.
    this.unread.push(Buffer.from(buffer.subarray(start, end)))
    this.bufferedBytes += end - start
    return false
  }

  private readLater(): void {
    const until = performance.now() + turnMillis
    for (let bytes = this.unread[0]; bytes !== undefined && performance.now() < until; bytes = this.unread[0]) {
      const piece = bytes.subarray(0, pieceBytes)
      this.read(piece)
      this.bufferedBytes -= piece.length
      if (piece.length < bytes.length) this.unread[0] = bytes.subarray(piece.length)
      else this.unread.shift()
    }
    if (this.unread.length > 0) setTimeout(() => this.readLater(), 1)
    else this.drained()
  }

  private read(bytes: Buffer): void {
    const taken: Array<Taken> = []
    this.reader.push(bytes)
    while (this.reader.next()) {
      if (this.reader.header >> 4 !== PacketType.Publish) continue
      const { packetIdentifier, payload, properties } = new Delivery(this.reader, 5)
      const leftSeconds = publishPropertiesOf(properties)?.messageExpiryInterval ?? Infinity
      const expiresAt = performance.now() + leftSeconds * 1000
      const done = () => this.acknowledge(packetIdentifier)
      const result = opened(payload)
      if (result === undefined) this.damaged(done, payload.length)
      else taken.push({ done, bytes: payload.length, result, expiresAt })
    }
    if (taken.length > 0) this.take(taken)
  }
}

export class ResultReader extends SessionClient {
  readonly peer = "a sink"
  private readonly reader: ReaderParts
  /** Results that wait for a batch of the store, oldest first. */
  private readonly held: Array<{ readonly batch: number; readonly taken: ReadonlyArray<Taken> }> = []

  constructor(parts: ReaderParts) {
    const socket = new PacketSocket()
    const { arena, memory, scheduler } = parts.services
    // Results are no traffic of clients, so the counters of the broker do not get them.
    super("rule reader", new Outlet(socket, scheduler, arena, new Counters(), bytesPerTurn, memory), parts)
    socket.drained = () => {
      if (this.ended) return
      this.outlet.drained()
      this.session?.wake()
    }
    socket.acknowledge = (packetIdentifier) => this.session?.acknowledge(packetIdentifier | PacketType.Puback << 24)
    // A damaged result must not block the others.
    socket.damaged = (done, bytes) => {
      if (this.ended) return
      parts.damaged(bytes)
      done()
    }
    socket.take = (taken) => {
      if (this.ended) return
      this.held.push({ batch: this.session instanceof RuleSession ? this.session.qos2Batch : 0, taken })
      this.handOn()
    }
    this.reader = parts
    this.receiveMaximum = parts.window
    this.openSession()
  }

  protected receive(): void {
    this.takeEvents()
    if (!this.ended) this.handOn()
  }

  /** While the store fails, results do not wait for it, because writing them to the sink may free a full disk. */
  private handOn(): void {
    const { journal } = this.services
    for (let next = this.held[0]; next !== undefined; next = this.held[0]) {
      if (next.batch > journal.committed && journal.failing === null) return journal.wait(this)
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
    limitQueue(this.parts)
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
