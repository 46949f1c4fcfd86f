// The packet identifiers of QoS 2 messages from the client that were published and wait for PUBREL, each with the digest
// of its message. The set belongs to the session, so that it recognises a duplicate after a reconnect. The attached
// connection reads and writes it. An exchange that an earlier connection has begun is a leftover.
// Invariant: a message whose identifier is in the set was published exactly once [MQTT-4.3.3-2] [MQTT5-4.3.3-10].
import type { AwaitedPubrel } from "../../store/Engine.ts"
import { type DigestBudget, pageSize } from "./DigestBudget.ts"
import type { DurableState } from "./DurableState.ts"

/** The digest of an exchange for which there was no memory. */
export const unknownDigest = 0
/** The digest of an exchange that was stored without one. */
export const unrecordedDigest = 2
export const isPlaceholder = (digest: number): boolean => digest === unknownDigest || digest === unrecordedDigest

/** This many exchanges have their own arrival time. Further ones are kept in an `Overflow`. */
const timedAtMost = 256

/** The arrival time of a leftover. */
const leftover = -1

export class AwaitingPubrel {
  private readonly durable: DurableState | null
  private readonly budget: DigestBudget
  // A packet identifier, its digest and its arrival time in ms have the same index in the three arrays. There is no
  // order. For a few entries that change all the time, a search is faster than a Map.
  private readonly identifiers: Array<number> = []
  private readonly digests: Array<number> = []
  private readonly times: Array<number> = []
  private timedLeftovers = 0
  private overflow: Overflow | undefined = undefined
  /** The identifiers whose last message was refused. They are not stored. */
  private refused: IdentifierSet | undefined = undefined
  /** The batch of the store that has the last change of this set. 0: there was none. */
  changedIn = 0

  constructor(durable: DurableState | null, budget: DigestBudget) {
    this.durable = durable
    this.budget = budget
  }

  /** True if the identifiers outlive the process. */
  get isDurable(): boolean {
    return this.durable !== null
  }

  get size(): number {
    return this.identifiers.length + (this.overflow?.all.size ?? 0)
  }

  /** The exchanges of the present connection. Leftovers do not count against its quota (MQTT 5, section 4.9). */
  get open(): number {
    return this.size - this.timedLeftovers - (this.overflow?.leftovers.size ?? 0)
  }

  /** Undefined: the identifier does not wait. */
  digestOf(packetIdentifier: number): number | undefined {
    const at = this.identifiers.indexOf(packetIdentifier)
    return at >= 0 ? this.digests[at] : this.overflow?.digestOf(packetIdentifier)
  }

  isLeftover(packetIdentifier: number): boolean {
    const at = this.identifiers.indexOf(packetIdentifier)
    return at >= 0 ? this.times[at] === leftover : this.overflow?.leftovers.has(packetIdentifier) === true
  }

  /** The identifier must not be in the set. */
  add(packetIdentifier: number, digest: number, now: number): void {
    this.keep(packetIdentifier, digest, now)
    this.record(packetIdentifier, digest)
    this.forgetRefusal(packetIdentifier)
  }

  /** The client has repeated the message of a leftover, so the exchange belongs to the present connection. */
  resume(packetIdentifier: number, digest: number, now: number): void {
    this.remove(packetIdentifier)
    this.keep(packetIdentifier, digest, now)
  }

  /**
   * Makes all exchanges leftovers. If there are more than `limit`, it first forgets those that the last connection has
   * not resumed either, and returns their number.
   */
  beginConnection(limit: number): number {
    const dropped = this.size > limit ? this.releaseAll(this.select(true, Infinity)) : 0
    this.times.fill(leftover)
    this.timedLeftovers = this.times.length
    this.overflow?.leftovers.copy(this.overflow.all)
    return dropped
  }

  /** Takes the identifiers that the store has from before a restart. */
  restore(exchanges: ReadonlyArray<AwaitedPubrel>): void {
    for (const { digest, packetIdentifier } of exchanges) {
      this.remove(packetIdentifier)
      this.keep(packetIdentifier, digest, 0)
    }
  }

  /** Takes the identifiers that another node has for this session. */
  takeOver(exchanges: ReadonlyArray<AwaitedPubrel>): void {
    this.restore(exchanges)
    for (const { digest, packetIdentifier } of exchanges) this.record(packetIdentifier, digest)
  }

  toArray(): ReadonlyArray<AwaitedPubrel> {
    return this.all().map((packetIdentifier) => ({
      packetIdentifier,
      digest: this.digestOf(packetIdentifier) ?? unknownDigest
    }))
  }

  /** Returns false if no such exchange is open. */
  release(packetIdentifier: number): boolean {
    if (!this.remove(packetIdentifier)) return false
    this.record(packetIdentifier, null)
    return true
  }

  /** The message with this identifier gets a PUBREC that refuses it. */
  refuse(packetIdentifier: number): void {
    this.release(packetIdentifier)
    this.refused ??= new IdentifierSet()
    this.refused.add(packetIdentifier)
  }

  isRefused(packetIdentifier: number): boolean {
    return this.refused?.has(packetIdentifier) === true
  }

  forgetRefusal(packetIdentifier: number): void {
    if (this.refused?.delete(packetIdentifier) === true && this.refused.size === 0) this.refused = undefined
  }

  /**
   * Forgets the exchanges of the present connection that began before `before` (ms), and returns their number.
   * Identifiers that share one time are forgotten together.
   */
  expire(before: number): number {
    return this.releaseAll(this.select(false, before))
  }

  clear(): void {
    this.releaseAll(this.all())
  }

  /** The session has left this node's memory. */
  close(): void {
    this.overflow?.dropDigests()
  }

  private all(): ReadonlyArray<number> {
    return [...this.identifiers, ...this.overflow?.all ?? []]
  }

  /** Returns the leftovers or the other exchanges, as far as they began before `before`. */
  private select(leftovers: boolean, before: number): ReadonlyArray<number> {
    const { overflow, times } = this
    const timed = this.identifiers.filter((_, at) =>
      (times[at] === leftover) === leftovers && (times[at] ?? 0) < before
    )
    if (overflow === undefined || overflow.since >= before) return timed
    return timed.concat([...overflow.all].filter((identifier) => overflow.leftovers.has(identifier) === leftovers))
  }

  private releaseAll(packetIdentifiers: ReadonlyArray<number>): number {
    for (const packetIdentifier of packetIdentifiers) this.release(packetIdentifier)
    return packetIdentifiers.length
  }

  private record(packetIdentifier: number, digest: number | null): void {
    if (this.durable !== null) this.changedIn = this.durable.awaitingPubrel(packetIdentifier, digest)
  }

  private keep(packetIdentifier: number, digest: number, now: number): void {
    if (this.identifiers.length < timedAtMost) {
      this.identifiers.push(packetIdentifier)
      this.digests.push(digest)
      this.times.push(now)
    } else (this.overflow ??= new Overflow(this.budget)).add(packetIdentifier, digest, now)
  }

  /** The last entry moves to the free position. */
  private remove(packetIdentifier: number): boolean {
    const { digests, identifiers, overflow, times } = this
    const at = identifiers.indexOf(packetIdentifier)
    if (at < 0) {
      if (overflow === undefined || !overflow.delete(packetIdentifier)) return false
      if (overflow.all.size === 0) this.overflow = undefined
      return true
    }
    if (times[at] === leftover) this.timedLeftovers--
    const last = identifiers.length - 1
    identifiers[at] = identifiers[last] ?? 0
    digests[at] = digests[last] ?? 0
    times[at] = times[last] ?? 0
    identifiers.pop()
    digests.pop()
    times.pop()
    return true
  }
}

/** The exchanges of a client with a large window. They share one arrival time. */
class Overflow {
  readonly all = new IdentifierSet()
  readonly leftovers = new IdentifierSet()
  /** The time when the last identifier came, in ms. */
  since = 0
  private readonly pages = new Map<number, { readonly digests: Int32Array; used: number }>()
  private readonly budget: DigestBudget

  constructor(budget: DigestBudget) {
    this.budget = budget
  }

  digestOf(packetIdentifier: number): number | undefined {
    if (!this.all.has(packetIdentifier)) return undefined
    return this.pages.get(pageOf(packetIdentifier))?.digests[packetIdentifier % pageSize] ?? unknownDigest
  }

  add(packetIdentifier: number, digest: number, now: number): void {
    this.all.add(packetIdentifier)
    this.since = Math.max(this.since, now)
    if (digest === unknownDigest) return
    let page = this.pages.get(pageOf(packetIdentifier))
    if (page === undefined) {
      const digests = this.budget.take()
      if (digests === undefined) return
      this.pages.set(pageOf(packetIdentifier), page = { digests, used: 0 })
    }
    page.digests[packetIdentifier % pageSize] = digest
    page.used++
  }

  delete(packetIdentifier: number): boolean {
    if (!this.all.delete(packetIdentifier)) return false
    this.leftovers.delete(packetIdentifier)
    const page = this.pages.get(pageOf(packetIdentifier))
    if (page === undefined || page.digests[packetIdentifier % pageSize] === unknownDigest) return true
    page.digests[packetIdentifier % pageSize] = unknownDigest
    if (--page.used > 0) return true
    this.pages.delete(pageOf(packetIdentifier))
    this.budget.giveBack(1)
    return true
  }

  dropDigests(): void {
    this.budget.giveBack(this.pages.size)
    this.pages.clear()
  }
}

const pageOf = (packetIdentifier: number): number => Math.floor(packetIdentifier / pageSize)

/** One bit for each packet identifier: 8 KiB. */
class IdentifierSet {
  size = 0
  private readonly bits = new Uint32Array(65_536 / 32)

  has(identifier: number): boolean {
    return ((this.bits[identifier >>> 5] ?? 0) & (1 << (identifier & 31))) !== 0
  }

  add(identifier: number): void {
    if (this.has(identifier)) return
    this.flip(identifier)
    this.size++
  }

  delete(identifier: number): boolean {
    if (!this.has(identifier)) return false
    this.flip(identifier)
    this.size--
    return true
  }

  copy(other: IdentifierSet): void {
    this.bits.set(other.bits)
    this.size = other.size
  }

  *[Symbol.iterator](): Iterator<number> {
    for (const [index, word] of this.bits.entries()) {
      for (let bit = 0; word !== 0 && bit < 32; bit++) if ((word & (1 << bit)) !== 0) yield index * 32 + bit
    }
  }

  private flip(identifier: number): void {
    this.bits[identifier >>> 5] = (this.bits[identifier >>> 5] ?? 0) ^ (1 << (identifier & 31))
  }
}
