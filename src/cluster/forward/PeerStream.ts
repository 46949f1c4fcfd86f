// The messages for one peer (store and forward). They are sent in order, kept until the peer acknowledges them, and
// sent again after a reconnect. Those that do not fit into memory wait in the Overflow. Plain code, owned by the
// Forwarder.
// Invariants: memory and disk share one queue in the order of publishing, so nothing changes its order; a message
// leaves the disk only when the peer has it, or when it is dropped and counted.
import { Buffer } from "node:buffer"
import { invariant } from "../../base/std/invariant.ts"
import { firstIndex, firstWhere } from "../../base/std/SortedMap.ts"
import { AckWait } from "../../broker/publish/AckWait.ts"
import { Forward, noSlack, RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import type { LossReason } from "../../metrics/DeliveryTracker.ts"
import type { Observers } from "../../metrics/Observers.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import type { Journal } from "../../store/Journal.ts"
import { type Bus, FrameKind } from "../Bus.ts"
import type { BodyWriter } from "../frameBody.ts"
import type { PeerStores } from "../StoreStates.ts"
import { type BestEffortCounts, BestEffortRuns, maxSearchedEntries } from "./BestEffortRuns.ts"
import { mergeCopies } from "./EarlyCopies.ts"
import {
  Entry,
  isAfter,
  isForGroups,
  nowhere,
  type PeerMessage,
  type Position,
  type Target,
  toRoutes
} from "./Entry.ts"
import { beginMessages, frameBytes, type Page, type Progress, writeRun, writeSlack } from "./forwardFrames.ts"
import { Outbox, type OutboxLimits, type OutboxOwner } from "./Outbox.ts"
import { type NodeNames, outboxKey, outboxKind, outboxValue } from "./outboxRecords.ts"
import { type Oldest, Overflow, type OverflowOwner } from "./Overflow.ts"
import { Overtaking } from "./Overtaking.ts"

export interface StreamLimits extends OutboxLimits {
  /** After this time without a response of the peer, a message goes to disk and its publisher is acknowledged. */
  readonly forwardTimeoutMillis: number
  /** A longer message does not fit into a frame and goes to no peer. */
  readonly maxMessageBytes: number
}

export interface StreamCounts extends BestEffortCounts {
  forward_resent_total: number
  forward_stored_total: number
  forward_dropped_full_total: number
  forward_dropped_dead_total: number
  forward_dropped_too_long_total: number
}

/** "dead": the peer has died with these messages on their way. "known_dead": they came later. */
export type ForwardDrop = "qos0" | "too_long_qos0" | "too_long" | "full" | "dead" | "known_dead"

type RunDrop = Exclude<ForwardDrop, "qos0">
type Addressed = Pick<Entry, "message" | "target">

const lossReasons: Readonly<Record<RunDrop, LossReason>> = {
  too_long_qos0: "forward_too_long",
  too_long: "forward_too_long",
  full: "forward_full",
  dead: "forward_dead",
  known_dead: "forward_dead"
}

/** Messages under `$SYS` are only counted. */
export type OnDropped = (peer: string, drop: ForwardDrop, messages: number) => void

export interface StreamOwner extends OutboxOwner, OverflowOwner {
  /** The share of the disk for the outbox of this peer. Undefined if this node has no store. */
  diskBytes(peer: string): number | undefined
  /** Gives a message of shared groups to members on other nodes. Returns what to wait for. */
  giveBack(message: Message, groups: ReadonlyArray<string>, peer: string): Forward | null
  /** Reads the hybrid clock. */
  stamp(): number
  /** A publisher is released before the peer has its message. */
  onSecured(): void
  readonly onDropped: OnDropped
  readonly names: NodeNames
  readonly stores: PeerStores
  readonly observers: Observers
  readonly topics: TopicTable
}

const pageBytes = 256 * 1024
const closeGapFrom = 1_024
/** How many entries one tick puts into their shares, so that little is left to do when the outbox is full. */
const assignedPerTick = 5_000
/** Many broken links are up again within this time. After it, messages go to disk at once, so that no publisher waits. */
const brokenLinkMillis = 200
/** A peer that acknowledges nothing for this long while messages wait may be frozen. It counts as away too. */
const silentMillis = 300
/** Publishers wait for a linked peer whose overflow has grown by this much. */
const maxGrowthBytes = 16 * 1024 * 1024
/** While the messages of a flood are only on disk, those of other subscriptions may fill an outbox up to this. */
const maxFill = 9 / 8

export class PeerStream {
  readonly peer: string
  /** The epoch of new entries. */
  epoch: number
  /** The peer counts as dead: only messages for durable sessions are kept for it. */
  isDown = false
  /** The last position that a message got. */
  private sequence = 0
  private entries: Array<Entry | undefined> = []
  /**
   * Three indexes into `entries`. Entries from `first` on are not acknowledged. Entries before `next` were sent on this
   * link. No publisher waits for entries before `secured`.
   */
  private first = 0
  private next = 0
  private secured = 0
  /** The highest position that was ever sent. Entries up to it are repetitions. */
  private sentTo: Position = nowhere
  /** Each entry up to this position has reached the peer or was sent on this link. */
  private reached: Position = nowhere
  /** The bytes of entries[first..kept) are no longer parts of larger chunks. */
  private kept = 0
  /** The entries before this index are in their shares of the outbox. */
  private assigned = 0
  /** Dropped entries keep their slots for a while, marked as gone. These are their bytes. */
  private goneBytes = 0
  /** The batch with the latest deletion of a stored entry. */
  private deletedIn = 0
  /** The same for QoS 1, whose repeats the peer may not recognize after a crash. */
  private repeatableUntil = 0
  /**
   * This batch deletes entries that the peer has not taken. The stream waits for it, because acknowledgements are
   * cumulative: after a crash, that of a later entry would also cover the restored ones.
   */
  private withdrawnIn = 0
  private readonly outbox: Outbox
  private readonly overflow: Overflow
  /** The smallest size of the overflow on this link. */
  private leastOverflow = 0
  /** The publishers that wait although their messages are in the overflow, because the peer falls behind. */
  private readonly slowed: Array<{ readonly forward: Forward; readonly batch: number; readonly at: number }> = []
  /** After `renumber`, the overflow stays in this epoch until it is empty. */
  private formerEpoch: number | undefined
  /** The last acknowledgement on this link. */
  private acknowledged: Position = nowhere
  private readonly bestEffort: BestEffortRuns
  private readonly overtaking: Overtaking
  /** The peer has the entries up to this position, but its store stalls. Null: it acknowledges as usual. */
  private heldUpTo: Position | null = null
  /** The peer has told its position on this link. Nothing is sent before that. */
  private ready = false
  /** The peer asks for each page (BacklogMerge.ts). `pull` takes the response to its open request. */
  isPulled = false
  private pull: ((page: Page) => void) | undefined
  /** The time at which the peer lost its link. Infinity: it has a link, or has never had one. */
  private brokenSince = Infinity
  /**
   * The time at which the wait for an acknowledgement began. Infinity: no message waits, or an acknowledgement has
   * arrived since the last tick.
   */
  private silentSince = Infinity
  /** Calls that wait until everything up to a position has been sent on this link. */
  private barriers: Array<{ readonly after: Position; readonly run: () => void }> = []
  private readonly journal: Journal
  private readonly limits: StreamLimits
  private readonly counts: StreamCounts
  private readonly owner: StreamOwner

  constructor(
    peer: string,
    epoch: number,
    journal: Journal,
    limits: StreamLimits,
    counts: StreamCounts,
    owner: StreamOwner
  ) {
    this.peer = peer
    this.epoch = epoch
    this.journal = journal
    this.limits = limits
    this.counts = counts
    this.owner = owner
    this.bestEffort = new BestEffortRuns(counts, (count) => owner.onDropped(peer, "qos0", count))
    this.overtaking = new Overtaking(epoch, journal)
    this.outbox = new Outbox(peer, limits, owner, journal.enabled)
    this.overflow = new Overflow(peer, journal, owner)
  }

  /** How many messages are kept for the peer. */
  get size(): number {
    return this.outbox.messages + this.overflow.messages
  }

  get byteSize(): number {
    return this.outbox.bytes + this.overflow.bytes
  }

  get isHalfFull(): boolean {
    return this.outbox.isHalfFull || this.hasOverflow
  }

  get hasOverflow(): boolean {
    return this.overflow.messages > 0
  }

  /** The position of the last entry. */
  get last(): Position | undefined {
    const last = this.overflow.last ?? this.entries.at(-1)
    return last && { epoch: last.epoch, sequence: last.sequence }
  }

  /** The first entry that the peer has not acknowledged. */
  get oldest(): Oldest | undefined {
    return this.outbox.messages === 0 ? this.overflow.oldest : this.entries[this.first]
  }

  /** True if no entry up to this position is kept, and a crash would restore none. Asks for the commit. */
  hasDeleted(position: Position): boolean {
    const { deletedIn, journal, oldest } = this
    // With `store.gather`, a deletion could wait for minutes.
    if (deletedIn === journal.batch) journal.announce(true)
    return (oldest === undefined || isAfter(oldest, position)) && deletedIn <= journal.committed
  }

  // --- messages in -------------------------------------------------------------------------------------------------

  /** Appends a QoS 0 message to the last run. If it returns false, call `pushBestEffort`. */
  follow(message: Message): boolean {
    return this.bestEffort.extend(message, toRoutes)
  }

  /** Takes a message that needs only QoS 0 on the peer. It is sent with the next flush or dropped. */
  pushBestEffort(message: Message, target: Target): void {
    if (this.bestEffort.extend(message, target) || this.isTooLong({ message, target }, "too_long_qos0")) return
    this.bestEffort.push(
      message,
      target,
      (this.next < this.entries.length ? this.entries.at(-1) : undefined) ?? nowhere
    )
  }

  /** Returns the Forward to wait for, or null if the message is dropped and counted. */
  push(
    { forward, recipients, level, message, sequence, slack = noSlack, storeFirst, target }: PeerMessage,
    now: number
  ): Forward | null {
    if (this.isDown && level < RouteLevel.Durable) {
      this.counts.forward_dropped_dead_total++
      this.report("known_dead", { message, target }, 1)
      return null
    }
    invariant(sequence > this.sequence, "the positions in a stream grow")
    const { outbox } = this
    const isStored = storeFirst && this.journal.enabled
    // A run is dropped as a whole, whatever its topics are. So no run grows while the outbox may become full.
    if (
      !isStored && this.next < this.entries.length && !outbox.isHalfFull && !outbox.hasShares && this.overflow.isEmpty
    ) {
      const last = this.entries[this.entries.length - 1]
      if (
        last !== undefined && last.level === level && last.storedIn === 0 && last.forward !== null &&
        isAfter(last, this.sentTo) && !last.isOffered &&
        (forward === null || forward === last.forward) && last.follows(message, target, sequence, recipients)
      ) {
        this.sequence = sequence
        outbox.add(1, message.end - message.start)
        return last.forward
      }
    }
    if (this.isTooLong({ message, target })) return null
    const waited = forward ?? new Forward()
    waited.open++
    waited.isDurable ||= level === RouteLevel.Durable
    this.sequence = sequence
    const entry = new Entry({ epoch: this.epoch, sequence }, message, target, level, now, waited, recipients)
    entry.slackMillis = slack.slackMillis
    entry.delayMillis = slack.delayMillis
    if (this.overflows(entry)) return this.spill(entry, now) ? waited : null
    if (outbox.messages === 0) this.silentSince = now
    this.add(entry)
    if (outbox.isOverfull) this.makeRoom(entry)
    if (entry.isGone) return null
    // Once the publisher's packet identifier is on disk, a crash of this node must not lose or repeat the QoS 2
    // message.
    if (isStored) this.store(entry)
    if (this.isAway(now)) this.secureOverdue(now)
    return waited
  }

  /** Takes an entry from the disk at the start, in order. */
  restore(entry: Entry): void {
    const { outbox, overflow, overflow: { oldest } } = this
    if (oldest === undefined ? !outbox.fillsMemory : isAfter(oldest, entry)) this.add(entry)
    else if (!overflow.covers(entry)) overflow.append(entry)
    this.kept = this.secured = this.entries.length
    this.comeAfter(entry)
  }

  /** Takes the record of a page of the overflow, before the entries. Returns false if it is damaged. */
  restorePage(last: Position, value: Uint8Array): boolean {
    this.comeAfter(last)
    return this.overflow.restore(last, value)
  }

  /** The start can go on reading after the returned position. */
  skipPages(position: Position): Position {
    return this.overflow.covers(position) ? this.overflow.last ?? position : position
  }

  /** New entries come after the stored ones, even if the clock was set back. */
  private comeAfter({ epoch }: Position): void {
    if (epoch >= this.epoch) this.epoch = epoch + 1
  }

  private add(entry: Entry): void {
    this.entries.push(entry)
    this.outbox.add(entry.count, entry.bytes)
  }

  /** The entries that were not sent on this link. */
  get unsent(): ReadonlyArray<Entry> {
    return this.entries.slice(this.next).filter(isKept)
  }

  /**
   * Like `entriesAfter`, but it goes on with the overflow. Only the end has no entries. Undefined: they are being read,
   * and the forwarder is woken afterwards.
   */
  readAfter(position: Position, most: number): ReadonlyArray<Entry> | undefined {
    const entries = this.entriesAfter(position, most)
    return entries.length > 0 ? entries : this.overflow.entriesAfter(position, most)
  }

  /** Returns at most `most` entries in memory after this position. Some of them may be gone. */
  entriesAfter(position: Position, most: number): ReadonlyArray<Entry> {
    const { entries, first } = this
    const low = first + firstIndex(entries.length - first, (at) => isAfter(entries[first + at] ?? nowhere, position))
    return entries.slice(low, low + most).filter((entry) => entry !== undefined)
  }

  /**
   * Inserts copies of entries that are kept for another peer, in the order of their positions. If this peer is already
   * past a position, the entry goes to the end with a new one. Entries with `isStored` are written to disk in the
   * current batch. Copies that do not fit into memory go to the end too.
   */
  insert(
    copies: ReadonlyArray<{ readonly entry: Entry; readonly isStored: boolean }>,
    nextSequence: () => number
  ): void {
    const taken = copies.map(({ entry }) => entry)
    if (taken[0] !== undefined && this.overflows(taken[0])) {
      for (const entry of taken) this.spill(this.moveToEnd(entry, nextSequence), entry.at)
      return
    }
    for (const { bytes, count } of taken) this.outbox.add(count, bytes)
    const { entries, late } = mergeCopies(taken, this.entries.slice(this.next), this.reached, this.epoch)
    for (const entry of late) entries.push(this.moveToEnd(entry, nextSequence))
    this.entries = [...this.entries.slice(0, this.next), ...entries]
    this.secured = Math.min(this.secured, this.next)
    this.kept = Math.min(this.kept, this.next)
    this.forgetShares()
    if (this.outbox.isOverfull && this.fillWith(0, 0) > 1) this.makeRoom(undefined)
    for (const { entry, isStored } of copies) if (isStored && this.journal.enabled && !entry.isGone) this.store(entry)
  }

  private moveToEnd(entry: Entry, nextSequence: () => number): Entry {
    this.sequence = nextSequence()
    entry.moveTo({ epoch: this.epoch, sequence: this.sequence })
    // Each message of the run needs a sequence number of its own.
    for (let more = entry.count; more > 1; more--) this.sequence = nextSequence()
    return entry
  }

  /** A message with a receipt has its own buffer, so it is alone in its run. */
  private report(drop: RunDrop, { message, target }: Addressed, messages: number): void {
    if (!message.topicName.isSystem) this.owner.onDropped(this.peer, drop, messages)
    // A copy for a gap is not the only way to its sessions.
    if (target.routes || isForGroups(target)) {
      this.owner.observers.forwarded?.(message, this.peer, target.groups, lossReasons[drop])
    }
  }

  private isTooLong(run: Addressed, drop: RunDrop = "too_long"): boolean {
    const { message } = run
    if (message.end - message.start <= this.limits.maxMessageBytes) return false
    this.counts.forward_dropped_too_long_total++
    this.report(drop, run, 1)
    return true
  }

  /** Calls `run` when all current entries have been sent. If the link breaks first, `run` is not called. */
  whenSent(run: () => void): void {
    const { last } = this
    const isSent = this.ready && !this.isPulled && this.next >= this.entries.length && !this.hasOverflow
    if (last === undefined || isSent) return run()
    this.barriers.push({ after: last, run })
  }

  private passBarriers(): void {
    for (let barrier = this.barriers[0]; barrier !== undefined; barrier = this.barriers[0]) {
      const next = this.entries[this.next] ?? this.overflow.oldest
      if (next !== undefined && !isAfter(next, barrier.after)) return
      this.barriers.shift()
      barrier.run()
    }
  }

  // --- the peer ----------------------------------------------------------------------------------------------------

  linkDown(now: number): void {
    this.barriers = []
    this.isPulled = false
    this.pull = undefined
    this.ready = false
    this.heldUpTo = null
    this.acknowledged = nowhere
    this.overtaking.isAsking = false
    this.brokenSince = Math.min(this.brokenSince, now)
    this.next = this.first
  }

  /** The peer has everything up to this position. The entries stay until they are acknowledged. */
  onPosition(position: Position): void {
    // The clock was set back. New entries must come after all that the peer has seen of this node.
    // A copy for a gap keeps its position, so this stream may have sent more than it has numbered.
    if (isAfter(position, { epoch: this.epoch, sequence: this.sequence }) && isAfter(position, this.sentTo)) {
      this.renumber(position.epoch + 1)
    }
    this.ready = true
    this.brokenSince = Infinity
    this.reached = position
    this.next = this.first
    this.leastOverflow = this.overflow.bytes
    this.skipReached()
  }

  private skipReached(): void {
    while (this.next < this.entries.length) {
      const entry = this.entries[this.next]
      if (entry === undefined || isAfter(entry, this.reached)) break
      this.next++
    }
  }

  /** The peer has delivered all earlier pages. */
  onPull(respond: (page: Page) => void): void {
    this.pull = respond
    this.silentSince = Infinity
  }

  /** The peer leaves. Later entries have not arrived, so other members of their groups may get them, even with QoS 2. */
  onLastPosition(position: Position): void {
    this.ready = false
    this.sentTo = position
  }

  private renumber(epoch: number): void {
    const former = this.epoch
    this.epoch = epoch
    for (let index = this.first; index < this.entries.length; index++) {
      const entry = this.entries[index]
      if (entry?.epoch === former) this.moveToEpoch(entry)
    }
    if (!this.overflow.isEmpty) this.formerEpoch ??= former
  }

  private moveToEpoch(entry: Entry): void {
    const isStored = entry.isStored && !entry.isGone
    if (isStored) this.journal.deleteRecord(outboxKind, outboxKey(this.peer, entry))
    entry.epoch = this.epoch
    if (isStored) this.store(entry)
  }

  onAck(position: Position): void {
    this.acknowledged = position
    while (this.first < this.entries.length) {
      const entry = this.entries[this.first]
      if (entry === undefined || isAfter(entry, position)) break
      this.silentSince = Infinity
      this.shift()
    }
    if (this.heldUpTo !== null && !isAfter(this.heldUpTo, position)) this.heldUpTo = null
    if (!this.hasOverflow) this.outbox.reportRoom()
  }

  get isReady(): boolean {
    return this.ready
  }

  /**
   * Sends all messages that may be sent now; if `closed`, only QoS 0. Returns true if an entry waits for the journal.
   */
  pump(bus: Bus, writer: BodyWriter, now: number, closed: boolean): boolean {
    invariant(this.first <= this.next && this.next <= this.entries.length, "a stream sends only entries that it keeps")
    if (!this.overflow.isEmpty) this.refill()
    let waits = false
    if (this.ready && !closed) {
      while (this.next < this.entries.length && !waits) {
        if (bus.isCongested(this.peer)) break
        const entry = this.entries[this.next]
        if (entry === undefined) break
        if (this.mustWait(entry)) {
          this.overtake(bus, writer, now)
          waits = true
          break
        }
        if (this.isPulled) break
        if (this.bestEffort.hasBefore(entry)) this.sendBestEffort(bus, writer, now, entry)
        if (!this.sendFrom(bus, writer, now, entry)) break
      }
      if (this.isPulled) this.sendPage(writer, now)
      else if (this.barriers.length > 0) this.passBarriers()
    }
    if (!this.bestEffort.isEmpty) this.flushBestEffort(bus, writer, now)
    if (this.next >= this.entries.length) this.bestEffort.forgetTopics()
    return waits
  }

  /** A peer that pulls its pages merges them later, so waiting here would not keep the order. */
  private flushBestEffort(bus: Bus, writer: BodyWriter, now: number): void {
    const { bestEffort, entries, next } = this
    const waiting = this.isPulled || entries.length - next > maxSearchedEntries ? undefined : entries[next]
    if (waiting === undefined) return this.sendBestEffort(bus, writer, now, undefined)
    this.sendBestEffort(bus, writer, now, waiting)
    if (!this.ready || bus.isCongested(this.peer)) return bestEffort.drop()
    const unsentAfter = (position: Position) =>
      this.entriesAfter(isAfter(position, this.reached) ? position : this.reached, Infinity).filter(isKept)
    bestEffort.passEntries(unsentAfter, this.owner.topics)
    this.sendBestEffort(bus, writer, now, waiting)
  }

  /** Sends one frame that begins with this entry. QoS 0 messages fill it up. */
  private sendFrom(bus: Bus, writer: BodyWriter, now: number, first: Entry): boolean {
    const { epoch } = first
    const base = first.sequence
    beginMessages(writer, first)
    let index = this.next
    let sent = 0
    let resent = 0
    let { delayMillis, slackMillis } = first
    for (; index < this.entries.length && writer.length < frameBytes; index++) {
      const entry = this.entries[index]
      if (entry === undefined || entry.epoch !== epoch || this.mustWait(entry)) break
      if (entry.isGone) continue
      if (index > this.next && this.bestEffort.hasBefore(entry)) {
        this.bestEffort.write(writer, now, frameBytes, entry)
        if (writer.length >= frameBytes) break
      }
      writeRun(writer, entry, entry.sequence - base, now)
      if (isAfter(entry, this.sentTo)) sent += entry.count
      else resent += entry.count
      slackMillis = Math.min(slackMillis, entry.slackMillis)
      delayMillis = Math.min(delayMillis, entry.delayMillis)
    }
    if (slackMillis > 0) writeSlack(writer, { slackMillis, delayMillis })
    if (index === this.entries.length && writer.length < frameBytes && !this.bestEffort.isEmpty) {
      this.bestEffort.write(writer, now, frameBytes, undefined)
    }
    if (!bus.send(this.peer, FrameKind.Messages, writer.written())) return false
    this.counts.forward_sent_total += sent
    this.counts.forward_resent_total += resent
    this.sentBefore(index)
    return true
  }

  /** A page ends before the first entry whose publisher still waits. An empty page means that nothing is left. */
  private sendPage(writer: BodyWriter, now: number): void {
    const { pull } = this
    if (pull === undefined) return
    this.passBarriers()
    const page: Array<Page[number]> = []
    for (let bytes = 0; bytes < pageBytes; this.sentBefore(this.next + 1)) {
      const entry = this.entries[this.next]
      if (entry === undefined && page.length === 0 && this.hasOverflow) return
      if (entry?.forward !== null) break
      if (this.mustWait(entry)) {
        if (page.length === 0) return
        break
      }
      if (entry.isGone) continue
      beginMessages(writer, entry)
      writeRun(writer, entry, 0, now)
      page.push({ stamp: entry.stamp, body: Buffer.from(writer.written()) })
      bytes += entry.bytes
      this.counts[isAfter(entry, this.sentTo) ? "forward_sent_total" : "forward_resent_total"] += entry.count
    }
    this.pull = undefined
    pull(page)
  }

  private sentBefore(index: number): void {
    const last = this.entries[index - 1]
    this.next = index
    if (last === undefined) return
    const { count, epoch, sequence } = last
    this.reached = { epoch, sequence: sequence + count - 1 }
    if (isAfter(last, this.sentTo)) this.sentTo = { epoch, sequence }
  }

  /** Sends the best-effort messages that came before this entry, or all. */
  private sendBestEffort(bus: Bus, writer: BodyWriter, now: number, before: Entry | undefined): void {
    const { bestEffort } = this
    while (bestEffort.hasBefore(before)) {
      if (!this.ready || bus.isCongested(this.peer)) return bestEffort.drop()
      beginMessages(writer, { epoch: this.epoch, sequence: 0 })
      const { forward_sent_total } = this.counts
      bestEffort.write(writer, now, frameBytes, before)
      if (bus.send(this.peer, FrameKind.Messages, writer.written())) continue
      // The frame was not sent.
      const unsent = this.counts.forward_sent_total - forward_sent_total
      this.counts.forward_dropped_qos0_total += unsent
      this.owner.onDropped(this.peer, "qos0", unsent)
      this.counts.forward_sent_total = forward_sent_total
      return bestEffort.drop()
    }
  }

  // --- stores that stall -------------------------------------------------------------------------------------------

  private mustWait(entry: Entry | undefined): boolean {
    if (entry === undefined) return false
    return Math.max(entry.storedIn, this.withdrawnIn) > this.journal.committed || entry.isOffered
  }

  private overtake(bus: Bus, writer: BodyWriter, now: number): void {
    const { journal, overtaking, peer } = this
    if (overtaking.isAsking) return
    if (!overtaking.hasOffer && journal.isStalled && now >= overtaking.choosesAt) overtaking.choose(this.unsent, now)
    if (overtaking.hasOffer) overtaking.isAsking = bus.send(peer, FrameKind.Overtake, overtaking.write(writer, now))
  }

  onOvertaken(lastTicket: Position): void {
    for (const entry of this.overtaking.onResponse(lastTicket)) {
      if (entry.isGone) continue
      this.counts.forward_sent_total += entry.count
      this.discard(entry)
    }
  }

  /** The peer's store stalls. The entries that wait for it go to the disk of this node instead. */
  onProgress({ finished, position }: Progress, now: number): void {
    this.heldUpTo = position
    this.silentSince = Infinity
    for (const sequence of finished) {
      const [entry] = this.entriesAfter({ epoch: position.epoch, sequence: sequence - 1 }, 1)
      if (isKept(entry) && entry.epoch === position.epoch && entry.sequence === sequence) this.discard(entry)
    }
    this.secureOverdue(now)
  }

  /** True if neither store can take a message for a durable session of the peer. */
  get refusesDurable(): boolean {
    const isStuck = !this.ready || this.heldUpTo !== null || this.mustWait(this.entries[this.next])
    return (this.journal.failing !== null && isStuck) ||
      (!this.overflow.isEmpty && !this.journal.admission.takesMessages) ||
      (this.journal.admission.isOverQuota && (!this.ready || this.heldUpTo !== null)) ||
      (this.owner.stores.down.has(this.peer) && this.outbox.isHalfFull) ||
      (this.isPeerStalled && this.outbox.isNearlyFull)
  }

  /** The members of a shared group may be clean, so their messages are refused only when an outbox or a reserve needs it. */
  get refusesGroups(): boolean {
    return (this.refusesDurable && (this.outbox.isNearlyFull || this.journal.admission.isReserveLow)) ||
      this.owner.stores.full.get(this.peer) === true
  }

  get isPeerStalled(): boolean {
    return this.heldUpTo !== null
  }

  get isPeerFull(): boolean {
    return this.owner.stores.full.has(this.peer)
  }

  // --- the outbox --------------------------------------------------------------------------------------------------

  /** The peer cannot respond, so its messages go to disk without a wait. */
  private isAway(now: number): boolean {
    if (this.isDown || now - this.brokenSince >= brokenLinkMillis) return true
    // Publishers have to slow down if the outbox is more than half full and the peer still has a link.
    // A stalled store of this node may be the cause of the silence, and could not take the messages anyway.
    return now - this.silentSince >= silentMillis && !this.outbox.isHalfFull && !this.journal.isStalled
  }

  tick(now: number): void {
    const { outbox } = this
    if (!outbox.isHalfFull) this.forgetShares()
    else if (!this.ready) this.assignShares(assignedPerTick)
    if (!this.hasOverflow) outbox.reportRoom()
    this.secureOverdue(now)
    this.releaseSlowed(now)
  }

  /** Acknowledges publishers that have waited too long, after their messages are on disk. */
  private secureOverdue(now: number): void {
    for (; this.kept < this.entries.length; this.kept++) this.entries[this.kept]?.detach()
    if (this.outbox.messages > 0) this.silentSince = Math.min(this.silentSince, now)
    const deadline = now - this.limits.forwardTimeoutMillis
    const isAway = this.isAway(now)
    const heldUpTo = this.outbox.isHalfFull ? nowhere : this.heldUpTo ?? nowhere
    for (; this.secured < this.entries.length; this.secured++) {
      const entry = this.entries[this.secured]
      if (entry === undefined || (entry.at > deadline && !isAway && isAfter(entry, heldUpTo))) return
      this.secure(entry)
    }
  }

  /** The peer counts as dead. Messages for durable sessions go to disk now, all others are dropped. */
  down(now: number): void {
    this.isDown = true
    const lost = this.takeAll()
    this.entries = lost.filter((entry) => this.outlastsPeer(entry))
    // All go into one batch, so that a crash cannot keep the later ones and lose the earlier ones.
    this.secureOverdue(now)
    for (const entry of lost.filter((one) => !this.outlastsPeer(one))) this.giveUp(entry)
  }

  private outlastsPeer(entry: Entry): boolean {
    // This node does not know whether it had sent an entry before its restart.
    const mayBeSent = entry.message.qos === 2 && entry.storedIn < 0
    return entry.isOwed && (!this.returns(entry) || mayBeSent)
  }

  private giveUp(entry: Entry): void {
    if (this.returns(entry)) return this.giveBack(entry)
    this.counts.forward_dropped_dead_total += entry.count
    this.report("dead", entry, entry.count)
    this.release(entry)
  }

  /** The peer will never come back. Messages of shared groups go to other members, and all others are dropped. */
  drop(): void {
    const lost = this.takeAll()
    this.bestEffort.forget()
    this.overflow.makeVoid()
    for (const entry of lost) this.abandon(entry)
  }

  private abandon(entry: Entry): void {
    if (this.returns(entry)) this.giveBack(entry)
    else this.withdraw(entry)
  }

  /** Empties the queue. The outbox still counts the entries. */
  private takeAll(): ReadonlyArray<Entry> {
    const all = this.entries.filter(isKept)
    this.entries = []
    this.moveIndexes(() => 0)
    this.goneBytes = 0
    this.forgetShares()
    return all
  }

  // [MQTT5-4.8.2-5] A QoS 2 message that was sent to one member must not go to another.
  returns(entry: Entry): boolean {
    return isForGroups(entry.target) && (entry.message.qos === 1 || (isAfter(entry, this.sentTo) && !entry.isOffered))
  }

  private giveBack(entry: Entry): void {
    const { forward, message, target } = entry
    entry.forward = null
    const span = this.journal.beginSpan()
    const next = this.owner.giveBack(message, target.groups, this.peer)
    const wait = new AckWait().reset(span, this.journal.batchOf(span), next)
    this.withdraw(entry)
    if (forward !== null) wait.afterOtherNodes(() => forward.settle(wait.neededBatch))
  }

  private withdraw(entry: Entry): void {
    this.release(entry)
    if (entry.isStored) this.withdrawnIn = this.journal.announce(true)
  }

  private secure(entry: Entry): void {
    entry.stamp ||= this.owner.stamp()
    if (entry.isOwed) this.owner.onSecured()
    if (entry.isOwed && this.journal.enabled && !entry.isStored) this.store(entry)
    const { forward } = entry
    entry.forward = null
    forward?.settle(Math.max(0, entry.storedIn))
  }

  private store(entry: Entry): void {
    entry.stamp ||= this.owner.stamp()
    entry.storedIn = this.journal.putRecord(
      outboxKind,
      outboxKey(this.peer, entry),
      outboxValue(entry, this.owner.names)
    )
    this.counts.forward_stored_total += entry.count
  }

  private shift(): void {
    const entry = this.entries[this.first]
    this.entries[this.first++] = undefined
    if (this.next < this.first) this.next = this.first
    if (this.assigned < this.first) this.assigned = this.first
    if (this.secured < this.first) this.secured = this.first
    if (this.kept < this.first) this.kept = this.first
    invariant(entry !== undefined, "an entry leaves its stream once")
    if (entry.isGone) this.goneBytes -= entry.bytes
    else this.release(entry)
    if (this.first < closeGapFrom && this.first < this.entries.length) return
    if (this.first * 2 < this.entries.length) return
    const { first } = this
    this.entries = this.entries.slice(first)
    this.moveIndexes((index) => index - first)
  }

  private moveIndexes(moved: (index: number) => number): void {
    this.first = moved(this.first)
    this.next = moved(this.next)
    this.secured = moved(this.secured)
    this.kept = moved(this.kept)
    this.assigned = moved(this.assigned)
  }

  private release(entry: Entry): void {
    entry.isGone = true
    this.outbox.remove(entry)
    const { forward, isStored } = entry
    if (isStored) this.deletedIn = this.journal.deleteRecordLazily(outboxKind, outboxKey(this.peer, entry))
    if (isStored && entry.message.qos === 1) this.repeatableUntil = this.deletedIn
    entry.forward = null
    forward?.settle(isStored || entry.level < RouteLevel.Durable ? 0 : this.awaitDeletions())
  }

  /**
   * The peer may have written neither this message nor its position (store/Deferrals.ts). If both nodes crash, older
   * entries must not be repeated without it [MQTT-4.6.0-6] [MQTT5-4.6.0-6]. Returns the batch to wait for.
   */
  private awaitDeletions(): number {
    const { journal, repeatableUntil } = this
    // While this store stalls, the peer's store alone keeps the messages flowing.
    if (repeatableUntil <= journal.committed || journal.isStalled) return 0
    return repeatableUntil === journal.batch ? journal.announce(true) : repeatableUntil
  }

  // --- the overflow ------------------------------------------------------------------------------------------------

  /** How full the outbox would be with this much more. Infinity without a store. */
  private fillWith(messages: number, bytes: number): number {
    const { outbox, overflow, owner, peer } = this
    const diskBytes = owner.diskBytes(peer)
    if (diskBytes === undefined) return Infinity
    return outbox.fillWith(overflow.messages + messages, overflow.bytes + bytes, diskBytes)
  }

  private overflows(entry: Entry): boolean {
    return !this.overflow.isEmpty || (!this.outbox.hasRoomFor(entry) && this.fillWith(entry.count, entry.bytes) <= 1)
  }

  /** Stores a new entry in the overflow. Returns false if it is dropped and counted. */
  private spill(entry: Entry, now: number): boolean {
    const { forward } = entry
    entry.forward = null
    if (!this.makeRoomOnDisk(entry)) {
      this.counts.forward_dropped_full_total += entry.count
      this.report("full", entry, entry.count)
      forward?.settle()
      return false
    }
    // A crash must not keep this entry, and lose earlier ones.
    for (const earlier of this.entries.slice(this.secured)) if (earlier !== undefined) this.secure(earlier)
    this.secured = this.entries.length
    entry.epoch = this.formerEpoch ?? entry.epoch
    this.owner.onSecured()
    this.store(entry)
    this.overflow.append(entry)
    if (forward !== null && this.fallsBehind) this.slowed.push({ forward, batch: entry.storedIn, at: now })
    else forward?.settle(entry.storedIn)
    return true
  }

  private get fallsBehind(): boolean {
    return this.ready && this.overflow.bytes > this.leastOverflow + maxGrowthBytes
  }

  private releaseSlowed(now: number): void {
    const { slowed } = this
    if (slowed.length === 0) return
    const deadline = this.fallsBehind ? now - this.limits.forwardTimeoutMillis : Infinity
    for (const { batch, forward } of slowed.splice(0, firstWhere(slowed, ({ at }) => at > deadline))) {
      forward.settle(batch)
    }
  }

  /** Moves pages from the overflow into memory, as far as that has room. */
  private refill(): void {
    const { journal, outbox, overflow } = this
    while (overflow.beginsVoid ? !journal.admission.isFull : !outbox.isNearlyFull) {
      const page = overflow.take()
      if (page === undefined) break
      for (const entry of page.entries) {
        outbox.add(entry.count, entry.bytes)
        if (entry.epoch === this.formerEpoch) this.moveToEpoch(entry)
        if (page.isVoid) this.abandon(entry)
        else if (this.isDown && !this.outlastsPeer(entry)) this.giveUp(entry)
        else this.entries.push(entry)
      }
      this.leastOverflow = Math.min(this.leastOverflow, overflow.bytes)
      // The peer may have got these entries before a restart of this node.
      if (this.ready) this.skipReached()
      this.onAck(this.acknowledged)
    }
    if (overflow.isEmpty) this.formerEpoch = undefined
  }

  /**
   * The largest share gives way, as in memory. It loses entries that are in memory, or else the new one. A limit that has
   * shrunk costs at most two bytes for each new one. Returns false if the new entry has to go.
   */
  private makeRoomOnDisk(entry: Entry): boolean {
    const { limits, outbox, overflow, owner, peer } = this
    const fill = () => this.fillWith(entry.count, entry.bytes)
    if (fill() <= 1) return true
    this.assignShares(Infinity)
    const own = owner.subscriptionsOf(peer, entry)
    const largest = (overflow.bytes > outbox.bytes ? overflow.largestShare : outbox.largestShare) ?? own
    let freed = 0
    while ((own !== largest || limits.outboxWhenFull === "drop_oldest") && freed < 2 * entry.bytes && fill() > 1) {
      const loser = outbox.nextLossOf(largest)
      if (loser === undefined) break
      freed += loser.bytes
      this.lose(loser)
    }
    if (freed >= entry.bytes || fill() <= (own === largest ? 1 : maxFill)) return true
    outbox.noteLoss(own, entry.count)
    return false
  }

  // --- a full outbox -----------------------------------------------------------------------------------------------

  /** Drops entries until the others fit. `newest` has just been added. */
  private makeRoom(newest: Entry | undefined): void {
    const { outbox } = this
    this.assignShares(Infinity)
    for (let entry = outbox.nextLoss(newest); entry !== undefined; entry = outbox.nextLoss(newest)) {
      this.lose(entry)
    }
  }

  private lose(entry: Entry): void {
    this.counts.forward_dropped_full_total += entry.count
    this.report("full", entry, entry.count)
    this.discard(entry)
  }

  /** Takes an entry out of any position in the queue. It may change all indexes. */
  private discard(entry: Entry): void {
    this.goneBytes += entry.bytes
    this.release(entry)
    if (this.goneBytes * 8 > this.outbox.bytes) this.removeGone()
  }

  private assignShares(most: number): void {
    const end = Math.min(this.entries.length, this.assigned + most)
    for (; this.assigned < end; this.assigned++) {
      const entry = this.entries[this.assigned]
      if (isKept(entry)) this.outbox.assign(entry)
    }
  }

  private forgetShares(): void {
    this.outbox.forgetShares()
    this.assigned = this.first
  }

  private removeGone(): void {
    const { entries } = this
    this.entries = entries.filter(isKept)
    this.moveIndexes((index) => entries.slice(0, index).filter(isKept).length)
    this.goneBytes = 0
  }
}

const isKept = (entry: Entry | undefined): entry is Entry => entry?.isGone === false
