// Fills the gaps that other nodes report (SessionGaps.ts). After a session has moved, this node may still keep messages
// for its former node. If the session has not got them on any node, they are copied into the stream to its present
// node. Only this session gets the copies. This code runs in the cluster's turns.
// Invariants: a gap is filled once. A copy is stored on disk if its original is. Nothing is sent to a peer before the
// gaps of all peers are filled.
import { getOrInsert } from "../../base/std/collections.ts"
import { RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import { markApart } from "../../mqtt/markApart.ts"
import type { Message } from "../../mqtt/Message.ts"
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import * as Layout from "../Layout.ts"
import { overtakenCopies, sendEarly } from "./EarlyCopies.ts"
import { Entry, isAfter, nowhere, type Position, type Target } from "./Entry.ts"
import type { ForwardContext, Forwarder } from "./Forwarder.ts"
import { packetAt } from "./forwardFrames.ts"
import type { NodeNames } from "./outboxRecords.ts"
import { filledKind, gapKey, ReportedGap, type Stay } from "./SessionGaps.ts"

export interface GapFillerOptions extends ForwardContext {
  readonly forwarder: Forwarder
  readonly names: NodeNames
  /** Returns true if this node knows the current routes of the peer. */
  readonly isCurrent: (peer: string) => boolean
  readonly matches: (peer: string, message: Message) => boolean
  /** Delivers a message to these sessions of this node, if they have a matching subscription. */
  readonly deliverTo: (message: Message, clientIds: ReadonlySet<string>, position: Position) => void
  readonly counts: { forward_filled_total: number }
}

/** Sessions that have been on the same nodes between the same positions. */
interface Group {
  readonly key: string
  readonly stays: ReadonlyArray<Stay & { readonly number: number }>
  readonly clientIds: Set<string>
}

interface Job {
  readonly node: string
  readonly gaps: ReadonlyArray<ReportedGap>
  readonly groups: ReadonlyArray<Group>
  /** Nodes where the sessions were. */
  readonly sources: Array<string>
  source: string | undefined
  /** The entries of `source` that are left to check. Later ones have gone to the sessions' present node anyway. */
  from: Position
  until: Position
  readonly copies: Array<{ readonly entry: Entry; readonly isStored: boolean }>
  /** The copies whose originals do not wait for a commit. Only these copies may be sent before they are stored. */
  readonly sendable: Set<Entry>
  hasCopied: boolean
  readonly targets: Map<string, ReadonlyArray<Target>>
}

/** How many entries are checked in one turn. */
const entriesAtATime = 2_048
/** The largest number of keys for one message. If there are more, the message is copied. */
const maxKeys = 1_000
const idsAtATime = 500
const busyAtMost = 3_000

export class GapFiller implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Gaps, FrameKind.AllGapsReported]
  private readonly options: GapFillerOptions
  private readonly pending = new Map<string, Array<ReportedGap>>()
  private readonly jobs = new Map<string, Job>()
  private busySince = 0
  /** Peers that have reported all their gaps since their link came up. */
  private readonly reporters = new Set<string>()
  /** The gaps that were filled, by peer and id. The value is true if the peer has reported the gap on this link. */
  private readonly filled = new Map<string, Map<string, boolean>>()

  constructor(options: GapFillerOptions) {
    this.options = options
  }

  /** Takes a row of the store, before the first link. */
  restore(key: string): void {
    const [node = "", id = ""] = key.split("\n")
    this.filledBy(node).set(id, false)
  }

  /** Returns true if the peer has reported all its gaps and they are filled. */
  isDone(peer: string): boolean {
    return this.reporters.has(peer) && !this.isFilling(peer)
  }

  /**
   * True while other peers have to wait for the gaps. The time is limited, so that a peer with known gaps but unknown
   * routes does not block the others.
   */
  get isBusy(): boolean {
    return (this.pending.size > 0 || this.jobs.size > 0) && this.options.now() - this.busySince < busyAtMost
  }

  /** True while the messages that are kept for this peer still have to be checked. */
  isReading(peer: string): boolean {
    return [...this.jobs.values()].some(({ source, sources }) => source === peer || sources.includes(peer))
  }

  private isFilling(peer: string): boolean {
    return this.pending.has(peer) || this.jobs.has(peer)
  }

  /** The gaps may also belong to sessions of this node. */
  fill(node: string, gaps: ReadonlyArray<ReportedGap>): void {
    const filled = this.filledBy(node)
    const again: Array<string> = []
    const fresh: Array<ReportedGap> = []
    for (const gap of gaps) {
      if (!filled.has(gap.id)) fresh.push(gap)
      else {
        filled.set(gap.id, true)
        again.push(gap.id)
      }
    }
    this.say(node, again)
    if (fresh.length === 0) return
    if (this.pending.size === 0 && this.jobs.size === 0) this.busySince = this.options.now()
    getOrInsert(this.pending, node, () => []).push(...fresh)
    this.options.forwarder.wake()
  }

  /** Called in a turn of the cluster. */
  work(): void {
    for (const [node, gaps] of this.pending) {
      if (this.jobs.has(node) || !this.isReady(node)) continue
      this.pending.delete(node)
      this.jobs.set(node, this.job(node, gaps))
    }
    for (const job of this.jobs.values()) {
      if (!this.isReady(job.node)) continue
      if (job.source === undefined && job.sources.length === 0) this.finish(job)
      else this.step(job)
    }
  }

  private isReady(node: string): boolean {
    const { bus, forwarder, isCurrent } = this.options
    return node === bus.self.name || (isCurrent(node) && forwarder.stream(node).isReady)
  }

  private job(node: string, gaps: ReadonlyArray<ReportedGap>): Job {
    const { names } = this.options
    const groups = new Map<string, Group>()
    const sources = new Set<string>()
    for (const { clientId, stays } of gaps) {
      const key = gapKey(stays)
      const numbered = () => stays.map((stay) => ({ ...stay, number: names.numberOf(stay.node) }))
      getOrInsert(groups, key, () => ({ key, stays: numbered(), clientIds: new Set<string>() })).clientIds.add(clientId)
      for (const stay of stays) if (stay.node !== node) sources.add(stay.node)
    }
    return {
      node,
      gaps,
      groups: [...groups.values()],
      sources: [...sources],
      source: undefined,
      from: nowhere,
      until: nowhere,
      copies: [],
      sendable: new Set(),
      hasCopied: false,
      targets: new Map()
    }
  }

  private step(job: Job): void {
    const { forwarder, journal } = this.options
    const isNext = job.source === undefined
    const source = job.source ??= job.sources.pop() ?? ""
    const stream = forwarder.known(source)
    if (isNext) [job.from, job.until] = [nowhere, stream?.last ?? nowhere]
    const isLong = stream?.hasOverflow === true
    if (isLong && journal.admission.isFull) return
    const entries = stream === undefined ? [] : stream.readAfter(job.from, entriesAtATime)
    if (entries === undefined) return
    for (const entry of entries) this.copy(job, source, entry)
    const { epoch, sequence } = entries.at(-1) ?? job.until
    job.from = { epoch, sequence }
    if (!isAfter(job.until, job.from)) job.source = undefined
    // The copies of a long outbox would not fit into memory together.
    if (isLong) this.insert(job)
    forwarder.wake()
  }

  private copy(job: Job, source: string, entry: Entry): void {
    const { recipients } = entry
    if (recipients === undefined || !entry.target.routes || !entry.isOwed) return
    const { bus, deliverTo, journal, matches, names, topics } = this.options
    const number = names.numberOf(source)
    for (let at = entry.start, sequence = entry.sequence; at < entry.end; sequence++) {
      const { buffer, end, epoch, expiresAt, origin, receivedAt, shape } = entry
      const owed = job.groups.filter((group) => isMissing(group, number, recipients, entry, { epoch, sequence }))
      if (owed.length === 0 && entry.count === 1) return
      const message = packetAt(buffer, at, end, shape, origin, receivedAt, expiresAt, topics)
      at = message.end
      if (owed.length === 0) continue
      if (job.node === bus.self.name) {
        for (const { clientIds } of owed) deliverTo(markApart(message), clientIds, { epoch, sequence })
        continue
      }
      if (!matches(job.node, message)) continue
      const isStored = entry.isStored || entry.forward === null
      for (const [index, target] of this.targetsOf(job, owed).entries()) {
        const last = job.copies[job.copies.length - 1]
        if (
          index === 0 && last?.isStored === isStored && last.entry.epoch === epoch &&
          last.entry.forward === entry.forward && last.entry.follows(message, target, sequence, recipients)
        ) continue
        const { forward } = entry
        if (forward !== null) forward.open++
        // Further copies with the same position get a new one when they are inserted.
        const position = { epoch, sequence }
        const copy = new Entry(position, message, target, RouteLevel.Durable, this.options.now(), forward, recipients)
        copy.stamp = entry.stamp
        job.copies.push({ entry: copy, isStored })
        if (entry.storedIn <= journal.committed) job.sendable.add(copy)
      }
    }
  }

  /** Returns the same object for the same sessions, so that their messages can form runs. */
  private targetsOf(job: Job, groups: ReadonlyArray<Group>): ReadonlyArray<Target> {
    const key = groups.map((group) => group.key).join()
    return getOrInsert(job.targets, key, () => {
      const targets: Array<Target> = []
      for (let at = 0; at < groups.length; at += maxKeys) {
        const keys = groups.slice(at, at + maxKeys).map((group) => group.key)
        targets.push({ routes: false, groups: keys, hops: 0 })
      }
      return targets
    })
  }

  private insert(job: Job): void {
    const { bus, counts, forwarder, now } = this.options
    const { node, sendable } = job
    const copies = job.copies.splice(0).sort(({ entry: one }, { entry: other }) => isAfter(one, other) ? 1 : -1)
    if (copies.length === 0) return
    for (const { entry } of copies) counts.forward_filled_total += entry.count
    const stream = forwarder.stream(node)
    stream.insert(copies, () => forwarder.nextSequence())
    sendEarly(bus, node, overtakenCopies(stream.unsent).filter((copy) => sendable.has(copy)), now())
    sendable.clear()
    job.hasCopied = true
  }

  private finish(job: Job): void {
    const { bus, forwarder, journal } = this.options
    const { gaps, node } = job
    this.jobs.delete(node)
    this.insert(job)
    const filled = this.filledBy(node)
    // This node never reports a gap to itself twice.
    for (const { id } of node === bus.self.name ? [] : gaps) {
      filled.set(id, true)
      if (job.hasCopied) journal.putRecord(filledKind, `${node}\n${id}`, new Uint8Array(1))
    }
    this.say(node, gaps.map(({ id }) => id))
    forwarder.wake()
  }

  /**
   * Reports filled gaps after the copies were sent. Until then the other node needs the gaps to find the sessions for
   * the copies.
   */
  private say(node: string, ids: ReadonlyArray<string>): void {
    const { bus, forwarder } = this.options
    if (ids.length === 0 || node === bus.self.name) return
    forwarder.whenSent(node, () => {
      // If the link has no room, the peer reports the gap again on the next link.
      for (let at = 0; at < ids.length; at += idsAtATime) {
        bus.send(node, FrameKind.GapsFilled, Layout.texts.write(ids.slice(at, at + idsAtATime)))
      }
    })
  }

  private filledBy(node: string): Map<string, boolean> {
    return getOrInsert(this.filled, node, () => new Map())
  }

  linkUp({ name }: Peer): void {
    this.linkDown({ name })
    for (const id of this.filledBy(name).keys()) this.filledBy(name).set(id, false)
  }

  linkDown({ name }: Pick<Peer, "name">): void {
    this.reporters.delete(name)
    this.pending.delete(name)
    const job = this.jobs.get(name)
    if (job === undefined) return
    this.jobs.delete(name)
    for (const { entry } of job.copies) entry.forward?.settle()
  }

  receive({ name }: Peer, kind: FrameKind, bytes: Buffer): void {
    if (kind === FrameKind.Gaps) return this.fill(name, Layout.list(ReportedGap).read(bytes))
    this.reporters.add(name)
    // If the peer has not reported a gap again, it knows that the gap is filled.
    for (const [id, again] of this.filledBy(name)) if (!again) this.forget(name, id)
    this.options.forwarder.wake()
  }

  private forget(name: string, id: string): void {
    this.filledBy(name).delete(id)
    this.options.journal.deleteRecordLazily(filledKind, `${name}\n${id}`)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    for (const id of this.filledBy(name).keys()) this.forget(name, id)
    this.filled.delete(name)
  }
}

/** Returns true if these sessions should have got the message on the node `source`, and have not got it on any node. */
const isMissing = (
  { stays }: Group,
  source: number,
  recipients: ReadonlyArray<number>,
  entry: Position,
  position: Position
): boolean => {
  const now = stays[stays.length - 1]?.number
  // If the message was addressed to several former nodes of these sessions, only the last of those nodes counts.
  const from = stays.findLast(({ number, until }) =>
    number !== now && recipients.includes(number) && isAfter(entry, until)
  )
  if (from?.number !== source) return false
  return !stays.some(({ after, number, until }) =>
    recipients.includes(number) && isAfter(position, after) && !isAfter(position, until)
  )
}
