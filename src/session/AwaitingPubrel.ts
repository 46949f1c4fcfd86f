// The packet identifiers of QoS 2 messages from the client that were published and wait for PUBREL. The set belongs to
// the session, so that it recognises a duplicate after a reconnect. The attached connection reads and writes it.
// Invariant: a message whose identifier is in the set was published exactly once [MQTT-4.3.3-2] [MQTT5-4.3.3-10].
import type { DurableState } from "./DurableState.ts"

/**
 * The set keeps the arrival time of this many identifiers. Further identifiers share one arrival time and take one bit
 * each, 8 KiB at most.
 */
const timedAtMost = 256

export class AwaitingPubrel {
  private readonly durable: DurableState | null
  // A packet identifier and its arrival time in ms have the same index in the two arrays. There is no order. For a few
  // entries that change all the time, a search is faster than a Map.
  private readonly identifiers: Array<number> = []
  private readonly times: Array<number> = []
  private bits: Uint32Array | undefined = undefined
  private bitCount = 0
  /** The time when the last identifier of `bits` came, in ms. */
  private bitsSince = 0
  /** The batch of the store that has the last change of this set. 0: there was none. */
  changedIn = 0

  constructor(durable: DurableState | null = null) {
    this.durable = durable
  }

  /** True if the identifiers outlive the process. */
  get isDurable(): boolean {
    return this.durable !== null
  }

  get size(): number {
    return this.identifiers.length + this.bitCount
  }

  has(packetIdentifier: number): boolean {
    return this.identifiers.includes(packetIdentifier) || (this.bits !== undefined && this.hasBit(packetIdentifier))
  }

  /** The identifier must not be in the set. */
  add(packetIdentifier: number, now: number): void {
    this.keep(packetIdentifier, now)
    this.record(packetIdentifier, now)
  }

  /** Takes the identifiers that the store has from before a restart. */
  restore(exchanges: ReadonlyArray<{ readonly packetIdentifier: number; readonly since: number }>): void {
    for (const { packetIdentifier, since } of exchanges.toSorted((a, b) => a.since - b.since)) {
      if (!this.removeTimed(packetIdentifier)) this.clearBit(packetIdentifier)
      this.keep(packetIdentifier, since)
    }
  }

  /** Takes the identifiers that another node has for this session. */
  takeOver(exchanges: ReadonlyArray<{ readonly packetIdentifier: number; readonly since: number }>): void {
    this.restore(exchanges)
    for (const { packetIdentifier, since } of exchanges) this.record(packetIdentifier, since)
  }

  toArray(): ReadonlyArray<{ readonly packetIdentifier: number; readonly since: number }> {
    const timed = this.identifiers.map((packetIdentifier, at) => ({ packetIdentifier, since: this.times[at] ?? 0 }))
    timed.sort((a, b) => a.since - b.since)
    return [...timed, ...this.bitIdentifiers().map((packetIdentifier) => ({ packetIdentifier, since: this.bitsSince }))]
  }

  /** Returns false if no such exchange is open. */
  release(packetIdentifier: number): boolean {
    if (!this.removeTimed(packetIdentifier) && !this.clearBit(packetIdentifier)) return false
    this.record(packetIdentifier, 0)
    return true
  }

  /**
   * Forgets exchanges that began before `before` (ms) and returns their number. Identifiers that share one time are
   * forgotten together.
   */
  expire(before: number): number {
    const expired = this.bitsSince < before ? this.bitIdentifiers() : []
    expired.push(...this.identifiers.filter((_, at) => (this.times[at] ?? 0) < before))
    for (const packetIdentifier of expired) this.release(packetIdentifier)
    return expired.length
  }

  private record(packetIdentifier: number, since: number): void {
    if (this.durable !== null) this.changedIn = this.durable.awaitingPubrel(packetIdentifier, since)
  }

  private keep(packetIdentifier: number, since: number): void {
    if (this.identifiers.length < timedAtMost) {
      this.identifiers.push(packetIdentifier)
      this.times.push(since)
      return
    }
    this.bits ??= new Uint32Array(65_536 / 32)
    const word = packetIdentifier >>> 5
    this.bits[word] = (this.bits[word] ?? 0) | (1 << (packetIdentifier & 31))
    this.bitCount++
    this.bitsSince = Math.max(this.bitsSince, since)
  }

  /** The last entry moves to the free position. */
  private removeTimed(packetIdentifier: number): boolean {
    const { identifiers, times } = this
    const at = identifiers.indexOf(packetIdentifier)
    if (at < 0) return false
    identifiers[at] = identifiers[identifiers.length - 1] ?? 0
    times[at] = times[times.length - 1] ?? 0
    identifiers.pop()
    times.pop()
    return true
  }

  private hasBit(packetIdentifier: number): boolean {
    return ((this.bits?.[packetIdentifier >>> 5] ?? 0) & (1 << (packetIdentifier & 31))) !== 0
  }

  private clearBit(packetIdentifier: number): boolean {
    const { bits } = this
    if (bits === undefined || !this.hasBit(packetIdentifier)) return false
    const word = packetIdentifier >>> 5
    bits[word] = (bits[word] ?? 0) & ~(1 << (packetIdentifier & 31))
    if (--this.bitCount === 0) this.bits = undefined
    return true
  }

  private bitIdentifiers(): Array<number> {
    const identifiers: Array<number> = []
    this.bits?.forEach((word, index) => {
      for (let bit = 0; word !== 0 && bit < 32; bit++) if ((word & (1 << bit)) !== 0) identifiers.push(index * 32 + bit)
    })
    return identifiers
  }
}
