// Decides when a bridge gives up on a connection. A response can wait behind a long transfer in either direction, so
// the time limit counts silence. A message has to be acknowledged only after it has arrived, which the response to a
// later PINGREQ proves. Plain state of one RemoteConnection. All times are in ms.
import { progressAfter, slowestBytesPerSecond } from "../../broker/connection/takeFrames.ts"
import type { OutletSocket } from "../../broker/session/outgoing/Outlet.ts"

/** The kernel and proxies take bytes that have not crossed the link yet. This many get the time limit once more. */
const hiddenBytes = 128 * 1024

/** Each connection that has timed out multiplies that extra time for the next one, because a buffer can be larger. */
const patienceGrowth = 4
const maxTimeouts = 3

/** A PINGRESP may wait behind the largest packet and this many further bytes. */
const maxBytesAhead = 16 * 1024 * 1024

const backlogBytesPerSecond = 1_000

interface Ping {
  readonly at: number
  readonly written: number
  readonly received: number
}

export interface ProgressLimits {
  readonly answerTimeoutMillis: number
  /** The number of connections before this one that have ended in silence. */
  readonly timeouts: number
  readonly maximumPacketSize: number
}

/** It is also the socket of the connection's outlet, so that it can count the bytes. */
export class LinkProgress implements OutletSocket {
  /** When the socket has last sent a slice of a backlog, or the remote broker has last acknowledged a message. */
  sentAt = 0
  private receivedAt = 0
  private readonly socket: OutletSocket
  private readonly limits: ProgressLimits
  private written = 0
  private received = 0
  /** The written bytes that have arrived for sure. */
  private confirmed = 0
  private readonly pings: Array<Ping> = []
  /** The messages that were sent before `before` had arrived at `at`. */
  private arrival = { before: 0, at: 0 }
  /** When the last PINGREQ that has its response was sent. */
  private provenAt = 0

  constructor(socket: OutletSocket, limits: ProgressLimits) {
    this.socket = socket
    this.limits = limits
  }

  get bufferedBytes(): number {
    return this.socket.bufferedBytes
  }

  write(buffer: Buffer, start: number, end: number, tailBytes?: number): boolean {
    this.written += end - start
    return this.socket.write(buffer, start, end, tailBytes)
  }

  limitUnsent(bytes: number): void {
    this.socket.limitUnsent?.(bytes)
  }

  get awaitsPingresp(): boolean {
    return this.pings.length > 0
  }

  /** Small packets can delay a response only if they come without a break, so they have to come faster. */
  onBytes(bytes: number, isOfLargePacket: boolean, now: number): void {
    const rate = isOfLargePacket ? slowestBytesPerSecond.connected : backlogBytesPerSecond
    this.received += bytes
    this.receivedAt = progressAfter(this.receivedAt, bytes, rate, now)
  }

  /** A response has arrived, or the bridge itself has stopped reading. */
  onHeard(now: number): void {
    this.receivedAt = now
  }

  onPing(now: number): void {
    this.pings.push({ at: now, written: this.written, received: this.received })
  }

  /** Returns when its PINGREQ was sent. `oldestAt` is when the oldest unacknowledged message was sent, or Infinity. */
  onPingresp(oldestAt: number, now: number): number | undefined {
    const ping = this.pings.shift()
    if (ping === undefined) return undefined
    this.onHeard(now)
    this.confirmed = ping.written
    this.provenAt = ping.at
    if (!this.hasArrived(oldestAt)) this.arrival = { before: ping.at, at: now }
    return ping.at
  }

  /** True if a PINGREQ should prove that the oldest message has arrived, or that no acknowledgement is on its way. */
  wantsProof(oldestAt: number, now: number): boolean {
    const { answerTimeoutMillis: limit } = this.limits
    return !this.awaitsPingresp &&
      (this.hasArrived(oldestAt) ? now - this.arrival.at >= limit : now - oldestAt >= limit / 4)
  }

  /** True if the remote broker has had the oldest unacknowledged message for the whole time limit. */
  isUnacknowledged(oldestAt: number): boolean {
    return this.hasArrived(oldestAt) && this.provenAt - this.arrival.at >= this.limits.answerTimeoutMillis
  }

  /** True if a response is due and the link has made no progress for too long. */
  isSilent(oldestAt: number, now: number): boolean {
    const { answerTimeoutMillis, maximumPacketSize, timeouts } = this.limits
    const [ping] = this.pings
    if (ping === undefined) return false
    const isIgnored = this.received - ping.received > maximumPacketSize + maxBytesAhead
    const since = Math.max(Math.min(ping.at, oldestAt), this.sentAt, isIgnored ? 0 : this.receivedAt)
    const hidden = Math.min(1, (this.written - this.confirmed) / hiddenBytes)
    return now - since >= answerTimeoutMillis * (1 + hidden * patienceGrowth ** Math.min(timeouts, maxTimeouts))
  }

  private hasArrived(sentAt: number): boolean {
    return sentAt < this.arrival.before
  }
}
