// Finds out which nodes are members and which are alive, by gossip (SWIM). Each node regularly probes one other node,
// first directly and then through others. A node that does not respond is suspected. If it does not object in time, it
// counts as dead. Plain code over the bus, in the cluster's turn.
// Invariant: only a member itself raises its incarnation. So all nodes agree on the order of entries about a member
// (MemberTable.ts). A member with a store stays until it leaves or is removed, however long it is dead.
import { Signal } from "../../base/std/hooks.ts"
import {
  type Bus,
  type BusPart,
  FrameKind,
  type MemberChange,
  type Members,
  type MembersListener,
  type MemberStatus,
  type Peer
} from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import { Machines } from "./Machines.ts"
import {
  type Change,
  isLater,
  isPresent,
  type Member,
  type MemberEntry,
  MemberTable,
  readEntry,
  writeEntry
} from "./MemberTable.ts"
import { Probes } from "./Probes.ts"
import { RememberedMembers } from "./RememberedMembers.ts"

/** All that a node keeps of a member across a restart. */
export interface MemberRecord extends MemberEntry {
  readonly hasStopped: boolean
  readonly hasStore: boolean
}

export interface MembershipOptions {
  readonly bus: Bus
  /** host:port at which other nodes reach this one. */
  readonly address: string
  /** The other workers of this node. */
  readonly workers?: ReadonlyArray<string>
  readonly now: number
  /** The interval of the node's clock. */
  readonly tickMillis: number
  readonly probeIntervalMillis: number
  readonly probeTimeoutMillis: number
  readonly suspicionTimeoutMillis: number
  readonly forgetAfterMillis: number
  readonly maxMembers: number
  /** Returns a number from 0 to 1. */
  readonly random: () => number
  /** True for a name that only another part of this node knows, and waits for. */
  readonly isAwaited?: (name: string) => boolean
  /** True while this node keeps messages for the member. No time limit may end such a member. */
  readonly keepsMessagesFor?: (name: string) => boolean
  /** Reports the address of a member. Undefined if the node is no longer a member. */
  readonly onAddress?: (name: string, address: string | undefined) => void
  readonly onMajority?: (seen: boolean) => void
  readonly onFull?: (name: string) => void
  /** A suspected member with a link to this node has not objected in time, so its link does not work. */
  readonly onDeadLink?: (name: string) => void
  /** Another node uses the name of this one. */
  readonly onSameName?: (epoch: number) => void
}

/** Pause between two rounds of gossip. Each round goes to `gossipTo` nodes. */
const gossipMillis = 200
const gossipTo = 3
const entriesPerGossip = 64
/** About this number of nodes inform a suspected member in each round, so that it can object. */
const remindersEach = 3
const lateReminder = 0.25
/** Limit of entries in one frame of a whole table. */
const entriesPerFrame = 2_000
const helpers = 3
const exchangeMillis = 30_000
/**
 * Tables up to this size are sent to every node with a different digest. Larger ones are sent less often: the pause is
 * `millisPerEntry` for each member.
 */
const smallTable = 20
const millisPerEntry = 2
const housekeepingMillis = 1_000
/** The flags of a MemberState frame. */
const wantsTable = 1
const hasDigest = 2

export class Membership implements BusPart, Members {
  readonly kinds = [
    FrameKind.Probe,
    FrameKind.ProbeAck,
    FrameKind.ProbeRequest,
    FrameKind.MemberState,
    FrameKind.Leaving
  ]
  readonly self: string
  readonly table: MemberTable
  readonly machines: Machines
  /** This node removes a dead member. To the other nodes it looks like a leave. */
  readonly onRemove = new Signal<[name: string]>()
  /** The result of `recordOf` may have changed. */
  readonly onRecord = new Signal<[name: string]>()
  private readonly options: MembershipOptions
  private readonly remembered = new RememberedMembers()
  /** The members that have said that they store nothing. */
  private readonly storeless = new Set<string>()
  private readonly bus: Bus
  private readonly listeners: Array<MembersListener> = []
  private readonly gossip = new GossipQueue()
  private readonly probes = new Probes()
  private readonly suspects = new Set<Member>()
  /** Members whose hosts have refused a connection since their last sign of life. */
  private readonly refusing = new Set<string>()
  /** The last life of each member that has said goodbye. */
  private readonly goodbyes = new Map<string, number>()
  private readonly own: Member
  private readonly writer = new BodyWriter(4096)
  private ring: Array<string> = []
  private now: number
  private probeAt: number
  private gossipAt = 0
  private exchangeAt: number
  private housekeepingAt: number
  private tableAt = 0
  private majorityIsKnown = false
  private isLeaving = false
  /**
   * True if more than half of the machines have a member that is alive or suspect, this one included. It omits members
   * that are absent since this node's start, so decide by `isInMinority`.
   */
  seesMajority = true

  constructor(options: MembershipOptions) {
    this.options = options
    this.bus = options.bus
    this.now = options.now
    const { epoch, name } = options.bus.self
    this.self = name
    this.machines = new Machines(name, options.workers)
    this.table = new MemberTable(options.maxMembers)
    const { address } = options
    this.table.apply({ name, epoch, incarnation: 0, status: "alive", address, ageSeconds: 0 }, options.now)
    this.own = this.table.get(name) ??
      { name, epoch, incarnation: 0, status: "alive", address, since: options.now }
    const { probeIntervalMillis, random } = options
    this.probeAt = options.now + Math.round(random() * probeIntervalMillis)
    this.exchangeAt = options.now + Math.round(random() * exchangeMillis)
    this.housekeepingAt = options.now + housekeepingMillis
  }

  listen(listener: MembersListener): void {
    this.listeners.push(listener)
  }

  status(name: string): MemberStatus | undefined {
    const status = this.table.get(name)?.status
    return status === "left" ? undefined : status
  }

  get present(): ReadonlyArray<string> {
    return this.table.present
  }

  /**
   * This node and all other members, for the operator. Unlike the table, it has those that this node only remembers, and
   * no other node that has left.
   */
  get all(): ReadonlyArray<Member> {
    const known = [...this.table.members.values()].filter((member) => member.status !== "left" || member === this.own)
    return this.own.status === "left" ? known : [...known, ...this.remembered.all]
  }

  /** Also finds a member that has left, or that this node only remembers. */
  member(name: string): Member | undefined {
    return this.table.get(name) ?? this.remembered.get(name)
  }

  recordOf(name: string): MemberRecord | undefined {
    const member = this.member(name)
    const notes = { hasStopped: this.hasStopped(name), hasStore: !this.storeless.has(name) }
    return member && { ...this.table.entryOf(member, this.now), ...notes }
  }

  /** The members that a new peer does not learn by gossip, because the digest has only present ones. */
  get absentRecords(): ReadonlyArray<MemberRecord> {
    return this.all.flatMap(({ name }) =>
      name === this.self || this.present.includes(name) ? [] : this.recordOf(name) ?? []
    )
  }

  /** Takes a member from the store or from a peer. Returns true if it is still a member. */
  remember(record: MemberRecord): boolean {
    const { epoch, name, status } = record
    const known = this.member(name)
    if (name === this.self || (known === undefined && !this.admits(name))) return false
    if (known === undefined || isLater(record, known)) {
      this.storeless.delete(name)
      if (known?.status === "left") this.table.remove(name)
      if (status === "left") this.table.apply(record, this.now)
      else if (this.table.get(name) === undefined) this.remembered.add(record, this.now)
      else if (status === "dead") this.learn(this.doubted(record))
    }
    if (this.member(name)?.epoch === epoch) {
      if (record.hasStopped) this.goodbyes.set(name, epoch)
      if (!record.hasStore) this.storeless.add(name)
    }
    this.onRecord.emit(name)
    return (this.member(name)?.status ?? "left") !== "left"
  }

  /** For a member of which nothing else is known. */
  rememberName(name: string): void {
    this.remember({ ...namedOnly(name), status: "alive", hasStopped: false, hasStore: true })
  }

  setHasStore(name: string, hasStore: boolean): void {
    if (hasStore) this.storeless.delete(name)
    else this.storeless.add(name)
    this.onRecord.emit(name)
  }

  /** Tells the others that this node stops and may come back. So they need not wait until it counts as dead. */
  goAway(): void {
    if (!this.isLeaving) this.part("dead", 0)
  }

  /** True if the member has told this node that it stops, and has not started again. */
  hasStopped(name: string): boolean {
    const member = this.member(name)
    return member !== undefined && !isPresent(member) && this.goodbyes.get(name) === member.epoch
  }

  /** Makes this node a member again after `leave`. */
  rejoin(): void {
    if (!this.isLeaving) return
    this.isLeaving = false
    this.learnOfItself(this.table.entryOf(this.own, this.now))
  }

  /** The quorum is a majority of the machines. Without it, this node may be on the smaller side of a split brain. */
  private checkMajority(): void {
    this.majorityIsKnown = true
    // The status of a member counts, not its link. A missing link between two nodes is not a split of the cluster.
    const dead = [...this.table.members.keys()].filter((name) => this.status(name) === "dead")
    const { absent, running } = this.machines.count(this.present, dead)
    const majority = running > absent
    if (majority === this.seesMajority) return
    this.seesMajority = majority
    this.options.onMajority?.(majority)
  }

  /** Sets the address at which other nodes reach this one, once it listens. */
  announce(address: string): void {
    this.own.address = address
    this.machines.setAddress(this.self, address)
    this.gossip.add(this.table.entryOf(this.own, this.now))
  }

  /** True if the node is a member or there is room for a new one. */
  admits(name: string): boolean {
    const { members } = this.table
    return this.member(name) !== undefined || members.size + this.remembered.size < this.options.maxMembers ||
      this.firstToLeave !== undefined
  }

  /** The member that has left longest ago gives its place to a new one. */
  private get firstToLeave(): Member | undefined {
    const left = [...this.table.members.values()].filter((member) => member.status === "left" && member !== this.own)
    return left.sort((one, other) => one.since - other.since)[0]
  }

  /** Leaves the cluster. The other nodes then no longer count this node or connect to it. */
  leave(): void {
    if (!this.isLeaving) this.part("left", 1)
  }

  private part(status: "left" | "dead", younger: number): void {
    this.isLeaving = true
    const { address, epoch, incarnation, name } = this.own
    this.learn({ name, epoch, incarnation: incarnation + younger, status, address, ageSeconds: 0 })
    this.writer.reset()
    writeEntry(this.writer, this.table.entryOf(this.own, this.now))
    for (const peer of this.bus.peers.keys()) this.bus.send(peer, FrameKind.Leaving, this.writer.written())
  }

  /** Returns undefined if the member can be removed. */
  whyNotRemovable(name: string): string | undefined {
    const status = this.status(name)
    const isUnheard = this.table.get(name) === undefined &&
      (this.remembered.get(name) !== undefined || this.options.isAwaited?.(name) === true)
    if (status === "dead" || isUnheard) return undefined
    if (status === undefined) return "no such member"
    return `this member is ${status}: only a dead member can be removed; a living one has to leave by itself`
  }

  /** Removes a dead member on all nodes. Returns undefined on success, or the reason why not. */
  remove(name: string): string | undefined {
    const obstacle = this.whyNotRemovable(name)
    if (obstacle !== undefined) return obstacle
    this.onRemove.emit(name)
    const { address, epoch, incarnation } = this.member(name) ?? namedOnly(name)
    const entry: MemberEntry = { name, epoch, incarnation: incarnation + 1, status: "left", address, ageSeconds: 0 }
    this.learn(entry)
    // Gossip carries only entries with an address.
    if (address === "") { for (const peer of this.bus.peers.keys()) this.sendState(peer, 0, [entry]) }
    return undefined
  }

  /**
   * The host of a member has refused a connection, so its process has probably ended. But a firewall may refuse only
   * this node. So the member counts as dead only when it is also suspected.
   */
  refused(name: string): void {
    if (this.present.includes(name) && !this.bus.peers.has(name)) this.refusing.add(name)
  }

  linkUp(peer: Peer): void {
    const { epoch, name } = peer
    this.refusing.delete(name)
    this.learn({ name, epoch, incarnation: 0, status: "alive", address: "", ageSeconds: 0 })
    this.probes.cancel(name)
    this.sendState(name, this.self < name ? hasDigest : 0, [
      this.table.entryOf(this.own, this.now),
      ...this.about(name)
    ], false)
    // The digest omits members that have left. A restarted peer would wait for them, and keep messages for them.
    this.sendTable(name, false, (member) => member.status === "left" && member.name !== name)
  }

  linkDown(peer: Peer): void {
    const member = this.table.get(peer.name)
    if (member !== undefined && isPresent(member)) this.probe(member)
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    switch (kind) {
      case FrameKind.Probe: {
        const number = reader.uint32()
        this.readNews(reader, peer.name)
        this.sendNumbered(peer.name, FrameKind.ProbeAck, number)
        return
      }
      case FrameKind.ProbeAck: {
        const asker = this.probes.onAck(reader.uint32())
        this.readNews(reader, peer.name)
        if (asker !== undefined) this.sendNumbered(asker.asker, FrameKind.ProbeAck, asker.number)
        return
      }
      case FrameKind.ProbeRequest: {
        const [number, target] = [reader.uint32(), reader.text()]
        this.readNews(reader, peer.name)
        const relayed = this.probes.relay(peer.name, number, this.now, this.options.probeTimeoutMillis)
        if (relayed !== undefined) this.sendNumbered(target, FrameKind.Probe, relayed)
        return
      }
      case FrameKind.Leaving: {
        const entry = readEntry(reader)
        this.learn(entry)
        const member = this.table.get(entry.name)
        if (member !== undefined) this.goodbyes.set(member.name, entry.epoch)
        this.onRecord.emit(entry.name)
        return
      }
      case FrameKind.MemberState: {
        const flags = reader.uint8()
        const digest = (flags & hasDigest) === 0 ? undefined : reader.uint32()
        this.readNews(reader, peer.name)
        if (digest !== undefined && digest !== this.table.digest) this.offerTable(peer.name)
        if ((flags & wantsTable) !== 0) this.sendTable(peer.name, false)
        return
      }
      default:
        return
    }
  }

  tick(now: number): void {
    // If this node itself was paused, the others must not count as dead.
    const late = Math.max(0, now - this.now - 2 * this.options.tickMillis)
    this.now = now
    this.probes.tick(
      now,
      late,
      (number, probe) => this.probeThroughOthers(number, probe.member),
      ({ epoch, member, startedAt }) => {
        const known = this.table.get(member)
        // A probe can wait behind bulk data on a slow link. Then that data proves that the member is alive.
        if (known?.status === "alive" && known.epoch === epoch && !this.hasMovedSince(member, startedAt)) {
          this.learn({ ...this.table.entryOf(known, now), status: "suspect" })
        }
      }
    )
    if (late > 0) {
      for (const member of this.suspects) member.since += late
      this.remembered.postpone(late)
    }
    this.declareDead(now)
    if (!this.majorityIsKnown) this.checkMajority()
    if (now >= this.probeAt) {
      this.probeAt = now + this.options.probeIntervalMillis
      const next = this.nextInRing()
      if (next !== undefined) this.probe(next)
    }
    if (now >= this.gossipAt && (this.gossip.size > 0 || this.suspects.size > 0)) {
      this.gossipAt = now + gossipMillis
      this.remindSuspects()
      if (this.gossip.size > 0) {
        for (const name of this.randomPeers(gossipTo)) this.sendState(name, 0, this.about(name))
      }
    }
    if (now >= this.exchangeAt) {
      this.exchangeAt = now + exchangeMillis
      for (const name of this.randomPeers(1)) this.sendState(name, hasDigest, [])
    }
    if (this.remembered.size > 0 && !this.isLeaving) this.declareSilent(now)
    if (now >= this.housekeepingAt) this.forgetOld(now)
  }

  // Probes.

  private probe(member: Member): void {
    const { epoch, name } = member
    const number = this.probes.begin(name, epoch, this.now, this.options.probeTimeoutMillis)
    if (number === undefined) return
    if (this.bus.peers.has(name)) this.sendNumbered(name, FrameKind.Probe, number)
    else this.probeThroughOthers(number, name)
  }

  private probeThroughOthers(number: number, target: string): void {
    this.sendNumbered(target, FrameKind.Probe, number)
    for (const name of this.randomPeers(helpers, target)) {
      this.writer.reset().uint32(number).text(target)
      this.writeEntries(this.about(name))
      this.bus.send(name, FrameKind.ProbeRequest, this.writer.written())
    }
  }

  /** Members in random order. Each new round has another order, so every member is probed within two rounds. */
  private nextInRing(): Member | undefined {
    for (let tries = this.ring.length + this.table.presentCount; tries >= 0; tries--) {
      if (this.ring.length === 0) {
        this.ring = [...this.present]
        for (let index = this.ring.length - 1; index > 0; index--) {
          const other = Math.floor(this.options.random() * (index + 1))
          const [one, two] = [this.ring[index], this.ring[other]]
          if (one !== undefined && two !== undefined) [this.ring[index], this.ring[other]] = [two, one]
        }
      }
      const member = this.table.get(this.ring.pop() ?? "")
      if (member !== undefined && member !== this.own && isPresent(member)) return member
    }
    return undefined
  }

  /** Random peers with a link. */
  private randomPeers(count: number, except?: string): ReadonlyArray<string> {
    const names = [...this.bus.peers.keys()]
    const chosen: Array<string> = []
    for (let left = names.length; left > 0 && chosen.length < count; left--) {
      const index = Math.floor(this.options.random() * left)
      const name = names[index]
      if (name !== undefined && name !== except) chosen.push(name)
      const last = names[left - 1]
      if (last !== undefined) names[index] = last
    }
    return chosen
  }

  // Changes of members.

  private learn(news: MemberEntry): void {
    if (news.name === this.self && !(this.isLeaving && !isPresent(news))) return this.learnOfItself(news)
    const isNew = this.table.get(news.name) === undefined
    if (isNew && this.isOutdated(news)) return
    const displaced = isNew && this.table.isFull && news.status !== "left" ? this.firstToLeave : undefined
    if (displaced !== undefined) this.forget(displaced.name)
    if (news.epoch > (this.member(news.name)?.epoch ?? 0)) this.storeless.delete(news.name)
    const before = this.table.get(news.name)?.address ?? ""
    const change = this.table.apply(news, this.now)
    if (change === "full") return this.options.onFull?.(news.name)
    this.remembered.delete(news.name)
    const member = this.table.get(news.name)
    if (member === undefined || (change === undefined && member.address === before)) return
    this.majorityIsKnown = false
    if (member !== this.own) {
      const isCalled = member.status !== "left" && member.address !== ""
      if (isCalled) this.machines.setAddress(member.name, member.address)
      this.options.onAddress?.(member.name, isCalled ? member.address : undefined)
      this.onRecord.emit(member.name)
    }
    // A new member sends its address in its first frame. It is not announced before that.
    if (member.address !== "") this.gossip.add(this.table.entryOf(member, this.now))
    if (change !== undefined) this.changed(change)
  }

  /** For a name that is not in the table. Gossip must not bring back a member that the others have forgotten. */
  private isOutdated(news: MemberEntry): boolean {
    if (this.remembered.get(news.name) !== undefined) return this.remembered.outdates(news)
    return !isPresent(news) && news.ageSeconds * 1000 >= this.options.forgetAfterMillis
  }

  private changed({ before, isNewEpoch, member }: Change): void {
    const { name, status } = member
    if (status === "suspect") {
      this.suspects.add(member)
      // The member can object at once.
      if (this.bus.peers.has(name)) this.sendState(name, 0, this.about(name))
    } else {
      this.suspects.delete(member)
      this.refusing.delete(name)
    }
    if (!isPresent(member)) this.probes.cancel(name)
    if (member !== this.own && (status !== before || isNewEpoch)) this.tellListeners(name, status)
  }

  /** Another node says that this one is suspect, dead or gone. This node corrects it with a higher incarnation. */
  private learnOfItself(news: MemberEntry): void {
    if (news.epoch < this.own.epoch || this.isLeaving) return
    if (news.epoch > this.own.epoch) {
      // The entry is from another node with this name, or from an earlier life of this node whose clock was ahead. The
      // others must not count this node as dead because of it.
      if (news.status === "alive") return this.options.onSameName?.(news.epoch)
      return this.refute(news.epoch + 1, 0)
    }
    if (news.status === "alive" ? news.incarnation <= this.own.incarnation : news.incarnation < this.own.incarnation) {
      return
    }
    this.refute(this.own.epoch, news.incarnation + 1)
  }

  private refute(epoch: number, incarnation: number): void {
    const { address, name } = this.own
    this.table.apply({ name, epoch, incarnation, status: "alive", address, ageSeconds: 0 }, this.now)
    this.gossip.add(this.table.entryOf(this.own, this.now))
    this.gossipAt = this.now
  }

  /**
   * Some nodes tell a suspected member again that it is suspected. The first message or the member's response may have
   * been lost.
   */
  private remindSuspects(): void {
    const share = remindersEach / this.table.presentCount
    for (const { name, since } of this.suspects) {
      // A node that will soon declare the member dead does this more often.
      const chance = this.now - since > this.suspicionMillis / 2 ? Math.max(share, lateReminder) : share
      if (this.bus.peers.has(name) && this.options.random() < chance) this.sendState(name, 0, this.about(name))
    }
  }

  /**
   * Treats "dead" as "suspect" for a member with a link to this node, so that it can object first. After a split of the
   * cluster, each side has declared members of the other side dead.
   */
  private doubted(news: MemberEntry): MemberEntry {
    return news.status === "dead" && this.bus.peers.get(news.name)?.epoch === news.epoch
      ? { ...news, status: "suspect" }
      : news
  }

  private get suspicionMillis(): number {
    return this.options.suspicionTimeoutMillis * Math.max(1, Math.log10(this.table.presentCount))
  }

  private hasMovedSince(name: string, time: number): boolean {
    return (this.bus.movedAt?.(name) ?? -Infinity) > time
  }

  private declareDead(now: number): void {
    const { suspicionMillis } = this
    for (const member of this.suspects) {
      const mayObject = now - member.since < suspicionMillis || this.hasMovedSince(member.name, now - suspicionMillis)
      if (mayObject && !this.refusing.has(member.name)) continue
      this.learn({ ...this.table.entryOf(member, now), status: "dead" })
      if (this.bus.peers.has(member.name)) this.options.onDeadLink?.(member.name)
    }
  }

  /** The other workers of this node may still be reading their stores. Their parent reports one that fails. */
  private declareSilent(now: number): void {
    for (const member of this.remembered.silent(now)) {
      if (this.machines.workers.has(member.name)) continue
      this.learn(this.table.entryOf({ ...member, status: "dead" }, now))
    }
  }

  private forgetOld(now: number): void {
    this.housekeepingAt = now + housekeepingMillis
    const { forgetAfterMillis, keepsMessagesFor } = this.options
    const others = [...this.table.members.values()].filter((member) => member !== this.own)
    // An absent member has to learn who has left meanwhile.
    const missesMember = this.remembered.size > 0 || others.some(({ status }) => status === "dead")
    for (const { name, since, status } of others) {
      if (isPresent({ status }) || now - since < forgetAfterMillis || keepsMessagesFor?.(name) === true) continue
      if (status === "left" ? !missesMember : this.storeless.has(name) && !this.machines.workers.has(name)) {
        this.forget(name)
      }
    }
  }

  private forget(name: string): void {
    const hasLeft = this.table.get(name)?.status === "left"
    this.table.remove(name)
    this.machines.forget(name)
    this.goodbyes.delete(name)
    this.storeless.delete(name)
    this.majorityIsKnown = false
    this.gossip.forget(name)
    this.options.onAddress?.(name, undefined)
    this.onRecord.emit(name)
    if (!hasLeft) this.tellListeners(name, "forgotten")
  }

  private tellListeners(name: string, status: MemberChange): void {
    for (const listener of this.listeners) listener.memberChanged(name, status)
  }

  // Frames.

  /**
   * Returns the entry about the receiver of the frame, unless the receiver counts as alive. The entry tells the
   * receiver that it has to object.
   */
  private about(name: string): ReadonlyArray<MemberEntry> {
    const member = this.table.get(name)
    return member === undefined || member.status === "alive" ? [] : [this.table.entryOf(member, this.now)]
  }

  private sendNumbered(to: string, kind: FrameKind, number: number): boolean {
    this.writer.reset().uint32(number)
    this.writeEntries(this.about(to))
    return this.bus.send(to, kind, this.writer.written())
  }

  private writeEntries(first: ReadonlyArray<MemberEntry>, withNews = true): void {
    const entries = withNews ? [...first, ...this.gossip.take(entriesPerGossip, this.table.presentCount)] : first
    this.writer.uint16(entries.length)
    for (const entry of entries) writeEntry(this.writer, entry)
  }

  private readNews(reader: BodyReader, from: string): void {
    let isDoubted = false
    for (let left = reader.uint16(); left > 0; left--) {
      const entry = readEntry(reader)
      this.learn(this.doubted(entry))
      isDoubted ||= entry.name === this.self && entry.status !== "alive"
    }
    // The sender may be the only node that has not got this node's correction.
    if (isDoubted) this.sendState(from, 0, [this.table.entryOf(this.own, this.now)])
  }

  private sendState(to: string, flags: number, entries: ReadonlyArray<MemberEntry>, news = true): void {
    this.writer.reset().uint8(flags)
    if ((flags & hasDigest) !== 0) this.writer.uint32(this.table.digest)
    this.writeEntries(entries, news)
    this.bus.send(to, FrameKind.MemberState, this.writer.written())
  }

  /**
   * Sends the whole table to a node with a different digest, and requests its table. So both then know everything. A
   * large table is sent rarely. The changes are also on their way as gossip, and while many nodes join, all digests
   * differ anyway.
   */
  private offerTable(to: string): void {
    const { size } = this.table.members
    if (size > smallTable) {
      if (this.now < this.tableAt) {
        this.exchangeAt = Math.min(this.exchangeAt, this.now + housekeepingMillis)
        return
      }
      this.tableAt = this.now + size * millisPerEntry
    }
    this.sendTable(to, true)
  }

  private sendTable(to: string, wanted: boolean, isChosen: (member: Member) => boolean = () => true): void {
    const all = [...this.table.members.values()].filter(isChosen)
    for (let start = 0; start < all.length; start += entriesPerFrame) {
      const part = all.slice(start, start + entriesPerFrame)
      const isLast = start + entriesPerFrame >= all.length
      const entries = part.map((member) => this.table.entryOf(member, this.now))
      this.sendState(to, wanted && isLast ? wantsTable : 0, entries, false)
    }
  }
}

const namedOnly = (name: string) => ({ name, epoch: 0, incarnation: 0, address: "", ageSeconds: 0 })

interface News {
  readonly entry: MemberEntry
  sent: number
}

/** The number of repetitions is this factor times the decimal logarithm of the cluster's size. */
const repeats = 4

/**
 * Changes of members that still have to be sent to other nodes. Each one is repeated until it has probably reached all
 * of them.
 * Invariant: each member has at most one entry, the latest. Entries that were sent least are sent first.
 */
export class GossipQueue {
  private readonly byName = new Map<string, News>()

  get size(): number {
    return this.byName.size
  }

  add(entry: MemberEntry): void {
    this.byName.set(entry.name, { entry, sent: 0 })
  }

  forget(name: string): void {
    this.byName.delete(name)
  }

  /** Returns at most `limit` entries for one frame. Each counts as sent once. `members` is the size of the cluster. */
  take(limit: number, members: number): ReadonlyArray<MemberEntry> {
    if (this.byName.size === 0) return []
    const enough = repeats * Math.ceil(Math.log10(members + 1))
    const chosen = this.byName.size <= limit
      ? [...this.byName.values()]
      : [...this.byName.values()].sort((one, other) => one.sent - other.sent).slice(0, limit)
    for (const news of chosen) {
      if (++news.sent >= enough) this.byName.delete(news.entry.name)
    }
    return chosen.map(({ entry }) => entry)
  }
}
