// Sends messages to other nodes and receives theirs: a PeerStream for each node that gets messages, a Reception for
// each that sends them. Plain code in the cluster's turns. A publisher's turn takes a position and queues its message
// (`nextSequence`, `stream`, `keep`, `bestEffort`), and sessions and the management API read positions and sizes.
// Invariants: a message with QoS 1 or 2 is kept until the peer's sessions have it. It is kept on disk if a session is
// durable. The peer takes each message once. The messages of one publisher stay in order.
// A PUBACK waits for the peer even between the workers of one machine. A worker reads its links in any order, so a
// message from the publisher's next connection could otherwise overtake one that was already acknowledged.
import type { Buffer } from "node:buffer"
import { sumOf } from "../../base/std/collections.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import { invariant } from "../../base/std/invariant.ts"
import { AckWait } from "../../broker/publish/AckWait.ts"
import { type Forward, type MessageId, noSlack } from "../../broker/router/RemoteRoutes.ts"
import type { Observers } from "../../metrics/Observers.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicName, TopicTable } from "../../mqtt/TopicTable.ts"
import type { RecordRow } from "../../store/Engine.ts"
import type { Journal, Waiter } from "../../store/Journal.ts"
import { type Bus, type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import { BodyWriter } from "../frameBody.ts"
import type { HybridClock } from "../HybridClock.ts"
import * as Layout from "../Layout.ts"
import type { PeerStores } from "../StoreStates.ts"
import { type Entry, isAfter, isForGroups, nowhere, type PeerMessage, type Position, type Target } from "./Entry.ts"
import { FirstPosition, type StoreId } from "./FirstPosition.ts"
import { messagesOf, Progress, readMessages, readOffer, readPosition, writePosition } from "./forwardFrames.ts"
import { type OutboxOwner, severalSubscriptions } from "./Outbox.ts"
import { type NodeNames, outboxEntry, outboxKey, parseOutboxKey, positionKind, positionOf } from "./outboxRecords.ts"
import type { StoredPage } from "./Overflow.ts"
import { PacedAcks } from "./PacedAcks.ts"
import { type OnDropped, PeerStream, type StreamCounts, type StreamLimits } from "./PeerStream.ts"
import { Reception } from "./Reception.ts"

export interface ForwardCounts extends StreamCounts {
  forward_received_total: number
  forward_duplicates_total: number
  /** Messages of shared groups that have no member any more. */
  forward_nobody_total: number
}

/** The parts of a node that all code for messages between nodes uses. */
export interface ForwardContext {
  readonly bus: Bus
  readonly journal: Journal
  readonly topics: TopicTable
  readonly now: () => number
}

/** The forwarder gets these from its node. */
export interface ForwarderNeeds extends ForwardContext {
  readonly limits: StreamLimits
  readonly counts: ForwardCounts
  readonly observers: Observers
  /** Stamps the messages that wait for an absent node. */
  readonly clock: HybridClock
  /** True for the message of a removed tenant, as from the outbox of a node that was away. It is not delivered. */
  readonly isRemoved: (message: Message) => boolean
  /** True while a member is absent, and shortly afterwards (sessions/reconcile/Absences.ts). */
  readonly isUnsettled: () => boolean
  /** A message could not be delivered to this node's sessions, and is dropped. */
  readonly onDefect: (message: Message, defect: unknown) => void
  readonly onDropped: OnDropped
  readonly onLoss: OutboxOwner["onLoss"]
  readonly onRoom: OutboxOwner["onRoom"]
  /** Called before the messages for a peer that has left or is forgotten are dropped. */
  readonly onDrop: (stream: PeerStream) => void
}

/** The other parts of the routes provide the rest (routes/makeRouteParts.ts). */
export interface ForwarderOptions extends ForwarderNeeds {
  /**
   * Delivers a peer's message to the sessions of this node. If the message is passed on to a third node, returns the
   * Forward that the peer has to wait for.
   */
  readonly deliver: (message: Message, target: Target) => Forward | null
  /**
   * Called when the peer that was chosen for these shared groups is gone. Delivers the message to other members, as
   * `deliver` does.
   */
  readonly giveBack: (message: Message, groups: ReadonlyArray<string>, from: string) => Forward | null
  /** True if `deliver` may change the store, or pass the message on. */
  readonly needsStore: (message: Message, target: Target) => boolean
  readonly stores: PeerStores
  /** See ReplacedStores.ts. */
  readonly replaced: () => {
    readonly ownStore: StoreId | undefined
    heard(peer: Peer, position: Position, store: StoreId | undefined): void
    holds(peer: string): boolean
  }
  /** Asks for a call of `flush` in a turn of the cluster. */
  readonly wake: () => void
  /** Names the subscriptions of a peer that match the topic. A full outbox is shared fairly between these names. */
  readonly subscriptionsOn: (peer: string, topicName: TopicName) => string
  /** The numbers of the nodes, which `keep` uses. */
  readonly names: NodeNames
  /** True if messages with a position may go to a peer whose link is `upMillis` old. It is asked until it agrees. */
  readonly mayOpen: (peer: string, upMillis: number) => boolean
  /** This node is still working out what it has to send. */
  readonly isBusy: () => boolean
  /** True while the messages for this peer are being copied for sessions that it has had. */
  readonly isCopying?: (peer: string) => boolean
  /** Called when no peer's messages are held back any more. */
  readonly onOpen: () => void
}

export interface OutboxDisk {
  /** The bytes that all outboxes together may have. */
  readonly shareBytes: () => number
  /** Calls `done` in a turn of the cluster. A read that fails is repeated. */
  readonly read: (peer: string, page: StoredPage, done: (rows: ReadonlyArray<RecordRow>) => void) => void
  readonly onUndecodable: (row: RecordRow) => void
}

/** The largest number of positions that are kept for peers that are gone. Membership limits the number of streams. */
const maxPositions = 10_000

export class Forwarder implements BusPart, MembersListener, Waiter {
  readonly kinds = [
    FrameKind.Messages,
    FrameKind.MessagesAck,
    FrameKind.ForwardPosition,
    FrameKind.LastPosition,
    FrameKind.MessagesProgress,
    FrameKind.Overtake,
    FrameKind.OvertakeResponse,
    FrameKind.Stamp
  ]
  /** The peers that send only what this node asks for (BacklogMerge.ts). */
  readonly pulled = new Set<string>()
  /** Without it, an outbox has only what fits into memory. */
  readonly disk = new SetOnce<OutboxDisk>()
  private readonly options: ForwarderOptions
  private readonly bus: Bus
  private readonly journal: Journal
  /** It is used again for each message of a peer. */
  private readonly messageWait = new AckWait()
  private readonly writer = new BodyWriter(80 * 1024)
  private readonly streams = new Map<string, PeerStream>()
  private readonly receptions = new Map<string, Reception>()
  /** Peers that have not been told yet how much of their stream has arrived here, because the link had no room. */
  private readonly positionsDue = new Set<string>()
  private readonly acksDue = new Set<string>()
  private readonly pacedAcks: PacedAcks
  /** Peers whose offer has no response yet, because the link had no room. */
  private readonly offersDue = new Set<string>()
  /** The nodes that count as dead. */
  private readonly dead = new Set<string>()
  /** These peers do not get messages with a position yet. The value is the time at which the link came up. */
  private readonly closed = new Map<string, number>()
  /** Calls that wait until no peer's messages are held back. */
  private held: Array<{ readonly peer: string; readonly run: () => void }> = []
  /** True if messages for some peer have been held back since the last `onOpen`. */
  private opening = false
  private readonly dropsDue = new Set<string>()
  /** Peers that have left, but still have a link. Their last positions may be on the way. */
  private readonly leavers = new Set<string>()
  /** The position of the last message that was kept, the same in all streams. */
  private sequence = 0
  private flushDue = false
  private stampDue = false
  /** The node whose messages are being delivered. */
  origin: string | null = null
  /** The message that is being delivered has a position: it must not get lost. */
  hasId = false
  /** True if the store of a peer has stalled at the last tick. */
  hasStalledPeer = false

  constructor(options: ForwarderOptions) {
    this.options = options
    this.bus = options.bus
    this.journal = options.journal
    this.pacedAcks = new PacedAcks(options.journal.pacing.delayMillis, this)
  }

  // --- messages out ------------------------------------------------------------------------------------------------

  /**
   * Returns the position of the next message that is kept. It is the same for all peers. If a peer gets the message
   * again for a shared group, that copy has another position.
   */
  nextSequence(): number {
    return ++this.sequence
  }

  get lastSequence(): number {
    return this.sequence
  }

  /** Queues a message that is sent with the next flush, or dropped and counted. */
  bestEffort(stream: PeerStream, message: Message, target: Target): void {
    this.wake()
    stream.pushBestEffort(message, target)
  }

  /** Keeps a message until the peer has it. Returns what to wait for, or null if the message is not kept. */
  keep(stream: PeerStream, message: PeerMessage): Forward | null {
    this.wake()
    return stream.push(message, this.options.now())
  }

  /** Returns the stream of a peer, always the same object. */
  stream(peer: string): PeerStream {
    let stream = this.streams.get(peer)
    if (stream === undefined) {
      const { bus, clock, counts, giveBack, limits, names, onDropped, onLoss, onRoom, stores } = this.options
      const owner = {
        giveBack,
        stamp: () => clock.next(),
        onSecured: () => this.stampDue = true,
        names,
        stores,
        observers: this.options.observers,
        topics: this.options.topics,
        onDropped,
        onLoss,
        onRoom,
        subscriptionsOf: this.subscriptionsOf.bind(this),
        diskBytes: this.diskBytes.bind(this),
        readPage: this.readPage.bind(this)
      }
      stream = new PeerStream(peer, bus.self.epoch, this.journal, limits, counts, owner)
      this.streams.set(peer, stream)
    }
    return stream
  }

  /** An outbox may have what the others leave, and at least as much as each other long one. */
  private diskBytes(peer: string): number | undefined {
    const shareBytes = this.disk.value?.shareBytes()
    if (shareBytes === undefined) return undefined
    const others = [...this.streams.values()].filter((stream) => stream.peer !== peer && stream.hasOverflow)
    return Math.max(shareBytes - sumOf(others, ({ byteSize }) => byteSize), shareBytes / (others.length + 1))
  }

  private readPage(peer: string, page: StoredPage, done: (entries: Array<Entry>) => void): void {
    const { names, topics } = this.options
    this.disk.value?.read(peer, page, (rows) => {
      done(rows.flatMap((row) => {
        const parsed = parseOutboxKey(row.key)
        const entry = parsed && outboxEntry(parsed.position, row.value, topics, 0, names)
        if (entry === undefined) this.disk.value?.onUndecodable(row)
        return entry ?? []
      }))
      this.wake()
    })
  }

  /** Copying a long outbox takes longer than a new link stays closed. */
  private isBeingCopied(peer: string): boolean {
    return this.streams.get(peer)?.hasOverflow === true && this.options.isCopying?.(peer) === true
  }

  private subscriptionsOf(peer: string, entry: Entry): string {
    const { subscriptionsOn, topics } = this.options
    if (isForGroups(entry.target)) return entry.target.groups.join(", ")
    if (entry.count === 1) return subscriptionsOn(peer, entry.message.topicName)
    const [name = "", ...others] = Array.from(messagesOf(entry, topics), (one) => subscriptionsOn(peer, one.topicName))
    return others.every((other) => other === name) ? name : severalSubscriptions
  }

  /**
   * Calls `run` when all current messages for this peer have been sent, and this node knows the routes of all others.
   * To be called in a turn of the cluster.
   */
  whenSent(peer: string, run: () => void): void {
    this.flush()
    if (this.isClosed) this.held.push({ peer, run })
    else this.stream(peer).whenSent(run)
  }

  /** The last position of this peer that has arrived here. */
  reached(peer: string): Position {
    return this.receptions.get(peer)?.reached ?? nowhere
  }

  lastForGroups(peer: string): Position {
    return this.receptions.get(peer)?.lastForGroups ?? nowhere
  }

  acknowledged(peer: string): Position {
    return this.receptions.get(peer)?.done ?? nowhere
  }

  /** The last position that has arrived here from each peer, and this node's own last position. */
  lastIds(): ReadonlyArray<MessageId> {
    const { epoch, name } = this.bus.self
    const ids = [{ node: name, epoch, sequence: this.sequence }]
    for (const { peer, reached } of this.receptions.values()) ids.push({ node: peer, ...reached })
    return ids
  }

  /** Returns the positions that have not arrived here yet. */
  behind(ids: ReadonlyArray<MessageId>): ReadonlyArray<MessageId> {
    return ids.filter((id) => id.node !== this.bus.self.name && isAfter(id, this.reached(id.node)))
  }

  /** True if the message that is being delivered comes before one of these positions. */
  wasSeen(ids: ReadonlyArray<MessageId>): boolean {
    const { hasId, origin } = this
    if (origin === null || !hasId) return false
    const seen = ids.find(({ node }) => node === origin)
    return seen !== undefined && !isAfter(this.reached(origin), seen)
  }

  known(peer: string): PeerStream | undefined {
    return this.streams.get(peer)
  }

  /** True while some messages wait until this node knows more about the other nodes. */
  get isClosed(): boolean {
    return this.closed.size > 0 || this.options.isBusy()
  }

  private open(now: number): void {
    const { mayOpen } = this.options
    for (const [peer, since] of this.closed) if (mayOpen(peer, now - since)) this.closed.delete(peer)
    if (this.isClosed) return
    this.opening = false
    const { held } = this
    this.held = []
    this.options.onOpen()
    for (const { peer, run } of held) this.stream(peer).whenSent(run)
    for (const name of this.dropsDue) if (!this.isBeingCopied(name) && this.dropsDue.delete(name)) this.drop(name)
  }

  /** Sessions of a node that has left may have moved to a node that this node does not know yet. */
  private dropWhenOpen(name: string): void {
    if (this.isClosed || this.isBeingCopied(name)) this.dropsDue.add(name)
    else this.drop(name)
  }

  private drop(name: string): void {
    const stream = this.streams.get(name)
    if (stream === undefined) return
    this.options.onDrop(stream)
    stream.drop()
  }

  /** The peers for which this node keeps messages. */
  get awaitedPeers(): ReadonlyArray<string> {
    return [...this.streams.values()].filter(({ size }) => size > 0).map(({ peer }) => peer)
  }

  get pendingBytes(): number {
    return sumOf(this.streams.values(), ({ byteSize }) => byteSize)
  }

  /** The messages that this node keeps for a peer. */
  pendingFor(peer: string): { readonly messages: number; readonly bytes: number } {
    const stream = this.streams.get(peer)
    return { messages: stream?.size ?? 0, bytes: stream?.byteSize ?? 0 }
  }

  /** To be called in a turn of the cluster. */
  flush(): void {
    this.flushDue = false
    const now = this.options.now()
    const replaced = this.options.replaced()
    if (this.opening || this.held.length > 0 || this.dropsDue.size > 0) this.open(now)
    for (const stream of this.streams.values()) {
      const isClosed = this.closed.has(stream.peer) || replaced.holds(stream.peer) || this.isBeingCopied(stream.peer)
      if (stream.pump(this.bus, this.writer, now, isClosed)) this.journal.wait(this)
    }
    for (const reception of this.receptions.values()) {
      if (!reception.isWaiting) continue
      const dueAt = reception.advance()
      if (dueAt !== undefined && !this.pacedAcks.hold(reception.peer, dueAt, now)) this.acksDue.add(reception.peer)
      if (!reception.isWaiting) continue
      this.journal.pacing.wait(this)
      if (this.journal.isStalled) this.reportProgress(reception)
    }
    if (this.stampDue) this.shareClock()
    if (this.pacedAcks.isDue) this.releaseAcks(now)
    for (const peer of this.acksDue) this.acknowledge(peer)
    for (const peer of this.offersDue) this.respondToOffer(peer)
  }

  private releaseAcks(now: number): void {
    for (const peer of this.pacedAcks.take(now)) if (this.bus.peers.has(peer)) this.acksDue.add(peer)
  }

  /** The frame leaves before the commit. So the publisher's next node gives later stamps, whatever its clock shows. */
  private shareClock(): void {
    this.stampDue = false
    const body = Layout.uint64.write(this.options.clock.next())
    for (const name of this.bus.peers.keys()) this.bus.send(name, FrameKind.Stamp, body)
  }

  /** The journal has committed a batch, or another node has responded. */
  wake(): void {
    if (this.flushDue) return
    this.flushDue = true
    this.options.wake()
  }

  // --- the disk ----------------------------------------------------------------------------------------------------

  /** Takes the rows of kind "cluster_outbox", in the order of their keys. Returns how many are damaged. */
  restoreOutbox(rows: Iterable<{ readonly key: string; readonly value: Uint8Array }>): number {
    let damaged = 0
    for (const { key, value } of rows) {
      const parsed = parseOutboxKey(key)
      const entry = parsed === undefined
        ? undefined
        : outboxEntry(parsed.position, value, this.options.topics, this.options.now(), this.options.names)
      if (parsed === undefined || entry === undefined) damaged++
      else this.stream(parsed.peer).restore(entry)
    }
    return damaged
  }

  /** Takes the rows of kind "cluster_outbox_page" before those of the outboxes. Returns false if one is damaged. */
  restorePage({ key, value }: RecordRow): boolean {
    const parsed = parseOutboxKey(key)
    return parsed !== undefined && this.stream(parsed.peer).restorePage(parsed.position, value)
  }

  /** Returns the key after which the start goes on reading the outboxes. */
  skipPages(key: string): string {
    const parsed = parseOutboxKey(key)
    return parsed === undefined ? key : outboxKey(parsed.peer, this.stream(parsed.peer).skipPages(parsed.position))
  }

  /** Returns false if the record is damaged. */
  restorePosition(peer: string, value: Uint8Array): boolean {
    const position = positionOf(value)
    if (position !== undefined) this.receptions.set(peer, new Reception(peer, this.journal, position))
    return position !== undefined
  }

  // --- the bus -----------------------------------------------------------------------------------------------------

  linkUp({ name }: Peer): void {
    this.positionsDue.add(name)
    const stream = this.streams.get(name)
    if (stream !== undefined) stream.isDown = false
    this.closed.set(name, this.options.now())
    this.opening = true
    this.dropsDue.delete(name)
    this.tell(name)
  }

  linkDown({ name }: Peer): void {
    this.positionsDue.delete(name)
    this.acksDue.delete(name)
    this.offersDue.delete(name)
    this.closed.delete(name)
    this.held = this.held.filter(({ peer }) => peer !== name)
    this.streams.get(name)?.linkDown(this.options.now())
    if (this.dead.has(name)) this.stream(name).down(this.options.now())
    if (this.leavers.delete(name)) this.dropWhenOpen(name)
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    const { name } = peer
    if (kind === FrameKind.Messages) return this.onMessages(name, body)
    if (kind === FrameKind.Overtake) return this.onOffer(name, body)
    if (kind === FrameKind.Stamp) return void this.options.clock.observe(Layout.uint64.read(body))
    const stream = this.stream(name)
    if (kind === FrameKind.MessagesAck) stream.onAck(readPosition(body))
    else if (kind === FrameKind.MessagesProgress) stream.onProgress(Progress.read(body), this.options.now())
    else if (kind === FrameKind.OvertakeResponse) stream.onOvertaken(readPosition(body))
    else if (kind === FrameKind.LastPosition) stream.onLastPosition(readPosition(body))
    else {
      const { position, store: [store] } = FirstPosition.read(body)
      this.options.replaced().heard(peer, position, store)
      stream.onPosition(position)
    }
    this.wake()
  }

  writable({ name }: Peer): void {
    this.tell(name)
    this.wake()
  }

  tick(now: number): void {
    this.hasStalledPeer = false
    for (const stream of this.streams.values()) {
      stream.tick(now)
      this.hasStalledPeer ||= stream.isPeerStalled
    }
    for (const name of this.positionsDue) this.tell(name)
    this.flush()
  }

  memberChanged(name: string, status: MemberChange): void {
    const stream = this.streams.get(name)
    if (status !== "suspect") this.dead.delete(name)
    if (status === "alive") {
      this.leavers.delete(name)
      if (stream !== undefined) stream.isDown = false
    } else if (status === "dead") {
      // While its link is up, the node is alive. In that case the report of its death is outdated, and its clients
      // still get messages.
      this.dead.add(name)
      if (!this.bus.peers.has(name)) this.stream(name).down(this.options.now())
    } else if (status === "left" || status === "forgotten") {
      if (this.bus.peers.has(name)) this.leavers.add(name)
      else this.dropWhenOpen(name)
      if (stream !== undefined) stream.isDown = false
      // A forgotten node may come back and repeat messages, which must not be taken twice.
      if (status === "left") {
        this.receptions.delete(name)
        this.journal.deleteRecordLazily(positionKind, name)
      }
    }
    this.wake()
  }

  onMessages(name: string, body: Buffer): void {
    const { counts, now, topics } = this.options
    const reception = this.reception(name)
    const { journal, messageWait } = this
    const frame = journal.beginSpan()
    let numbered = false
    let slack = noSlack
    invariant(this.origin === null, "the messages of one peer are delivered at a time")
    this.origin = name
    try {
      slack = readMessages(body, topics, now(), {
        run: (epoch, sequence) => {
          this.hasId = sequence >= 0
          if (!this.hasId) return true
          numbered = true
          if (reception.take(epoch, sequence)) return true
          counts.forward_duplicates_total++
          return false
        },
        message: (message, target) => {
          if (this.hasId) reception.messageTaken()
          if (this.hasId && target.groups.length > 0 && isForGroups(target)) {
            reception.lastForGroups = reception.position
          }
          const span = journal.beginSpan()
          const forward = this.deliver(message, target)
          messageWait.reset(span, journal.batchOf(span), forward)
          if (this.hasId && !messageWait.isEmpty) reception.runWaits()
          if (!messageWait.involvesOtherNodes) return
          messageWait.watch(this)
          reception.handedOn(new AckWait().reset(span, 0, forward))
        }
      })
    } finally {
      this.origin = null
      if (numbered) {
        const wait = new AckWait().reset(frame, journal.batchOf(frame), null)
        // STORE (ADR 0009): the outbox for an absent node may have these messages too, and a session can move there. It
        // recognizes the duplicates only by what is committed here.
        if (!wait.isEmpty && this.options.isUnsettled()) wait.requireCommit(journal)
        reception.frameTaken(wait, slack, this, now())
        this.wake()
      }
    }
  }

  /** Takes runs ahead of their turn, up to the first one that needs the store (Overtaking.ts). */
  private onOffer(name: string, body: Buffer): void {
    const { needsStore, now, topics } = this.options
    const reception = this.reception(name)
    const runs = readOffer(body, topics, now()).filter(({ ticket }) => isAfter(ticket, reception.lastTicket))
    this.hasId = false
    for (const { messages, ticket } of runs) {
      if (messages.some(({ message, target }) => needsStore(message, target))) break
      reception.lastTicket = ticket
      this.origin = name
      for (const { message, target } of messages) this.deliver(message, target)
      this.origin = null
    }
    this.offersDue.add(name)
    this.respondToOffer(name)
  }

  private respondToOffer(name: string): void {
    if (this.send(name, FrameKind.OvertakeResponse, this.reception(name).lastTicket)) this.offersDue.delete(name)
  }

  private deliver(message: Message, target: Target): Forward | null {
    this.options.counts.forward_received_total++
    if (this.options.isRemoved(message)) return null
    try {
      return this.options.deliver(message, target)
    } catch (defect) {
      // If a message causes a defect, the other messages and the link must still work.
      this.options.onDefect(message, defect)
      return null
    }
  }

  private reportProgress(reception: Reception): void {
    reception.reportProgress((progress) =>
      this.bus.send(reception.peer, FrameKind.MessagesProgress, Progress.write(progress))
    )
  }

  private reception(name: string): Reception {
    let reception = this.receptions.get(name)
    if (reception === undefined) {
      if (this.receptions.size >= maxPositions) this.forgetOne()
      reception = new Reception(name, this.journal)
      this.receptions.set(name, reception)
    }
    return reception
  }

  private forgetOne(): void {
    for (const name of this.receptions.keys()) {
      if (this.bus.peers.has(name)) continue
      this.receptions.delete(name)
      this.journal.deleteRecordLazily(positionKind, name)
      return
    }
  }

  /** Call it in the turn in which this node closes its links for good. Messages may still be on their way to it. */
  tellLastPositions(): void {
    this.releaseAcks(this.options.now())
    for (const peer of this.acksDue) this.acknowledge(peer)
    for (const name of this.bus.peers.keys()) this.send(name, FrameKind.LastPosition, this.reception(name).position)
  }

  /** Lets a pulled peer go on from the last run that was delivered. If the link has no room, it stays in `pulled`. */
  stopPulling(name: string): void {
    if (this.send(name, FrameKind.Pulling, this.reception(name).position)) this.pulled.delete(name)
  }

  /** Tells a peer from which position to continue its stream, and which messages it may forget. */
  private tell(name: string): void {
    if (!this.positionsDue.has(name)) return
    const { position } = this.reception(name)
    const own = this.options.replaced().ownStore
    const body = FirstPosition.write({ position, store: own === undefined ? [] : [own] })
    if (!this.bus.send(name, FrameKind.ForwardPosition, body)) return
    this.positionsDue.delete(name)
    this.acksDue.add(name)
    this.acknowledge(name)
  }

  private acknowledge(name: string): void {
    const { done } = this.reception(name)
    if (this.positionsDue.has(name)) return
    if (this.send(name, FrameKind.MessagesAck, done)) this.acksDue.delete(name)
  }

  private send(name: string, kind: FrameKind, position: Position): boolean {
    return this.bus.send(name, kind, writePosition(this.writer, position))
  }
}
