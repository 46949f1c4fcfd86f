// One stream on this node. It is a subscriber of the router with `$local/` filters, so it gets the messages that are
// published here, in the turn of their publisher. It appends them to its own log, and deletes what exceeds its limits.
// It may also have the closed logs that other members have handed over, and tombstones of lost logs.
// Invariant: the acknowledgement of a message with QoS 1 or 2 waits for the batch that has it.
import { randomBytes } from "node:crypto"
import type { Published } from "../../access/removal/Removals.ts"
import type { Downtimes } from "../../base/otp/Downtimes.ts"
import { sum, sumOf } from "../../base/std/collections.ts"
import type { StreamSettings } from "../../config/Settings.ts"
import { type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { qos0Dropped, raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Message } from "../../mqtt/Message.ts"
import { overlaps } from "../../mqtt/topicRelations.ts"
import type { Subscriber } from "../router/Route.ts"
import { TopicTrie } from "../router/TopicTrie.ts"
import { historyShortened, historyTrimmed } from "./alerts.ts"
import { newLogRow, tombstoneOf } from "./log/records.ts"
import { keptAt, type LogParts, type Span, StreamLog } from "./log/StreamLog.ts"
import { shownStream, tenantOfStream } from "./tenantStreamNames.ts"

/** The head stays within a buffer of 4 MiB. */
const maxSegmentBytes = 4 * 1024 * 1024 - 64 * 1024
/** A segment is at most this part of a limit, because it is deleted as a whole. */
const segmentsAtLeast = 16
/** Segments grow with their stream from this size on. So a stream on a small disk can give way in small steps. */
const minSegmentBytes = 64 * 1024
/** Limit of segments that one call deletes, so that a lowered limit does not make one long commit. */
const deletionsAtOnce = 16
/** Younger messages are a loss if they give way, unless half of `max_age` is over. */
const recentMillis = 3 * 86_400_000

/** A log without messages stays, so that a reader that was behind in it is told. */
const maxSpentLogs = 64
/** A tombstone covers all earlier times, so the oldest one can go. */
const maxTombstones = 64

export const segmentBytesOf = (share: number, bytes: number): number =>
  Math.min(maxSegmentBytes, share / segmentsAtLeast, Math.max(minSegmentBytes, bytes / 8))

export interface StreamParts extends LogParts {
  readonly log: EventLog
  readonly downtimes: Downtimes
  /** True for a message of a removed tenant. No reader gets it. */
  readonly isRemoved: (message: Published) => boolean
  /** The journal has the deletion of an expired segment. */
  readonly onExpired: (bytes: number) => void
}

/** Gets the offset of the first matching message. That message may not be committed yet. */
type Watcher = (offset: number, log: StreamLog) => void

/** Totals since the start. */
export class StreamTotals {
  kept = 0
  /** Messages with QoS 0 that came while the store failed or was full. */
  notKept = 0
  deletedByAge = 0
  deletedBySize = 0
  deletedForSpace = 0
  /** Messages that readers on this node have got. */
  read = 0
  readersRefused = 0
  /** How often a reader on this node was told that messages at its position are lost. */
  losses = 0
}

export class Stream implements Subscriber {
  readonly name: string
  /** The name in the settings. */
  readonly shownName: string
  /** Only for a tenant's part of a stream: the tenant, and the declared stream (TenantStreams.ts). */
  readonly tenant: TenantKey | undefined
  readonly whole: Stream | undefined
  /** The router counts only subscribers with the id of a client as clients. */
  readonly clientId: string
  readonly connected = true
  readonly durable: object | null
  readonly totals: StreamTotals
  /** Undefined if the settings do not have the stream any more. Its messages then expire by their last limits. */
  settings: StreamSettings | undefined = undefined
  readonly logs = new Map<string, StreamLog>()
  /** The cursors on this node. */
  readers = 0
  /** The log that is being handed over. No limit deletes messages meanwhile. */
  moving: StreamLog | undefined = undefined
  /** True if a hand-over has begun the own log. While that is empty, the node may leave without it. */
  hasSpareLog = false
  /** Grows when messages are in other logs or on other nodes than before. Readers then list all logs again. */
  revision = 0
  /** The size of the stream on the other workers of this node. */
  readonly bytesOfWorkers = new Map<string, number>()
  /** The part of `max_bytes` that this worker keeps, however much the others have. */
  share = Infinity
  private readonly parts: StreamParts
  private own: StreamLog | undefined = undefined
  limits = { maxAgeMillis: Infinity, maxBytes: Infinity, graceBytes: 0 }
  private segmentBytes = maxSegmentBytes
  private readonly watchers = new TopicTrie<Set<Watcher>>()

  constructor(name: string, parts: StreamParts, whole?: Stream) {
    this.name = name
    this.shownName = shownStream(name)
    this.tenant = tenantOfStream(name)
    this.whole = whole
    this.totals = whole?.totals ?? new StreamTotals()
    this.clientId = `rule:stream:${name}`
    this.durable = parts.journal.enabled ? this : null
    this.parts = parts
  }

  get bytes(): number {
    return sumOf(this.logs.values(), ({ bytes }) => bytes)
  }

  get headBytes(): number {
    return this.own?.head.bytes ?? 0
  }

  /** For the log. */
  get fields() {
    return { stream: this.shownName, tenant: this.tenant && tenantNameOf(this.tenant) }
  }

  /** A member that is lost with its store takes the parts of all tenants with it. So they share its tombstone. */
  get readableLogs(): ReadonlyArray<StreamLog> {
    return [...this.logs.values(), ...[...this.whole?.logs.values() ?? []].filter(({ row }) => row.isTombstone)]
  }

  /** Readers that begin get no message from before this time of the broker's clock. */
  get oldestAllowed(): number {
    return this.parts.downtimes.ago(this.limits.maxAgeMillis)
  }

  /** True if the messages are too old, and no downtime in doubt has made them so. */
  private mayDelete(span: Span): boolean {
    return this.parts.downtimes.endOf(keptAt(span), this.limits.maxAgeMillis) < this.parts.steadyNow()
  }

  /** True if the stream gets new messages of some of these topics. */
  keeps(filter: string): boolean {
    return this.settings?.filters.some((one) => overlaps(one, filter)) === true
  }

  declare(settings: StreamSettings, workers: number): void {
    const { maxAgeMillis, maxBytes } = settings
    this.settings = settings
    this.share = Math.floor(maxBytes / workers)
    this.limit({ maxAgeMillis, maxBytes, ...(maxBytes < this.limits.maxBytes && { graceBytes: 0 }) })
    this.sizeSegments()
    this.ownLog()
  }

  private limit(changed: Partial<typeof this.limits>): void {
    const { graceBytes, maxAgeMillis, maxBytes } = this.limits = { ...this.limits, ...changed }
    for (const log of this.logs.values()) {
      const { row } = log
      const isSame = row.maxAgeMillis === maxAgeMillis && row.maxBytes === maxBytes && row.graceBytes === graceBytes
      if (!isSame) log.change(this.limits)
    }
  }

  add(log: StreamLog): void {
    const { graceBytes, maxAgeMillis, maxBytes, state } = log.row
    this.logs.set(log.id, log)
    if (state === "open") this.own = log
    if (this.settings === undefined) this.limits = { maxAgeMillis, maxBytes, graceBytes }
  }

  /** Takes the complete copy of another member's log. No message is deleted to make room for it. */
  inherit(log: StreamLog): void {
    log.change({ state: "closed" })
    log.recordName()
    log.begin()
    this.add(log)
    if (!log.row.isTombstone) this.delete(tombstoneOf(log.id))
    this.sizeSegments()
    this.limit(log.messages > 0 ? { graceBytes: this.bytesWithRoom } : {})
  }

  /** Records that a log is lost with its member. The epoch is the gap's offset, so a further loss is told again. */
  addTombstone(lost: string, origin: string, epoch: number): void {
    const { parts } = this
    const all = [...this.logs.values()].filter(({ row }) => row.isTombstone)
    for (const { id } of all.slice(0, 1 - maxTombstones)) this.delete(id)
    const row = newLogRow({ ...this.limits, stream: this.name, state: "closed", origin, isTombstone: true })
    const [log, now] = [new StreamLog(tombstoneOf(lost), row, parts), parts.now()]
    log.putDamage(epoch, { behind: now - parts.steadyNow(), isDated: true, firstTime: now })
    this.inherit(log)
  }

  delete(id: string): void {
    this.logs.get(id)?.delete()
    this.logs.delete(id)
  }

  /** The next log begins at once, so that readers can wait for its messages. */
  closeOwnLog(): void {
    if (this.own === undefined) return
    this.own.close()
    this.own = this.settings === undefined ? undefined : this.newLog()
    this.revision++
  }

  freeHead(): void {
    if (!this.isStoreFull) this.own?.freeHead()
  }

  isSpare(log: StreamLog): boolean {
    return this.hasSpareLog && log === this.own && log.bytes === 0
  }

  private sizeSegments(): void {
    this.segmentBytes = segmentBytesOf(this.share, this.bytes)
  }

  ownLog(): StreamLog {
    return this.own ??= this.newLog()
  }

  private newLog(): StreamLog {
    const row = newLogRow({ ...this.limits, stream: this.name, state: "open" })
    const log = new StreamLog(randomBytes(6).toString("hex"), row, this.parts)
    log.recordName()
    log.begin()
    this.logs.set(log.id, log)
    return log
  }

  // --- new messages ------------------------------------------------------------------------------------------------

  deliver(message: Message): void {
    const { journal, now } = this.parts
    // `publish` has refused QoS 1 and 2 in this case, unless the publisher cannot be told.
    if (message.qos === 0 && this.isStoreFull) return this.drop(message)
    const log = this.ownLog()
    const offset = log.append(message, now())
    journal.markLasting()
    this.totals.kept++
    if (this.watchers.size > 0) this.tellWatchers(message.topic, offset, log)
    if (log.head.isFull(Math.min(this.segmentBytes, journal.admission.maxWriteBytes))) {
      log.seal()
      this.deleteExcess()
    }
    // The publisher is read no further while its message has a batch and the journal is full.
    if (message.qos === 0 && journal.admission.isFull) journal.announce(true)
  }

  private get isStoreFull(): boolean {
    return !this.parts.journal.admission.takesMessages
  }

  private drop({ topic, topicName }: Message): void {
    this.totals.notKept++
    this.ownLog().skip(this.parts.now())
    const reason = this.parts.journal.failing?.message ?? "the store is full"
    if (!topicName.isSystem) {
      this.parts.log.alerts.report(qos0Dropped, `stream:${this.shownName}`, "the store takes no changes")
    }
    this.parts.log.warning("stream: message with QoS 0 not kept", { ...this.fields, topic, reason }, raisedBeside)
  }

  /** See `Journal.beforeBatch`. */
  recordRun(needsAll: boolean): boolean {
    return this.own?.recordRun(needsAll) === true
  }

  /** Calls `watcher` for each matching message, until the returned function is called. */
  watch(filter: string, watcher: Watcher): () => void {
    const watchers = this.watchers.get(filter) ?? new Set()
    this.watchers.set(filter, watchers.add(watcher))
    return () => {
      if (watchers.delete(watcher) && watchers.size === 0) this.watchers.delete(filter)
    }
  }

  private tellWatchers(topic: string, offset: number, log: StreamLog): void {
    const found: Array<Set<Watcher>> = []
    this.watchers.match(topic, found)
    for (const watchers of found) for (const watcher of watchers) watcher(offset, log)
  }

  // --- old messages ------------------------------------------------------------------------------------------------

  get hasExpired(): boolean {
    for (const log of this.logs.values()) if (log.bytes > 0 && this.mayDelete(log.oldest)) return true
    return false
  }

  /** Called every second, and when the store is short of space. */
  expire(): void {
    if (this.moving !== undefined) return
    const { own } = this
    if (own !== undefined) {
      own.extendGap()
      own.rest(this.parts.now())
      const isOld =
        own.head.firstTime - own.row.behind < this.parts.steadyNow() - this.limits.maxAgeMillis / segmentsAtLeast
      // A new segment needs space, unless the same batch deletes it.
      if (this.isStoreFull ? this.mayDelete(own.headSpan) : isOld) own.seal()
    }
    for (const log of this.logs.values()) {
      for (
        let left = deletionsAtOnce;
        left > 0 && log.segments.length > 0 && this.mayDelete(log.oldest);
        left--
      ) {
        const { bytes } = log.oldest
        this.totals.deletedByAge += log.deleteOldest()
        this.parts.onExpired(bytes)
        if (log.row.droppedUntil > 0) log.change({ droppedUntil: 0 })
      }
    }
    if (this.settings === undefined) this.closeOwnLog()
    const spent = [...this.logs.values()].filter(({ isSpent }) => isSpent)
    const isGone = this.settings === undefined && spent.length === this.logs.size
    for (const { id } of isGone ? spent : spent.slice(0, -maxSpentLogs)) this.delete(id)
    this.deleteExcess()
  }

  /** Deletes the oldest segment for the budget of the store, if `mayGo` accepts its size. */
  giveWay(mayGo: (bytes: number) => boolean): boolean {
    const log = this.oldestLog(({ bytes }) => bytes > 0)
    if (this.moving !== undefined || log === undefined || !mayGo(log.oldest.bytes)) return false
    if (log.segments.length === 0) log.seal()
    log.change({ droppedUntil: Math.min(this.parts.now(), Math.max(log.row.droppedUntil, log.oldest.lastTime)) })
    const isRecent = this.parts.steadyNow() - keptAt(log.oldest) < Math.min(this.limits.maxAgeMillis / 2, recentMillis)
    const messages = log.deleteOldest()
    this.totals.deletedForSpace += messages
    this.sizeSegments()
    this.parts.log.about(
      this.shownName,
      "warning",
      "stream: the store is short of space, the oldest messages are deleted",
      {
        ...this.fields,
        messages,
        deleted_total: this.totals.deletedForSpace
      },
      isRecent ? historyTrimmed : historyShortened
    )
    return true
  }

  private oldestLog(isCandidate: (log: StreamLog) => boolean): StreamLog | undefined {
    return [...this.logs.values()].filter(isCandidate).sort((one, other) =>
      keptAt(one.oldest) - keptAt(other.oldest)
    )[0]
  }

  /** The newest segment of the own log stays, even if one large message exceeds the limit. */
  private deleteExcess(): void {
    if (this.moving !== undefined) return
    this.sizeSegments()
    const { graceBytes, maxBytes } = this.limits
    if (graceBytes > this.bytesWithRoom) this.lowerGrace(this.bytesWithRoom)
    const unused = maxBytes - sum(this.bytesOfWorkers.values())
    const isOver = () => this.bytes + this.headRoom > Math.max(this.share, unused, this.limits.graceBytes)
    for (let left = deletionsAtOnce; left > 0 && isOver(); left--) {
      const oldest = this.oldestLog((log) => log.segments.length > (log === this.own ? 1 : 0))
      if (oldest === undefined) return
      if (this.totals.deletedBySize === 0) {
        const limit = `streams.${this.shownName}.max_bytes`
        this.parts.log.info("stream: full, the oldest messages are deleted from now on", { ...this.fields, limit })
      }
      // So each new byte displaces two old ones, until the stream is within its limit again.
      if (graceBytes > 0) this.lowerGrace(this.limits.graceBytes - oldest.oldest.bytes / 2)
      this.totals.deletedBySize += oldest.deleteOldest()
    }
  }

  private lowerGrace(bytes: number): void {
    this.limit({ graceBytes: bytes > Math.min(this.share, this.limits.maxBytes) ? bytes : 0 })
  }

  /** The present size, with room for the head and one further segment. */
  private get bytesWithRoom(): number {
    return this.bytes + 2 * this.segmentBytes
  }

  /** The bytes that the head may get before the next check. */
  private get headRoom(): number {
    return this.own === undefined ? 0 : Math.max(0, this.segmentBytes - this.own.head.bytes)
  }
}
