// Loop prevention and deduplication for bridges. Adds a mark (mqtt/bridgeMark.ts) to messages that go to other brokers.
// It uses incoming marks to recognise messages that were here before. So messages never loop, nor arrive twice under
// one topic, however the brokers are connected. Plain code that runs only for messages of bridges.
// A message gets its number once, so all its copies have the same number. A mark only suppresses a message
// with the same payload, and nobody knows it before the message exists. Each copy that is dropped is counted and
// traced. A message that was refused, or that the store has lost, is not remembered.
import { randomBytes, randomFillSync, randomInt } from "node:crypto"
import { fnv1a, mixed } from "../../base/std/hash.ts"
import { invariant } from "../../base/std/invariant.ts"
import type { ClientEvents } from "../../metrics/ClientEvents.ts"
import type { Counters } from "../../metrics/Counters.ts"
import {
  blankHash,
  fittingMark,
  type Mark,
  MarkTrail,
  maxVisits,
  seal,
  seriesLength,
  type Visit
} from "../../mqtt/bridgeMark.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { Journal } from "../../store/Journal.ts"
import type { Marks } from "../router/Router.ts"

export interface BridgeMarksParts {
  /**
   * Returns the current and the former names of this broker or cluster. It is called on first use and after `renamed`.
   */
  readonly names: () => { readonly current: string; readonly former: ReadonlyArray<string> }
  readonly journal: Pick<Journal, "announce" | "committed">
  readonly counters: Pick<Counters, "messages_bridged_repeated_total">
  readonly history: Pick<ClientEvents, "droppedFrom">
  /** How many messages are remembered. */
  readonly capacity: number
}

/** A message that was accepted, but whose batch is not committed yet. */
interface Uncommitted {
  readonly mark: Mark
  readonly fingerprint: number
  readonly message: Message
  readonly batch: number
}

/** An incoming way, as this broker sees it. */
interface Way {
  /** The earlier visits to this broker. */
  readonly ownVisits: ReadonlyArray<Visit>
  /** The same way with this broker added. */
  readonly longer: MarkTrail
}

const wentRound = `it has crossed this broker under ${maxVisits} other topics, so it goes round in a loop`
const cameBack = "it is a duplicate of a message that has crossed this broker before"
const arrivedBefore = "it is a duplicate of a message that a bridge has brought before"

export class BridgeMarks implements Marks {
  /** The configured bridges set this function. */
  concernsOthers: ((topic: string) => boolean) | null = null
  private readonly parts: BridgeMarksParts
  private readonly series = randomBytes(seriesLength).toString("base64url").slice(0, seriesLength)
  private readonly secret = randomInt(0, 0xffff_ffff)
  private readonly seen: SeenMessages
  /** Oldest first. */
  private uncommitted: Array<Uncommitted> = []
  private number = 0
  /** Random numbers for the next messages. */
  private readonly salts = new Int32Array(256)
  /** The way of messages that begin here. */
  private own: MarkTrail | undefined = undefined
  /** A way lists the brokers that a message has crossed. */
  private ways = new WeakMap<MarkTrail, Way>()

  constructor(parts: BridgeMarksParts) {
    this.parts = parts
    this.seen = new SeenMessages(parts.capacity)
  }

  mark(message: Message): void {
    if (message.mark !== undefined) return
    const { salts } = this
    const trail = this.own ??= new MarkTrail(this.series, ` ${blankHash}${this.ownName}`)
    if (this.number % salts.length === 0) randomFillSync(salts)
    const salt = salts[this.number % salts.length] as number
    const topics = [fnv1a(message.topic)]
    seal(message.mark = { trail, topics, number: ++this.number, salt, high: 0, low: 0 }, message)
  }

  enter(message: Message, batch: number, isChanged: boolean): boolean {
    const { mark } = message
    if (mark === undefined) return true
    const { longer, ownVisits } = this.wayOf(mark.trail)
    const topic = fnv1a(message.topic)
    for (const { topicIndex } of ownVisits) {
      if (topicIndex === undefined || mark.topics[topicIndex] === topic) return this.repeated(message, cameBack)
    }
    if (ownVisits.length >= maxVisits) return this.repeated(message, wentRound)
    if (this.uncommitted.length > 0) this.forgetLost()
    // The decoder has bound the mark to the payload that arrived. So a plugin may change each copy in another way.
    const fingerprint = this.fingerprintOf(mark, message)
    if (!this.seen.add(mark, fingerprint, message)) return this.repeated(message, arrivedBefore)
    // Messages with QoS 0 are not stored.
    if (message.qos > 0 && batch > this.parts.journal.committed) {
      // Only a commit shortens the list, and the message may need none.
      if (batch !== this.batch) this.parts.journal.announce(false)
      this.uncommitted.push({ mark, fingerprint, message, batch })
    }
    mark.trail = longer
    mark.topics = [...mark.topics, topic]
    if (isChanged) seal(mark, message)
    return true
  }

  enterFromNode(message: Message): boolean {
    const { mark } = message
    // Messages that begin in this cluster have crossed no other broker.
    if (mark === undefined || mark.trail.visits.length < 2) return true
    // Nobody has checked the seal if the message comes over HTTP.
    if ((message.mark = fittingMark(mark, message)) === undefined) return true
    return this.seen.add(mark, this.fingerprintOf(mark, message), message) || this.repeated(message, arrivedBefore)
  }

  get ownName(): string {
    return this.parts.names().current
  }

  isOwnName(name: string): boolean {
    const { current, former } = this.parts.names()
    return name === current || former.includes(name)
  }

  get batch(): number {
    return this.uncommitted.at(-1)?.batch ?? 0
  }

  /** The names of this broker may have changed. */
  renamed(): void {
    this.own = undefined
    this.ways = new WeakMap()
  }

  /** The secret keeps a client from finding another topic or payload with the same fingerprint. */
  private fingerprintOf({ high, low, salt }: Mark, { topic }: Message): number {
    return mixed(mixed(mixed(fnv1a(topic, this.secret) ^ salt) ^ high) ^ low)
  }

  private repeated({ publisher, topic }: Message, reason: string): false {
    const { counters, history } = this.parts
    counters.messages_bridged_repeated_total++
    history.droppedFrom(publisher, topic, reason)
    return false
  }

  private wayOf(trail: MarkTrail): Way {
    const known = this.ways.get(trail)
    if (known !== undefined) return known
    const way = {
      ownVisits: trail.visits.filter(({ name }) => this.isOwnName(name)),
      longer: new MarkTrail(trail.series, `${trail.path} ${blankHash}${this.ownName}`)
    }
    this.ways.set(trail, way)
    return way
  }

  /** A withdrawn message must not count as seen, because its publisher will send it again. */
  private forgetLost(): void {
    const { committed } = this.parts.journal
    const { uncommitted } = this
    let done = 0
    for (const { batch, fingerprint, mark, message } of uncommitted) {
      if (batch > committed) break
      if (message.recorded?.withdrawn === true) this.seen.forget(mark, fingerprint, message)
      done++
    }
    if (done > 0) this.uncommitted = uncommitted.slice(done)
  }
}

// --- deduplication ---------------------------------------------------------------------------------------------------
// Remembers which messages have come over bridges, so that a copy is recognised days later. A message is known by its
// series, its number and a fingerprint of its content. The numbers of a series follow each other, so a message takes
// four bytes. Plain state of BridgeMarks.
// Invariants: the memory is bounded. A publisher writes only into its own blocks, and above the limit the publishers
// with most blocks lose theirs first. So invented marks of one client do not push out those of others.

const blockSize = 1_024
/**
 * A message may come under several topics, because the mappings of two bridges differ. This is the number of
 * fingerprints that one publisher can leave for a number.
 */
const layers = 4
/** A publisher keeps this part of all blocks as long as another one has more. */
const safeShare = 1 / 16

/** The entries of one publisher for `blockSize` numbers of a series. An entry is 0 or `entryOf`. */
interface Block {
  readonly range: string
  readonly holder: PublisherBlocks
  readonly entries: Int32Array
}

interface PublisherBlocks {
  readonly publisher: string
  /** Oldest first. */
  readonly blocks: Set<Block>
}

type Copy = Pick<Message, "publisher" | "qos" | "retain">

/** The two lowest bits of an entry say how the message came. */
const acknowledged = 1
const retained = 2
const how = acknowledged | retained

/** An entry is never 0. */
const entryOf = (fingerprint: number, { qos, retain }: Copy): number =>
  (fingerprint & ~how || how + 1) | (qos === 0 ? 0 : acknowledged) | (retain ? retained : 0)

const noBlocks: ReadonlyArray<Block> = []

export class SeenMessages {
  private readonly ranges = new Map<string, ReadonlyArray<Block>>()
  private readonly holders = new Map<string, PublisherBlocks>()
  /** Oldest first. */
  private readonly blocks = new Set<Block>()
  /** The holders that have more than `safeShare`. */
  private readonly large = new Set<PublisherBlocks>()
  private readonly maxBlocks: number
  // Most messages belong to the same range as the one before.
  private lastSeries = ""
  private lastIndex = -1
  private lastRange = ""

  constructor(capacity: number) {
    this.maxBlocks = Math.max(layers, Math.ceil(capacity / blockSize))
  }

  /** Returns false if the message was seen before, and remembers it otherwise. */
  add(mark: Mark, fingerprint: number, copy: Copy): boolean {
    const range = this.rangeOf(mark)
    const at = mark.number % blockSize
    const entry = entryOf(fingerprint, copy)
    let own = 0
    let free: Int32Array | undefined
    for (const { entries, holder } of this.ranges.get(range) ?? noBlocks) {
      const known = entries[at] as number
      // A copy with QoS 0 may have been dropped on its way to a subscriber, and one without RETAIN was not kept. So a
      // copy that promises more still counts as new.
      if ((known | how) === (entry | how) && (known & entry) === entry) return false
      if (holder.publisher !== copy.publisher) continue
      own++
      if (known === 0) free ??= entries
    }
    if (free === undefined && own < layers) free = this.makeBlock(range, copy.publisher)
    if (free !== undefined) free[at] = entry
    return true
  }

  /** Forgets a message that the broker has refused after `add`. */
  forget(mark: Mark, fingerprint: number, copy: Copy): void {
    const at = mark.number % blockSize
    const entry = entryOf(fingerprint, copy)
    for (const { entries } of this.ranges.get(this.rangeOf(mark)) ?? noBlocks) {
      if (entries[at] === entry) entries[at] = 0
    }
  }

  private rangeOf({ number, trail: { series } }: Mark): string {
    const index = Math.floor(number / blockSize)
    if (index === this.lastIndex && series === this.lastSeries) return this.lastRange
    this.lastSeries = series
    this.lastIndex = index
    return this.lastRange = `${series}${index}`
  }

  private makeBlock(range: string, publisher: string): Int32Array {
    const entries = this.blocks.size < this.maxBlocks ? new Int32Array(blockSize) : this.freeOne().fill(0)
    const holder = this.holders.get(publisher) ?? { publisher, blocks: new Set() }
    const block = { range, holder, entries }
    this.holders.set(publisher, holder)
    this.ranges.set(range, [...this.ranges.get(range) ?? noBlocks, block])
    this.blocks.add(block)
    invariant(this.blocks.size <= this.maxBlocks, "the memory of seen messages is bounded")
    holder.blocks.add(block)
    if (this.isLarge(holder)) this.large.add(holder)
    return entries
  }

  private isLarge({ blocks }: PublisherBlocks): boolean {
    return blocks.size > Math.max(1, this.maxBlocks * safeShare)
  }

  /** Forgets the oldest block of the largest holder, or the oldest of all if none is large. Returns its memory. */
  private freeOne(): Int32Array {
    let largest: PublisherBlocks | undefined
    for (const holder of this.large) if (holder.blocks.size > (largest?.blocks.size ?? 0)) largest = holder
    const [block] = largest?.blocks ?? this.blocks
    if (block === undefined) return new Int32Array(blockSize)
    const { entries, holder, range } = block
    const others = (this.ranges.get(range) ?? noBlocks).filter((one) => one !== block)
    if (others.length === 0) this.ranges.delete(range)
    else this.ranges.set(range, others)
    this.blocks.delete(block)
    holder.blocks.delete(block)
    if (!this.isLarge(holder)) this.large.delete(holder)
    if (holder.blocks.size === 0) this.holders.delete(holder.publisher)
    return entries
  }
}
