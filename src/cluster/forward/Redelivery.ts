// Gives the messages that this node keeps for members to the sessions that match now: before an operator removes dead
// members, and when members return with other stores (ReplacedStores.ts). Each copy names the id of its original, so
// that sessions can skip what they have had. The originals stay. This code runs in the cluster's turns.
// Invariants: the copies keep their order. A message that is kept for several of the members is copied once.
import { Forward, type MessageId, RouteLevel } from "../../broker/router/RemoteRoutes.ts"
import { markApart } from "../../mqtt/markApart.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { BusPart, Peer } from "../Bus.ts"
import {
  type Entry,
  formerPositionKey,
  isAfter,
  isForGroups,
  nowhere,
  originalPosition,
  type Position
} from "./Entry.ts"
import type { ForwardContext, Forwarder } from "./Forwarder.ts"
import { messagesOf } from "./forwardFrames.ts"
import type { NodeNames } from "./outboxRecords.ts"
import type { PeerStream } from "./PeerStream.ts"

/**
 * The first gap key of a copy says whether its node has got the original too. With `replaced` as its second key, only
 * sessions with a deduplication window get it. No operator has asked for such a copy, so it must cause no duplicate.
 */
export const redeliveryKeys = { again: "$gap/removed again", first: "$gap/removed", replaced: "$gap/replaced" }

export interface RedeliveryOptions extends ForwardContext {
  readonly forwarder: Forwarder
  readonly names: NodeNames
  /** True while the peer gets no kept messages, because it has another store. */
  readonly isHeld: (peer: string) => boolean
  /** The names of the nodes that have a matching subscription of at least this level, this one included. */
  readonly nodesFor: (message: Message, least: RouteLevel) => ReadonlyArray<string>
  /** True if the shared group has a member on a living node. */
  readonly hasMember: (key: string) => boolean
  /** Delivers a copy with these gap keys to the sessions of this node. */
  readonly deliver: (message: Message, id: MessageId, keys: ReadonlyArray<string>) => void
}

interface Job {
  /** For each member, the number of its messages that have found a subscription. */
  readonly delivered: Map<string, number>
  /** The position of the last entry that was read, and of the last message that was copied. */
  read: Position
  copied: Position
  isRead: boolean
  /** True if another command has begun since. The outboxes may have grown meanwhile. */
  isStale: boolean
  /** The other nodes that do not have their copies yet, and the batch that has those for this node. */
  readonly forward: Forward
  batch: number
  /** Set if the members have returned with other stores. Their entries after `until` are for their present sessions. */
  readonly replaced?: { readonly until: Position; readonly lost: Lost; readonly done: (lost: Lost) => void }
}

/** For each member, the number of its messages that have found no subscription. */
type Lost = Map<string, number>

const newJob = (members: ReadonlyArray<string>): Job => ({
  delivered: new Map(members.map((member) => [member, 0])),
  read: nowhere,
  copied: nowhere,
  isRead: false,
  isStale: false,
  forward: new Forward(),
  batch: 0
})

/** How many entries are copied in one turn. */
const entriesAtATime = 512

export class Redelivery implements BusPart {
  private readonly options: RedeliveryOptions
  private readonly jobs = new Map<string, Job>()
  private readonly replacements: Array<Job> = []

  constructor(options: RedeliveryOptions) {
    this.options = options
  }

  /** Each command counts the messages first. Its first request then reads what an earlier command has not seen. */
  counted(): void {
    for (const job of this.jobs.values()) job.isStale = true
  }

  /** Begins to deliver, or goes on. Returns true when all copies are safe. */
  request(members: ReadonlyArray<string>): boolean {
    const { forwarder, journal } = this.options
    const fresh = members.filter((member) => !this.jobs.has(member))
    const job = newJob(fresh)
    for (const member of fresh) this.jobs.set(member, job)
    for (const [member, one] of this.jobs) if (one.isStale && members.includes(member)) one.isStale = one.isRead = false
    forwarder.wake()
    return [...this.jobs].every(([member, { batch, forward, isRead }]) =>
      !members.includes(member) || (isRead && forward.settled && Math.max(batch, forward.batch) <= journal.committed)
    )
  }

  /** Calls `done` when the journal has all copies. So a later deletion of the originals cannot overtake them. */
  replace(members: ReadonlyArray<string>, done: (lost: Lost) => void): void {
    const { forwarder } = this.options
    const ends = members.map((member) => forwarder.stream(member).last ?? nowhere)
    const until = ends.reduce<Position>((last, end) => isAfter(end, last) ? end : last, nowhere)
    this.replacements.push({ ...newJob(members), replaced: { until, lost: new Map(), done } })
    forwarder.wake()
  }

  /** The number of the member's messages that have found a subscription so far. */
  deliveredOf(member: string): number {
    return this.jobs.get(member)?.delivered.get(member) ?? 0
  }

  /** The peer is removed. Returns how many of its messages were delivered, or go to other members of their groups. */
  conclude(stream: PeerStream): number {
    const delivered = this.deliveredOf(stream.peer)
    const unread = stream.entriesAfter(this.jobs.get(stream.peer)?.read ?? nowhere, Infinity)
    this.end(stream.peer)
    return delivered + unread.filter((entry) => entry.isOwed && this.goesToGroup(stream, entry)).length
  }

  private goesToGroup(stream: PeerStream, entry: Entry): boolean {
    return stream.returns(entry) && entry.target.groups.some(this.options.hasMember)
  }

  private end(member: string): void {
    this.jobs.get(member)?.delivered.delete(member)
    this.jobs.delete(member)
  }

  work(): void {
    if (this.jobs.size + this.replacements.length === 0 || this.isCongested) return
    const job = [...this.replacements, ...this.jobs.values()].find(({ isRead }) => !isRead)
    if (job === undefined || !this.step(job)) return
    if (job.isRead && job.replaced !== undefined) {
      this.replacements.shift()
      job.replaced.done(job.replaced.lost)
    }
    this.options.forwarder.wake()
  }

  /** The copies must not fill the outbox for a living node. That of a replaced node drains only after the copying. */
  private get isCongested(): boolean {
    const { bus, forwarder, isHeld } = this.options
    return [...bus.peers.keys()].some((peer) => forwarder.known(peer)?.isHalfFull === true && !isHeld(peer))
  }

  /** Returns false if it has to wait for the disk. */
  private step(job: Job): boolean {
    const { forwarder, journal } = this.options
    const { delivered, replaced } = job
    const read: Array<{ readonly member: string; readonly entry: Entry }> = []
    // A later entry of one member must wait until the earlier ones of all members are read.
    const ends = replaced === undefined ? [] : [replaced.until]
    for (const member of delivered.keys()) {
      const stream = forwarder.stream(member)
      const entries = stream.readAfter(job.read, entriesAtATime)
      if (entries === undefined || (stream.hasOverflow && journal.admission.isFull)) return false
      const end = entries.at(-1)
      if (end !== undefined && isAfter(stream.last ?? nowhere, end)) ends.push(end)
      read.push(...entries.map((entry) => ({ member, entry })))
    }
    const next = read.filter(({ entry }) => !ends.some((end) => isAfter(entry, end))).sort((one, other) =>
      isAfter(one.entry, other.entry) ? 1 : -1
    )
    job.isRead = next.length === 0
    for (const [index, { entry, member }] of next.entries()) {
      // Entries with the same position belong into one step.
      const isNew = isAfter(entry, job.read)
      if (isNew && (index >= entriesAtATime || this.isCongested)) break
      job.read = { epoch: entry.epoch, sequence: entry.sequence }
      const found = entry.isOwed ? this.pass(job, member, entry) : 0
      delivered.set(member, (delivered.get(member) ?? 0) + found)
      // A node passes the messages of shared groups on, or counts them itself.
      if (replaced === undefined || entry.isGone || isForGroups(entry.target)) continue
      const lost = entry.isOwed ? entry.count - found : this.unwanted(member, entry)
      replaced.lost.set(member, (replaced.lost.get(member) ?? 0) + lost)
    }
    job.batch = journal.barrier()
    return true
  }

  /** The sessions of a node without a store are not durable. So their messages get no copies, and are only counted. */
  private unwanted(member: string, entry: Entry): number {
    const { nodesFor, topics } = this.options
    return [...messagesOf(entry, topics)].filter((one) => !nodesFor(one, RouteLevel.QoS0).includes(member)).length
  }

  /** Returns how many messages of the entry have found a subscription. */
  private pass(job: Job, member: string, entry: Entry): number {
    const { bus, forwarder, names, nodesFor, topics } = this.options
    const { epoch, recipients, target } = entry
    const least = job.replaced === undefined ? RouteLevel.QoS0 : RouteLevel.Durable
    const awaitsOriginal = (node: string) =>
      node === member || (job.delivered.has(node) && recipients?.includes(names.numberOf(node)) === true)
    // The removal itself gives these messages to other members of their groups.
    if (isForGroups(target)) return this.goesToGroup(forwarder.stream(member), entry) ? 1 : 0
    let found = 0
    let sequence = entry.sequence
    for (const message of messagesOf(entry, topics)) {
      const position = { epoch, sequence: sequence++ }
      const nodes = nodesFor(message, least).filter((node) => node === bus.self.name || bus.peers.has(node))
      if (nodes.length > 0) found++
      if (!isAfter(position, job.copied)) continue
      job.copied = position
      for (const node of nodes.filter((one) => !awaitsOriginal(one))) {
        this.copy(job, { entry, message, node, original: originalPosition(target.groups, position) })
      }
    }
    return found
  }

  private copy({ forward, replaced }: Job, { entry, message, node, original }: Copy): void {
    const { bus, deliver, forwarder, names } = this.options
    const isAgain = node === bus.self.name || entry.recipients?.includes(names.numberOf(node)) !== false
    const keys = [isAgain ? redeliveryKeys.again : redeliveryKeys.first, ...replaced ? [redeliveryKeys.replaced] : []]
    if (node === bus.self.name) return deliver(markApart(message), { node, ...original }, keys)
    const stream = forwarder.stream(node)
    const sequence = forwarder.nextSequence()
    const target = { routes: false, groups: [...keys, formerPositionKey(original, sequence)], hops: 0 }
    const level = RouteLevel.Durable
    const storeFirst = replaced !== undefined
    forwarder.keep(stream, { message, target, level, sequence, recipients: undefined, forward, storeFirst })
  }

  linkUp({ name }: Peer): void {
    this.end(name)
  }
}

interface Copy {
  readonly entry: Entry
  readonly message: Message
  readonly node: string
  /** The position that the message had when it was published. */
  readonly original: Position
}
