// All streams of this node. It gives them their settings, reads their logs back at the start, and opens cursors.
// docs/history.md describes what readers can rely on.
// Invariant: without a stream, nothing here is on the way of a message.
import { Effect } from "effect"
import type { Settings, StreamSettings } from "../config/Settings.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { covers, overlaps } from "../mqtt/topicRelations.ts"
import type { Router } from "../router/Router.ts"
import type { Subscription } from "../router/Subscription.ts"
import { awaitBatch } from "../store/awaitBatch.ts"
import { eachRecord } from "../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../store/Engine.ts"
import type { Journal } from "../store/Journal.ts"
import { BlockStore } from "./log/BlockStore.ts"
import { logKind, parseKey, readLog, readSegment, runKind, segmentKind } from "./log/records.ts"
import { SegmentReader } from "./log/SegmentReader.ts"
import { StreamLog } from "./log/StreamLog.ts"
import { LocalSource } from "./reading/LocalSource.ts"
import { Position } from "./reading/Position.ts"
import { Sources } from "./reading/Sources.ts"
import { type CursorOptions, StreamCursor } from "./reading/StreamCursor.ts"
import { Stream, type StreamParts } from "./Stream.ts"
import type { Start } from "./streamFilter.ts"

export interface StreamsOptions {
  readonly node: string
  readonly router: Pick<Router, "others" | "subscribe" | "unsubscribe">
  readonly journal: Journal
  readonly engine: Pick<Engine, "readRecords"> | undefined
  readonly log: EventLog
  /** Runs the work in the background, at most until the broker ends. Returns a function that cancels it. */
  readonly fork: Sources["fork"]
}

export class Streams {
  /** The streams of the settings, in their order. */
  declared: ReadonlyArray<StreamSettings> = []
  readonly parts: StreamParts
  readonly local: LocalSource
  readonly sources: Sources
  private readonly options: StreamsOptions
  private readonly byName = new Map<string, Stream>()
  private readonly cursors = new Set<StreamCursor>()

  constructor(options: StreamsOptions) {
    const { engine, fork, journal, log, node } = options
    const blocks = new BlockStore(journal, engine)
    this.options = options
    this.parts = { journal, blocks, log, now: () => Date.now() }
    const segments = new SegmentReader(journal, blocks)
    this.local = new LocalSource({ ...this.parts, segments, streamOf: (name) => this.byName.get(name) })
    this.sources = new Sources(node, this.local, fork)
    journal.beforeBatch = (needsAll) => {
      let isHeldBack = false
      for (const stream of this.byName.values()) if (stream.recordRun(needsAll)) isHeldBack = true
      return isHeldBack
    }
  }

  /** The declared streams, and removed ones that still have messages or readers. */
  all(): ReadonlyArray<Stream> {
    return [...this.byName.values()]
  }

  get bytes(): number {
    return this.all().reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** See `SpaceUser`. The largest stream gives way first, so a busy stream does not erase a quiet one. */
  freeSpace(bytes: number, keepBytes: number): number {
    const before = this.bytes
    // A segment that fills most of the budget alone would block the store until it expires.
    const mayGo = (size: number) => this.bytes - size >= keepBytes || size > 3 * keepBytes
    while (before - this.bytes < bytes && this.bytes > keepBytes) {
      const streams = this.all().toSorted((one, other) => other.bytes - one.bytes)
      if (!streams.some((stream) => stream.bytes > keepBytes / streams.length && stream.giveWay(mayGo))) break
    }
    return before - this.bytes
  }

  find(name: string): Stream | undefined {
    return this.byName.get(name)
  }

  /** Makes the stream if this node does not know it. */
  streamOf(name: string): Stream {
    const stream = this.byName.get(name) ?? new Stream(name, this.parts)
    this.byName.set(name, stream)
    return stream
  }

  /** The streams that keep all messages of a topic filter. */
  covering(filter: string): ReadonlyArray<StreamSettings> {
    return this.declared.filter(({ filters }) => filters.some((wide) => covers(wide, filter)))
  }

  /** The streams that keep some messages of a topic filter. */
  overlapping(filter: string): ReadonlyArray<StreamSettings> {
    return this.declared.filter(({ filters }) => filters.some((one) => overlaps(one, filter)))
  }

  // --- the start, and new settings ---------------------------------------------------------------------------------

  readonly restore = Effect.fnUntraced({ self: this }, function* (this: Streams): Effect.fn.Return<void, StoreFailure> {
    const { engine } = this.options
    const { blocks, journal, log, now } = this.parts
    if (engine === undefined) return
    const logs = new Map<string, StreamLog>()
    yield* eachRecord(engine, logKind, ({ key, value }) => {
      logs.set(key, new StreamLog(key, readLog(value), journal, blocks))
    })
    const logOf = (id: string): StreamLog | undefined => {
      if (!logs.has(id)) log.about(id, "warning", "stream: messages belong to no stream, the store is damaged", { id })
      return logs.get(id)
    }
    yield* eachRecord(engine, segmentKind, ({ key, value }) => {
      const { first, log: id } = parseKey(key)
      logOf(id)?.addSegment(readSegment(first, value))
    })
    yield* eachRecord(engine, runKind, ({ key, value }) => {
      const { first, log: id } = parseKey(key)
      logOf(id)?.restoreRun(key, first, value)
    })
    for (const found of logs.values()) {
      found.begin(now())
      if (found.row.state === "partial") found.delete()
      else this.streamOf(found.row.stream).add(found)
    }
  })

  /** Takes the settings of the start or of a reload. When it returns, the streams get all matching messages. */
  readonly apply = Effect.fnUntraced({ self: this }, function* (this: Streams, { node, streams }: Settings) {
    this.declared = streams
    for (const settings of streams) {
      const stream = this.streamOf(settings.name)
      stream.declare(settings, Math.floor(settings.maxBytes / Math.max(1, node.workers)))
      yield* this.route(stream, settings.filters)
    }
    for (const stream of this.all()) {
      if (stream.settings === undefined || streams.includes(stream.settings)) continue
      stream.settings = undefined
      yield* this.route(stream, [])
      this.parts.log.answer("info", "stream: removed, its messages stay until they expire", { stream: stream.name })
    }
  })

  /** Adds the new filters before it removes the old ones, so that a changed filter loses no message. */
  private readonly route = Effect.fnUntraced(
    { self: this },
    function* (this: Streams, stream: Stream, filters: ReadonlyArray<string>) {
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

  /** Called every second. */
  onSecond(): void {
    for (const stream of this.byName.values()) {
      stream.expire()
      if (stream.settings === undefined && stream.logs.size + stream.readers === 0) this.byName.delete(stream.name)
    }
    for (const cursor of this.cursors) cursor.onSecond()
  }

  /** Deletes the messages of a stream on this node. Returns their number. Readers that are behind are told. */
  readonly clear = Effect.fnUntraced({ self: this }, function* (this: Streams, name: string) {
    const { journal } = this.parts
    let deleted = 0
    for (const log of [...this.byName.get(name)?.logs.values() ?? []]) {
      for (const { end } = log.head; log.bytes > 0 && log.oldest.first < end;) {
        // One batch makes and deletes this segment, so it needs no space.
        if (log.segments.length === 0) log.seal()
        deleted += log.deleteOldest()
        yield* awaitBatch(journal, journal.barrier())
      }
    }
    return deleted
  })

  // --- readers -----------------------------------------------------------------------------------------------------

  positionAt(name: string, start: Start): Position {
    const position = Position.at(start, this.parts.now())
    // The time cannot tell messages of this millisecond apart.
    for (const log of start._tag === "Latest" ? this.byName.get(name)?.logs.values() ?? [] : []) {
      position.move(log.id, log.head.end)
    }
    return position
  }

  /**
   * Says whether the caller may have a further subscription, beside `opening` ones without a cursor. `max_readers` does
   * not apply to a session that is resumed.
   */
  admits(name: string, caller: string, opening: number): boolean {
    const stream = this.byName.get(name)
    if (stream?.settings === undefined) return true
    const fits = stream.subscriptions.fits({ name: caller, role: "client" }, stream.settings.maxReaders, opening + 1)
    if (!fits) stream.totals.readersRefused++
    return fits
  }

  /** The caller has to close the cursor. The stream need not be declared on this node. */
  open(options: CursorOptions): StreamCursor {
    const stream = this.streamOf(options.subject.stream)
    const holder = options.wake === undefined ? undefined : { name: options.caller, role: "client" }
    if (holder !== undefined) stream.subscriptions.take(holder, Infinity)
    const onClose = (closed: StreamCursor) => {
      if (holder !== undefined) stream.subscriptions.giveBack(holder)
      this.cursors.delete(closed)
      stream.readers--
    }
    const cursor = new StreamCursor(options, { sources: this.sources, stream, now: this.parts.now, onClose })
    this.cursors.add(cursor)
    stream.readers++
    return cursor
  }
}

/** `$local/` leaves out the messages of other nodes, which keep them in their own logs. */
const subscriptionOf = (filter: string): Subscription => ({
  topicFilter: `$local/${filter}`,
  filter,
  group: undefined,
  local: true,
  qos: 2,
  noLocal: false,
  retainAsPublished: true,
  retainHandling: 2,
  subscriptionIdentifier: 0
})
