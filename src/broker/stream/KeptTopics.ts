// The topics that the logs of this node hold, as a tree with the last message of each. It is a cache in memory: passes
// in the background read each segment once, the newest first, and nothing of it is on the way of a message.
// A log stores an index of the blocks with these messages, so after a start the first pass skips all other blocks.
// A log deletes its oldest messages first. So a topic has left a log as soon as its last message there is deleted.
// Invariant: topics are added only while their estimated memory is below the limit.
import { Deferred, Effect, Option } from "effect"
import { inTimeSlices, type Steps } from "../../base/otp/inSlices.ts"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import type { ShareOwner } from "../../base/std/Shares.ts"
import { firstWhere } from "../../base/std/SortedMap.ts"
import { storeTrouble } from "../../store/alerts.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { Items, TopicChoice } from "./log/items.ts"
import type { Segment } from "./log/records.ts"
import type { BlockRange, SegmentReader } from "./log/SegmentReader.ts"
import { keptAt, type Span, type StreamLog } from "./log/StreamLog.ts"
import type { Sources } from "./reading/Sources.ts"
import { StreamMessage } from "./reading/StreamMessage.ts"
import type { Stream, StreamParts } from "./Stream.ts"
import { commonLevel, tenantOfLevel, TreeMemory } from "./TreeMemory.ts"

/** Each topic keeps this much of its last payload. */
export const shortValueBytes = 80
export const longestName = 1_024
export const maxLevels = 32

/** The estimated sizes of a level and of a value. The name and the start of the payload come on top. */
const levelBytes = 170
const valueBytes = 130
/** A request reads this much in a moment. More is read ahead, so small streams cost nothing while nobody looks. */
const readAheadBytes = 16 * 1024 * 1024
/** A pass that nobody waits for rests this many times as long as it works. */
const restFactor = 19
const longestRestMillis = 200
const timeoutMillis = 500
const keepMillis = 60 * 60_000
/** A full tree starts anew at this age, so that old topics do not keep new ones out. */
const renewMillis = 10 * 60_000
const blocksAtOnce = 16
const streamsAtOnce = 200
const itemsPerStep = 128
const anyClock = { toSteady: 0, correction: 0 }

/** The part of one log that the tree has read. */
interface ReadLog {
  readonly stream: Stream
  readonly log: StreamLog
  /** The messages below this offset are read. */
  end: number
  /** No value of the log has a lower offset or an earlier time. */
  readonly oldest: { offset: number; at: number }
}

/** The last message of a topic in one log. */
export interface KeptValue {
  readonly of: ReadLog
  offset: number
  /** Its block in its segment. 0 if it was read from the head. */
  block: number
  /** By the broker's clock. */
  at: number
  /** The start of the payload, with a character for each byte. */
  start: string
  bytes: number
  /** The value of the same topic in another log. */
  next: KeptValue | undefined
}

const isKept = ({ log, stream }: ReadLog, { at, offset }: ReadLog["oldest"]): boolean =>
  stream.logs.get(log.id) === log && offset >= log.row.expiredBefore && at >= stream.oldestAllowed

/** One level of a topic. */
export class KeptTopic {
  readonly level: string
  readonly parent: KeptTopic | undefined
  /** The time of the last message here or below, by the broker's clock. */
  lastAt = 0
  values: KeptValue | undefined = undefined
  /** Many levels have one child, and a Map for it would double their memory. */
  private below: Map<string, KeptTopic> | KeptTopic | undefined = undefined

  constructor(level: string, parent: KeptTopic | undefined) {
    this.level = level
    this.parent = parent
  }

  get childCount(): number {
    return this.below instanceof Map ? this.below.size : Number(this.below !== undefined)
  }

  get last(): KeptValue | undefined {
    let last: KeptValue | undefined
    for (let value = this.values; value !== undefined; value = value.next) {
      if (value.at > (last?.at ?? -Infinity) && isKept(value.of, value)) last = value
    }
    return last
  }

  child(level: string): KeptTopic | undefined {
    const { below } = this
    return below instanceof Map ? below.get(level) : below?.level === level ? below : undefined
  }

  /** The child for a part of a topic. An only child needs no new text. */
  childIn(topic: string, start: number, end: number): KeptTopic | undefined {
    const { below } = this
    if (below instanceof Map) return below.get(topic.slice(start, end))
    return below?.level.length === end - start && topic.startsWith(below.level, start) ? below : undefined
  }

  levels(): Iterable<string> {
    return this.below instanceof Map ? this.below.keys() : this.below === undefined ? [] : [this.below.level]
  }

  *all(): Iterable<KeptTopic> {
    yield this
    for (const level of this.levels()) yield* this.child(level)?.all() ?? []
  }

  add(level: string): KeptTopic {
    const [{ below }, child] = [this, new KeptTopic(level, this)]
    if (below === undefined) this.below = child
    else this.below = (below instanceof Map ? below : new Map([[below.level, below]])).set(level, child)
    return child
  }

  remove(level: string): void {
    if (this.below instanceof Map) this.below.delete(level)
    else this.below = undefined
  }
}

class Tree {
  readonly root = new KeptTopic("", undefined)
  readonly logs = new Map<StreamLog, ReadLog>()
  readonly madeAt: number
  readonly memory: TreeMemory<KeptTopic>
  wasFull = false
  private readonly isRemoved: Parts["isRemoved"]

  constructor(maxBytes: number, madeAt: number, isRemoved: Parts["isRemoved"]) {
    this.isRemoved = isRemoved
    this.memory = new TreeMemory(maxBytes, (node, tenant) => this.remove(node, tenant))
    this.madeAt = madeAt
  }

  /** `from` is the number of the first block. A damaged one is undefined. */
  *takeBlocks(of: ReadLog, segment: Segment, from: number, blocks: ReadonlyArray<Uint8Array | undefined>): Steps<void> {
    for (const [nth, bytes] of blocks.entries()) {
      if (bytes !== undefined) yield* this.take(of, new Items(bytes), segment, from + nth)
      yield
    }
  }

  /** Takes the items below the offset `end`. Those of one topic come in their order. */
  *take(of: ReadLog, items: Items, { behind, end, first }: Span, block = 0): Steps<void> {
    const { oldestAllowed } = of.stream
    for (let at = 0, seen = 1, run = 1; at < items.length; at = items.end(at), seen++, run++) {
      if (seen % itemsPerStep === 0) yield
      const [offset, next] = [first + items.index(at), items.end(at)]
      if (offset >= end) return
      if (next < items.length && first + items.index(next) < end && items.haveSameTopic(at, next)) continue
      const time = items.time(at) - behind
      const [topic, { payload, publisher }] = [items.topic(at), new StreamMessage(items, at, anyClock)]
      const isGone = time < oldestAllowed || this.isRemoved({ topic, publisher, receivedAt: time })
      const value = isGone ? undefined : this.valueOf(of, topic, time, run)
      run = 0
      if (value === undefined || value.offset > offset) continue
      const start = payload.toString("latin1", 0, shortValueBytes)
      this.memory.charge(tenantOfLevel(topic), start.length - value.start.length)
      value.start = start
      value.bytes = payload.length
      value.offset = offset
      value.block = block
      value.at = time
      noteAge(value)
    }
  }

  /** Finds or adds the value of a topic. Returns undefined if a limit keeps it and its `messages` out. */
  private valueOf(of: ReadLog, topic: string, time: number, messages: number): KeptValue | undefined {
    const { memory } = this
    const { isFull } = memory
    let node = this.nodeOf(topic, isFull)
    let value = valueIn(node?.values, of)
    if (node === undefined || value === undefined) {
      const tenant = tenantOfLevel(topic)
      this.wasFull ||= isFull
      if (isFull) node = this.makeRoom(topic, tenant) ? this.nodeOf(topic, false) : undefined
      if (node === undefined) return void memory.leaveOut(tenant, messages)
      value = node.values = { of, offset: -1, block: 0, at: time, start: "", bytes: 0, next: node.values }
      memory.charge(tenant, valueBytes)
    }
    for (let up: KeptTopic | undefined = node; up !== undefined && up.lastAt < time; up = up.parent) up.lastAt = time
    return value
  }

  private makeRoom(topic: string, tenant: ShareOwner): boolean {
    return this.memory.hasDonor(tenant, valueBytes) && !isTooLarge(topic) &&
      this.memory.makeRoom(tenant, valueBytes + shortValueBytes + sumOf(topic.split("/"), bytesOfLevel))
  }

  /** Removes a level without children. The tree has only the last message of each log, so only that counts as left out. */
  private remove({ level, parent, values }: KeptTopic, tenant: ShareOwner): void {
    parent?.remove(level)
    this.memory.charge(tenant, -bytesOfLevel(level))
    for (let value = values; value !== undefined; value = value.next) {
      this.memory.charge(tenant, -valueBytes - value.start.length)
      this.memory.leaveOut(tenant, 1)
    }
  }

  private nodeOf(topic: string, isFull: boolean): KeptTopic | undefined {
    let node = this.root
    for (let start = 0, end = 0; start <= topic.length; start = end + 1) {
      end = topic.indexOf("/", start)
      if (end < 0) end = topic.length
      let child = node.childIn(topic, start, end)
      if (child === undefined) {
        if (isFull || isTooLarge(topic)) return undefined
        child = node.add(topic.slice(start, end))
        if (this.isCommon(child)) this.memory.charge(undefined, bytesOfLevel(child.level))
        else this.memory.charge(tenantOfLevel(topic), bytesOfLevel(child.level), child)
      }
      node = child
    }
    return node
  }

  /** Stores a new index if the next start would have to read much without it. */
  *index(of: ReadLog): Steps<void> {
    const { log } = of
    const segments = log.segments.filter(({ end }) => end <= of.end)
    const unindexed = segments.filter(({ end }) => end > (log.index?.end ?? 0))
    if (this.wasFull || sumOf(unindexed, ({ bytes }) => bytes) <= readAheadBytes) return
    const blocks = new Map<number, Set<number>>()
    let seen = 0
    for (const { values } of this.root.all()) {
      if (++seen % itemsPerStep === 0) yield
      const value = valueIn(values, of)
      if (value === undefined || !isKept(of, value)) continue
      const segment = segments[firstWhere(segments, ({ end }) => end > value.offset)]
      if (segment !== undefined) getOrInsert(blocks, segment.first, () => new Set()).add(value.block)
    }
    if (of.stream.logs.get(log.id) === log) log.recordIndex({ end: segments.at(-1)?.end ?? 0, blocks })
  }

  /** Removes the topics that have left their logs. */
  *sweep(): Steps<void> {
    const all = [...this.logs.values()]
    if (all.every((of) => isKept(of, of.oldest))) return
    for (const { log, oldest, stream } of all) {
      oldest.offset = oldest.at = Infinity
      if (stream.logs.get(log.id) !== log) this.logs.delete(log)
    }
    yield* this.sweepBelow(this.root, undefined)
    this.memory.prune(isEmpty)
  }

  private isCommon({ level, parent }: KeptTopic): boolean {
    return parent === this.root && level === commonLevel
  }

  private *sweepBelow(parent: KeptTopic, ofParent: ShareOwner): Steps<number> {
    let lastAt = 0
    for (const level of parent.levels()) {
      const node = parent.child(level)
      if (node === undefined) continue
      const tenant = this.isCommon(parent) ? level || undefined : ofParent
      const below = node.childCount === 0 ? 0 : yield* this.sweepBelow(node, tenant)
      node.values = this.keptOf(node.values, tenant)
      node.lastAt = Math.max(below, node.last?.at ?? 0)
      lastAt = Math.max(lastAt, node.lastAt)
      if (isEmpty(node)) this.remove(node, tenant)
      yield
    }
    return lastAt
  }

  private keptOf(value: KeptValue | undefined, tenant: ShareOwner): KeptValue | undefined {
    if (value === undefined) return undefined
    value.next = this.keptOf(value.next, tenant)
    if (isKept(value.of, value)) {
      noteAge(value)
      return value
    }
    this.memory.charge(tenant, -valueBytes - value.start.length)
    return value.next
  }
}

const bytesOfLevel = (level: string): number => levelBytes + 2 * level.length

const isEmpty = (node: KeptTopic): boolean => node.values === undefined && node.childCount === 0

const isTooLarge = (topic: string): boolean =>
  topic.length > longestName || (topic.length >= maxLevels && topic.split("/", maxLevels + 1).length > maxLevels)

const valueIn = (value: KeptValue | undefined, of: ReadLog): KeptValue | undefined =>
  value === undefined || value.of === of ? value : valueIn(value.next, of)

/** The blocks of a segment that may have the last message of a topic, in ranges for one read each. */
const rangesOf = ({ index }: StreamLog, { blocks, end, first }: Segment): ReadonlyArray<BlockRange> => {
  const listed = index?.blocks.get(first)
  const isWhole = end > (index?.end ?? 0) || listed?.has(0) === true
  const ranges: Array<{ from: number; count: number }> = []
  for (let block = 1; block <= blocks && (isWhole || listed !== undefined); block++) {
    if (!isWhole && listed?.has(block) !== true) continue
    const last = ranges.at(-1)
    if (last !== undefined && last.from + last.count === block && last.count < blocksAtOnce) last.count++
    else ranges.push({ from: block, count: 1 })
  }
  return ranges
}

const noteAge = ({ at, of: { oldest }, offset }: KeptValue): void => {
  oldest.offset = Math.min(oldest.offset, offset)
  oldest.at = Math.min(oldest.at, at)
}

interface Parts extends Pick<StreamParts, "isRemoved" | "log" | "steadyNow"> {
  readonly streams: () => ReadonlyArray<Stream>
  /** The parts of tenants are not read ahead. */
  readonly ofTenants: () => Iterable<Stream>
  readonly segments: SegmentReader
  readonly fork: Sources["fork"]
}

interface Pass {
  readonly ended: Deferred.Deferred<void>
  /** A request has asked for it, so it does not rest. */
  isWanted: boolean
  /** A request has waited for it in vain, so further ones do not wait. */
  isLong: boolean
}

export class KeptTopics {
  /** `http.topic_tree_memory` */
  maxBytes = 0
  private readonly parts: Parts
  private tree: Tree | undefined = undefined
  private pass: Pass | undefined = undefined
  private askedAt = -Infinity
  private hasFailed = false

  constructor(parts: Parts) {
    this.parts = parts
  }

  get root(): KeptTopic | undefined {
    return this.tree?.root
  }

  leftOut(tenant?: string): number {
    return this.tree?.memory.leftOut(tenant) ?? 0
  }

  /** Brings the tree up to date. Returns false if that takes longer than a request may wait, or fails. */
  readonly refresh: Effect.Effect<boolean> = Effect.gen({ self: this }, function* () {
    const now = this.askedAt = this.parts.steadyNow()
    if (this.pass?.isLong === true) return false
    if (this.tree === undefined && this.parts.streams().length === 0) return true
    const awaitPass = Effect.suspend(() => {
      if (this.pass === undefined && this.tree?.wasFull && now - this.tree.madeAt > renewMillis) this.tree = undefined
      const pass = this.pass ?? this.startPass()
      pass.isWanted = true
      return Deferred.await(pass.ended)
    })
    // A pass that has begun earlier does not read the latest messages.
    const passes = this.pass === undefined ? awaitPass : Effect.andThen(awaitPass, awaitPass)
    if (Option.isSome(yield* Effect.timeoutOption(passes, timeoutMillis))) return !this.hasFailed
    if (this.pass !== undefined) this.pass.isLong = true
    return false
  })

  /** The next request reads the logs anew. */
  forget(): void {
    this.tree = undefined
  }

  onSecond(): void {
    if (this.pass !== undefined) return
    const streams = this.parts.streams()
    if (sumOf(streams, ({ bytes }) => bytes) <= readAheadBytes) {
      if (this.parts.steadyNow() - this.askedAt > keepMillis) this.tree = undefined
    } else if (!this.hasFailed) {
      const unread = streams.flatMap(({ logs }) => [...logs.values()].flatMap((log) => this.unreadOf(log)))
      if (sumOf(unread, ({ bytes }) => bytes) > readAheadBytes) this.startPass()
    }
  }

  /** Reads the whole message of a value. Returns undefined if it is deleted or damaged. */
  readonly read = Effect.fnUntraced(
    { self: this },
    function* (this: KeptTopics, topic: string, { of: { log }, offset }: KeptValue) {
      const { segments } = this.parts
      const choice = new TopicChoice(topic)
      const segment = log.segments[firstWhere(log.segments, ({ end }) => end > offset)]
      const found = segment === undefined
        ? log.head.select(choice, offset, offset + 1)
        : yield* segments.select(log, segment, choice, yield* segments.range(log, segment, choice))
      let nth = found.count - 1
      while (nth >= 0 && found.offset(nth) !== offset) nth--
      if (nth < 0) return undefined
      const to = new RecordWriter()
      found.copy(nth, to)
      return new StreamMessage(new Items(to.written()), 0, anyClock)
    }
  )

  private unreadOf(log: StreamLog): ReadonlyArray<Segment> {
    const read = this.tree?.logs.get(log)?.end ?? 0
    return log.segments.slice(firstWhere(log.segments, ({ end }) => end > read))
  }

  private startPass(): Pass {
    const { fork, log, steadyNow } = this.parts
    const pass = this.pass = { ended: Deferred.makeUnsafe<void>(), isWanted: false, isLong: false }
    const tree = this.tree ??= new Tree(this.maxBytes, steadyNow(), this.parts.isRemoved)
    this.hasFailed = false
    const fail = (reason: unknown) =>
      Effect.sync(() => {
        this.hasFailed = true
        log.warning("stream: its topics cannot be read for the topic tree", { reason: String(reason) }, storeTrouble)
      })
    const end = Effect.suspend(() => {
      this.pass = undefined
      return Deferred.succeed(pass.ended, undefined)
    })
    const work = Effect.gen(() => this.catchUp(tree, pass))
    fork(work.pipe(Effect.catch(fail), Effect.catchDefect(fail), Effect.ensuring(end)))
    return pass
  }

  private *catchUp(tree: Tree, pass: Pass): Effect.fn.Return<void, StoreFailure> {
    yield* inTimeSlices(tree.sweep())
    const ends = new Map<ReadLog, number>()
    const unread: Array<{ readonly of: ReadLog; readonly segment: Segment }> = []
    for (const [index, stream] of [...this.parts.streams(), ...this.parts.ofTenants()].entries()) {
      if (index % streamsAtOnce === streamsAtOnce - 1) yield* Effect.sleep(0)
      for (const log of [...stream.logs.values()]) {
        const oldest = { offset: Infinity, at: Infinity }
        const of = getOrInsert(tree.logs, log, () => ({ stream, log, end: 0, oldest }))
        const { head, headSpan, readableEnd: end } = log
        const from = Math.max(of.end, head.first)
        for (const segment of this.unreadOf(log)) unread.push({ of, segment })
        ends.set(of, Math.max(end, log.segmentsEnd))
        if (from >= Math.min(end, head.end)) continue
        yield* inTimeSlices(tree.take(of, new Items(head.bytesFrom(from)), { ...headSpan, end }))
      }
    }
    for (const { of, segment } of unread.sort((one, other) => keptAt(other.segment) - keptAt(one.segment))) {
      const last = { offset: segment.end - 1, at: keptAt(segment) }
      for (const { count, from } of rangesOf(of.log, segment)) {
        if (!isKept(of, last)) break
        const began = performance.now()
        const blocks = yield* this.parts.segments.read(of.log, segment, from, count)
        yield* inTimeSlices(tree.takeBlocks(of, segment, from, blocks))
        yield* Effect.sleep(pass.isWanted ? 0 : Math.min(longestRestMillis, restFactor * (performance.now() - began)))
      }
    }
    for (const [of, end] of ends) of.end = end
    for (const of of ends.keys()) yield* inTimeSlices(tree.index(of))
  }
}
