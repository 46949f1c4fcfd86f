// Gives the messages that this node keeps for dead members to the sessions that match now, before an operator removes
// these members. Each copy names the id of its original, so that sessions can skip what they have had. The originals
// stay until the removal. This code runs in the cluster's turns.
// Invariants: the copies keep their order. A message that is kept for several of the members is copied once.
import { markApart } from "../../mqtt/markApart.ts"
import type { Message } from "../../mqtt/Message.ts"
import { Forward, type MessageId, RouteLevel } from "../../router/RemoteRoutes.ts"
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

/** A copy has one of these gap keys. It says whether its node has got the original too. */
export const redeliveryKeys = { again: "$gap/removed again", first: "$gap/removed" }

export interface RedeliveryOptions extends ForwardContext {
  readonly forwarder: Forwarder
  readonly names: NodeNames
  /** The names of the nodes that have a matching subscription, this one included. */
  readonly nodesFor: (message: Message) => ReadonlyArray<string>
  /** True if the shared group has a member on a living node. */
  readonly hasMember: (key: string) => boolean
  /** Delivers a copy to the sessions of this node. `isAgain`: this node has had the original. */
  readonly deliver: (message: Message, id: MessageId, isAgain: boolean) => void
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
}

/** How many entries are copied in one turn. */
const entriesAtATime = 512

export class Redelivery implements BusPart {
  private readonly options: RedeliveryOptions
  private readonly jobs = new Map<string, Job>()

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
    const delivered = new Map(fresh.map((member) => [member, 0]))
    const job = {
      delivered,
      read: nowhere,
      copied: nowhere,
      isRead: false,
      isStale: false,
      forward: new Forward(),
      batch: 0
    }
    for (const member of fresh) this.jobs.set(member, job)
    for (const [member, one] of this.jobs) if (one.isStale && members.includes(member)) one.isStale = one.isRead = false
    forwarder.wake()
    return [...this.jobs].every(([member, { batch, forward, isRead }]) =>
      !members.includes(member) || (isRead && forward.settled && Math.max(batch, forward.batch) <= journal.committed)
    )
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
    if (this.jobs.size === 0 || this.isCongested) return
    const job = [...this.jobs.values()].find(({ isRead }) => !isRead)
    if (job === undefined) return
    this.step(job)
    this.options.forwarder.wake()
  }

  /** The copies must not fill the outbox for a living node. */
  private get isCongested(): boolean {
    const { bus, forwarder } = this.options
    return [...bus.peers.keys()].some((peer) => forwarder.known(peer)?.isHalfFull === true)
  }

  private step(job: Job): void {
    const { forwarder, journal } = this.options
    const next = [...job.delivered.keys()].flatMap((member) =>
      forwarder.stream(member).entriesAfter(job.read, entriesAtATime).map((entry) => ({ member, entry }))
    ).sort((one, other) => isAfter(one.entry, other.entry) ? 1 : -1)
    job.isRead = next.length === 0
    for (const [index, { entry, member }] of next.entries()) {
      // Entries with the same position belong into one step.
      const isNew = isAfter(entry, job.read)
      if (isNew && (index >= entriesAtATime || this.isCongested)) break
      job.read = { epoch: entry.epoch, sequence: entry.sequence }
      if (entry.isOwed) job.delivered.set(member, this.deliveredOf(member) + this.pass(job, member, entry))
    }
    job.batch = journal.barrier()
  }

  /** Returns how many messages of the entry have found a subscription. */
  private pass(job: Job, member: string, entry: Entry): number {
    const { bus, forwarder, nodesFor, topics } = this.options
    const { epoch, target } = entry
    // The removal itself gives these messages to other members of their groups.
    if (isForGroups(target)) return this.goesToGroup(forwarder.stream(member), entry) ? 1 : 0
    let found = 0
    let sequence = entry.sequence
    for (const message of messagesOf(entry, topics)) {
      const position = { epoch, sequence: sequence++ }
      const nodes = nodesFor(message).filter((node) => node === bus.self.name || bus.peers.has(node))
      if (nodes.length > 0) found++
      if (!isAfter(position, job.copied)) continue
      job.copied = position
      for (const node of nodes) {
        this.copy(job, { entry, message, node, original: originalPosition(target.groups, position) })
      }
    }
    return found
  }

  private copy({ forward }: Job, { entry, message, node, original }: Copy): void {
    const { bus, deliver, forwarder, names } = this.options
    if (node === bus.self.name) return deliver(markApart(message), { node, ...original }, true)
    const isAgain = entry.recipients?.includes(names.numberOf(node)) !== false
    const stream = forwarder.stream(node)
    const sequence = forwarder.nextSequence()
    const groups = [isAgain ? redeliveryKeys.again : redeliveryKeys.first, formerPositionKey(original, sequence)]
    const target = { routes: false, groups, hops: 0 }
    const level = RouteLevel.Durable
    forwarder.keep(stream, { message, target, level, sequence, recipients: undefined, forward, storeFirst: false })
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
