// All streams of this node. It gives them their settings, reads their logs back at the start, and opens cursors.
// docs/concepts/history.md describes what readers can rely on. Without a stream, nothing here is on the way of a
// message.
import { Effect } from "effect"
import type { Removals } from "../../access/removal/Removals.ts"
import { BinaryHeap } from "../../base/std/BinaryHeap.ts"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { invariant } from "../../base/std/invariant.ts"
import { firstWhere } from "../../base/std/SortedMap.ts"
import type { Settings } from "../../config/Settings.ts"
import { type TenantKey, tenantMountpoint } from "../../config/tenantNames.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Ledger } from "../../metrics/ledger/Ledger.ts"
import type { Owner } from "../../metrics/ledger/Owner.ts"
import { storeTrouble } from "../../store/alerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { type Loss, lossKind, readLoss } from "../../store/Loss.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import type { Subscriber } from "../router/Route.ts"
import type { Router } from "../router/Router.ts"
import { ownSubscription, type Subscription } from "../router/Subscription.ts"
import { historyDamaged } from "./alerts.ts"
import { KeptTopics } from "./KeptTopics.ts"
import { BlockStore } from "./log/BlockStore.ts"
import { blockKind, logKind, parseKey, partKey, runKind, seenLossKind, segmentKind } from "./log/records.ts"
import { readLogRecords, type RestoredLogs, restoreLogs } from "./log/restoreLogs.ts"
import { SegmentReader } from "./log/SegmentReader.ts"
import type { Span, StreamLog } from "./log/StreamLog.ts"
import { ReaderCounts } from "./ReaderCounts.ts"
import { LocalSource } from "./reading/LocalSource.ts"
import { Position } from "./reading/Position.ts"
import { Sources } from "./reading/Sources.ts"
import { type CursorOptions, StreamCursor } from "./reading/StreamCursor.ts"
import { Stream, type StreamParts } from "./Stream.ts"
import { StreamDirectory, type StreamTenants } from "./StreamDirectory.ts"
import { forever, type Start } from "./streamFilter.ts"
import { tenantOfStream } from "./tenantStreamNames.ts"
import { TenantStreams } from "./TenantStreams.ts"

export interface StreamsOptions extends Pick<StreamParts, "downtimes" | "now" | "onExpired" | "steadyNow"> {
  readonly node: string
  readonly router: Pick<Router, "others" | "subscribe" | "unsubscribe">
  readonly journal: Journal
  readonly engine: Pick<Engine, "readRecords"> | undefined
  readonly log: EventLog
  readonly ledger: Ledger
  readonly tenants: StreamTenants
  readonly removals: Pick<Removals, "hasTenants" | "hides">
  /** `queue.max_memory` in bytes. */
  readonly memoryLimit: number
  /** Runs the work in the background, at most until the broker ends. Returns a function that cancels it. */
  readonly fork: Sources["fork"]
}

export class Streams extends StreamDirectory {
  /** A cluster sets `now` to its own time. */
  readonly parts: StreamParts & { now: () => number }
  readonly local: LocalSource
  readonly sources: Sources
  readonly readers: ReaderCounts
  readonly topics: KeptTopics
  readonly ofTenants: TenantStreams
  /** The logs that are being copied into this store, by their ids. */
  readonly arriving = new Map<string, StreamLog>()
  private readonly options: StreamsOptions
  private readonly byName = new Map<string, Stream>()
  private readonly cursors = new Set<StreamCursor>()
  /** The rest of `restore`, which needs the declared streams. */
  private markLosses: (() => void) | undefined = undefined
  private mayHaveOrphans = false

  constructor(options: StreamsOptions) {
    super(options.tenants)
    const { downtimes, engine, fork, journal, log, node, now, onExpired, steadyNow } = options
    const blocks = new BlockStore(journal, engine)
    this.options = options
    const isRemoved = options.removals.hides
    const onHurry = (one: StreamLog) => this.ofTenants.hurry(one)
    this.parts = { journal, blocks, log, now, steadyNow, downtimes, isRemoved, onExpired, onHurry }
    this.ofTenants = new TenantStreams(this.parts, options.tenants, (name) => this.streamOf(name))
    const segments = new SegmentReader(journal, blocks)
    this.local = new LocalSource({
      ...this.parts,
      now: () => this.parts.now(),
      segments,
      streamOf: (name) => this.byName.get(name) ?? this.ofTenants.open(name)
    })
    this.sources = new Sources(node, this.local, fork, options.memoryLimit)
    this.readers = new ReaderCounts(options.ledger.held.stream_readers)
    this.topics = new KeptTopics({
      fork,
      log,
      segments,
      steadyNow,
      isRemoved,
      streams: () => this.all(),
      ofTenants: () => this.ofTenants.values()
    })
    journal.beforeBatch((needsAll) => {
      let isHeldBack = this.ofTenants.recordRuns(needsAll)
      for (const stream of this.byName.values()) if (stream.recordRun(needsAll)) isHeldBack = true
      return isHeldBack
    })
  }

  /** The declared streams, and removed ones that still have messages or readers. */
  all(): ReadonlyArray<Stream> {
    return [...this.byName.values()]
  }

  /** The parts of tenants come first. */
  withParts(): ReadonlyArray<Stream> {
    return [...this.ofTenants.values(), ...this.byName.values()]
  }

  get bytes(): number {
    return sumOf(this.byName.values(), ({ bytes }) => bytes) + this.ofTenants.bytes
  }

  /** See `SpaceUser`. After a long outage, `onSecond` would come too late. */
  dropExpired(bytes: number): void {
    let left = bytes
    for (const stream of this.withParts()) {
      while (left >= 0 && stream.hasExpired) {
        const before = stream.bytes
        stream.expire()
        this.ofTenants.recount(stream)
        if (stream.bytes >= before) break
        left -= before - stream.bytes
      }
    }
  }

  /** See `SpaceUser`. The largest stream gives way first, so a busy stream does not erase a quiet one. */
  freeSpace(bytes: number, keepBytes: number): number {
    const before = this.bytes
    // A segment that fills most of the budget alone would block the store until it expires.
    const mayGo = (size: number) => this.bytes - size >= keepBytes || size > 3 * keepBytes
    const sizes = new Map(this.withParts().map((stream) => [stream, stream.bytes]))
    const largest = new BinaryHeap<Stream>((one, other) => (sizes.get(one) ?? 0) > (sizes.get(other) ?? 0))
    for (const stream of sizes.keys()) largest.update(stream)
    for (let stream = largest.first; stream !== undefined; stream = largest.first) {
      if (before - this.bytes >= bytes || this.bytes <= keepBytes) break
      largest.delete(stream)
      if (stream.bytes <= keepBytes / sizes.size || !stream.giveWay(mayGo)) continue
      this.ofTenants.recount(stream)
      sizes.set(stream, stream.bytes)
      largest.update(stream)
    }
    return before - this.bytes
  }

  find(name: string): Stream | undefined {
    return this.byName.get(name) ?? this.ofTenants.find(name)
  }

  /** Makes the stream if this node does not know it. */
  streamOf(name: string): Stream {
    const tenant = tenantOfStream(name)
    if (tenant !== undefined) return this.ofTenants.streamOf(name, tenant)
    return getOrInsert(this.byName, name, () => new Stream(name, this.parts))
  }

  // --- the start, and new settings ---------------------------------------------------------------------------------

  readonly restore = Effect.fnUntraced({ self: this }, function* (this: Streams): Effect.fn.Return<void, StoreFailure> {
    const { engine } = this.options
    if (engine === undefined) return
    const records = yield* readLogRecords(engine, this.parts)
    const losses = yield* readNewLosses(engine, this.parts)
    const restored = restoreLogs(records, this.parts)
    for (const log of restored.logs) this.streamOf(log.row.stream).add(log)
    for (const stream of this.ofTenants.values()) this.ofTenants.recount(stream)
    this.markLosses = () => markLosses(this.withParts(), restored, losses, this.parts)
    this.mayHaveOrphans = true
  })

  /** Takes the settings of the start or of a reload. When it returns, the streams get all matching messages. */
  readonly apply = Effect.fnUntraced({ self: this }, function* (this: Streams, { http, node, streams }: Settings) {
    this.topics.maxBytes = http.topicTreeMemory
    this.declared = streams
    for (const settings of streams) {
      this.streamOf(settings.name).declare(settings, Math.max(1, node.workers))
    }
    this.ofTenants.apply(streams.filter(({ isPerTenant }) => isPerTenant), Math.max(1, node.workers))
    this.markLosses?.()
    this.markLosses = undefined
    for (const { filters, isPerTenant, name } of streams) {
      const stream = this.streamOf(name)
      const ofTenants = isPerTenant ? filters.map((filter) => tenantMountpoint("+") + filter) : []
      yield* this.route(this.ofTenants.subscriberOf(stream), ofTenants)
      yield* this.route(stream, isPerTenant ? [] : filters)
    }
    for (const stream of this.all()) {
      if (stream.settings === undefined || streams.includes(stream.settings)) continue
      stream.settings = undefined
      yield* this.route(stream, [])
      yield* this.route(this.ofTenants.subscriberOf(stream), [])
      this.parts.log.always("info", "stream: removed, its messages stay until they expire", { stream: stream.name })
    }
    for (const cursor of this.cursors) cursor.seekSoon()
  })

  /** Adds the new filters before it removes the old ones, so that a changed filter loses no message. */
  private readonly route = Effect.fnUntraced(
    { self: this },
    function* (this: Streams, stream: Subscriber, filters: ReadonlyArray<string>) {
      const { router } = this.options
      const before = router.others.get(stream) ?? []
      const wanted = filters.map(subscriptionOf)
      const added = wanted.filter(({ filter }) => !before.some((one) => one.filter === filter))
      const removed = before.filter(({ filter }) => !filters.includes(filter)).map(({ topicFilter }) => topicFilter)
      if (wanted.length === 0) router.others.delete(stream)
      else router.others.set(stream, wanted)
      const ask = (request: (reply: () => void) => boolean) =>
        Effect.callback<boolean>((resume) => {
          if (!request(() => resume(Effect.succeed(true)))) resume(Effect.as(Effect.sleep(10), false))
        }).pipe(Effect.repeat({ until: (isDone) => isDone }))
      if (added.length > 0) yield* ask((reply) => router.subscribe(stream, added, reply))
      if (removed.length > 0) yield* ask((reply) => router.unsubscribe(stream, removed, reply))
    }
  )

  get isUnused(): boolean {
    return this.byName.size + this.cursors.size === 0
  }

  onSecond(): void {
    for (const stream of this.byName.values()) {
      stream.expire()
      const isEmpty = stream.logs.size + stream.readers === 0 && !this.ofTenants.hasParts(stream.name)
      if (stream.settings === undefined && isEmpty) this.byName.delete(stream.name)
    }
    this.ofTenants.onSecond()
    this.topics.onSecond()
    this.sources.remote.value?.onSecond()
    for (const cursor of this.cursors) cursor.onSecond()
    const { engine, fork, journal, log } = this.options
    if (!this.mayHaveOrphans || engine === undefined || journal.failing !== null) return
    this.mayHaveOrphans = false
    fork(
      Effect.catch(
        freeOrphans(this, engine),
        ({ message: reason }) =>
          Effect.sync(() =>
            log.warning(
              "stream: the search for orphaned blocks failed, the next start repeats it",
              { reason },
              storeTrouble
            )
          )
      )
    )
  }

  /** Deletes the messages of a stream on this node. Returns their number. Readers that are behind are told. */
  readonly clear = Effect.fnUntraced(
    { self: this },
    function* (this: Streams, name: string, mayGo?: (span: Span) => boolean) {
      const { journal } = this.parts
      let deleted = 0
      const streams = [this.find(name) ?? [], this.ofTenants.partsOf(name)].flat()
      for (const [stream, log] of streams.flatMap((one) => [...one.logs.values()].map((log) => [one, log] as const))) {
        log.extendGap()
        if (log.row.droppedUntil > 0) log.change({ droppedUntil: 0 })
        for (const { end } = log.head; log.bytes > 0 && log.oldest.first < end && mayGo?.(log.oldest) !== false;) {
          // One batch makes and deletes this segment, so it needs no space.
          if (log.segments.length === 0) log.seal()
          deleted += log.deleteOldest()
          log.clearedBefore = log.row.expiredBefore
          this.ofTenants.recount(stream)
          yield* awaitBatch(journal, journal.barrier())
        }
      }
      return deleted
    }
  )

  /** Deletes the history of a removed tenant on this node. Returns the number of its messages. */
  readonly purge = Effect.fnUntraced({ self: this }, function* (this: Streams, tenant: TenantKey) {
    let deleted = 0
    this.ofTenants.follow(tenant)
    for (const stream of this.ofTenants.of(tenant)) {
      deleted += yield* this.clear(stream.name)
      stream.closeOwnLog()
      for (const id of stream.logs.keys()) stream.delete(id)
      this.ofTenants.forget(stream)
    }
    return deleted
  })

  // --- readers -----------------------------------------------------------------------------------------------------

  positionAt(name: string, start: Start, until = forever): Position {
    const position = Position.at(start, this.parts.now(), until)
    // The time cannot tell messages of this millisecond apart.
    for (const log of start._tag === "Latest" ? this.find(name)?.readableLogs ?? [] : []) {
      log.extendGap()
      position.move(log.id, log.positionOf(log.head.end))
    }
    return position
  }

  /** Lets the readers list the logs again before they go on. They ask `returned` even if it was absent. */
  relist(returned?: string): void {
    for (const cursor of this.cursors) cursor.relist(returned)
  }

  /** Says whether the owner may have a further subscription. */
  admits(name: string, owner: Owner): boolean {
    const stream = this.byName.get(name) ?? this.ofTenants.open(name)
    if (stream?.settings === undefined) return true
    const fits = this.readers.of(name).admits(owner, 1, stream.settings.maxReaders)
    if (!fits) stream.totals.readersRefused++
    return fits
  }

  /** The caller has to close the cursor. The stream need not be declared on this node. */
  open(options: CursorOptions): StreamCursor {
    const stream = this.streamOf(options.subject.stream)
    const onClose = (closed: StreamCursor) => {
      this.cursors.delete(closed)
      invariant(stream.readers > 0, "a cursor is closed once")
      stream.readers--
    }
    const { isRemoved, now, steadyNow } = this.parts
    const counting: CursorOptions = this.options.removals.hasTenants
      ? { ...options, delivers: (message) => !isRemoved(message) && options.delivers?.(message) !== false }
      : options
    const cursor = new StreamCursor(counting, { sources: this.sources, stream, now, steadyNow, isRemoved, onClose })
    this.cursors.add(cursor)
    stream.readers++
    return cursor
  }
}

/** `$local/` leaves out the messages of other nodes, which keep them in their own logs. */
const subscriptionOf = (filter: string): Subscription =>
  ownSubscription(filter, { topicFilter: `$local/${filter}`, local: true, qos: 2, retainAsPublished: true })

/**
 * Deletes the blocks whose segment the store has lost. It runs once after the start, beside the traffic, and reads one
 * small record of each intact segment.
 */
export const freeOrphans = Effect.fnUntraced(function* (streams: Streams, engine: Pick<Engine, "readRecords">) {
  const { journal, log } = streams.parts
  let holders = new Map<string, Stream>()
  const logOf = (id: string) => {
    if (holders.get(id)?.logs.has(id) !== true) {
      holders = new Map(streams.withParts().flatMap((stream) => Array.from(stream.logs.keys(), (one) => [one, stream])))
    }
    return holders.get(id)?.logs.get(id)
  }
  const locateBlock = (key: string) => {
    const { first, log: id } = parseKey(key)
    const owner = streams.arriving.get(id) ?? logOf(id)
    const segment = owner?.segments[firstWhere(owner.segments, ({ end }) => end > first)]
    const lastKey = segment?.first === first && segment.blocks > 0 ? partKey(id, first, segment.blocks) : ""
    // Retention may have deleted the block while it was read.
    return { owner, lastKey, isExpired: first < (owner?.row.expiredBefore ?? 0) }
  }
  let bytes = 0
  for (let after = "";;) {
    const [row] = yield* engine.readRecords(blockKind, after, 1)
    if (row === undefined) break
    const { isExpired, lastKey, owner } = locateBlock(row.key)
    after = row.key <= lastKey ? lastKey : row.key
    if (row.key <= lastKey) continue
    journal.deleteRecordLazily(blockKind, row.key)
    if (isExpired) continue
    bytes += row.value.length
    // The segment of this block is lost. Readers have to learn that, also if the log itself shows no gap.
    const stream = owner && streams.find(owner.row.stream)
    const hasGap = [...stream?.logs.values() ?? []].some(({ segments }) =>
      segments.some(({ gap }) => gap === "damaged")
    )
    if (!hasGap && stream?.moving === undefined) stream?.ownLog().appendDamage(0)
  }
  if (bytes === 0) return
  yield* awaitBatch(journal, journal.barrier())
  log.info("stream: orphaned blocks deleted", { bytes })
})

const kinds: ReadonlyArray<unknown> = [undefined, logKind, runKind, segmentKind]

/** Call it after the logs were read, because those reads may find losses. */
const readNewLosses = Effect.fnUntraced(
  function* (engine: Pick<Engine, "readRecords">, { journal }: StreamParts) {
    const losses = new Map<string, Loss>()
    yield* eachRecord(engine, lossKind, (row) => losses.set(row.key, readLoss(row)))
    yield* eachRecord(engine, seenLossKind, ({ key }) => {
      if (!losses.delete(key)) journal.deleteRecordLazily(seenLossKind, key)
    })
    return [...losses.values()].filter(({ key, table }) =>
      table === "log" || (table === "record" && kinds.includes(key[0]))
    )
  }
)

/**
 * Handles the losses of the store that the records of the logs cannot show: the last commits, a whole log, or a record
 * of an unchecked log. Each stream that such a loss may concern gets a gap. A loss makes its gaps once, although its
 * record stays until the operator accepts it.
 */
const markLosses = (
  streams: ReadonlyArray<Stream>,
  restored: RestoredLogs,
  losses: ReadonlyArray<Loss>,
  parts: StreamParts
): void => {
  const { hadOrphans, logs, unchecked } = restored
  if (!hadOrphans && losses.length === 0) return
  const open = new Set(logs.flatMap(({ row }) => row.state === "open" ? row.stream : []))
  const fresh = streams.filter(({ name }) => !open.has(name))
  const ownersOfOrphans = fresh.length > 0 ? fresh : streams
  const uncheckedOf = (stream: Stream) => [...stream.logs.values()].filter((log) => unchecked.has(log))
  const concerns = (stream: Stream, { key: [kind, key], table }: Loss): boolean => {
    if (table === "log") return false
    if (key === undefined) return fresh.includes(stream) || uncheckedOf(stream).length > 0
    const log = logs.find(({ id }) => id === parseKey(String(key)).log)
    return log === undefined ? ownersOfOrphans.includes(stream) : kind !== logKind && uncheckedOf(stream).includes(log)
  }
  for (const stream of streams) {
    const isOfAnyTime = (hadOrphans && ownersOfOrphans.includes(stream)) ||
      losses.some((loss) => concerns(stream, loss))
    if (!isOfAnyTime && !losses.some(({ table }) => table === "log")) continue
    stream.ownLog().appendDamage(isOfAnyTime || uncheckedOf(stream).length > 0 ? 0 : undefined)
    parts.log.error("stream: messages may be lost, the store is damaged", stream.fields, historyDamaged)
  }
  for (const { id } of losses) parts.journal.putRecord(seenLossKind, id, new Uint8Array(0))
}
