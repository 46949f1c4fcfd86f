// Repairs the sessions of one node after a split brain, a restart or a pause. It puts the parts of this folder
// together, and decides whether a will is still valid. The registry and the sessions call the methods of Reconciler in
// their own turns. While the cluster is settled, the only work here for a CONNECT is to copy its will.
import { Signal } from "../../../base/std/hooks.ts"
import type { MessageId } from "../../../broker/router/RemoteRoutes.ts"
import { LastWill } from "../../../broker/session/LastWill.ts"
import { DedupWindow, DedupWindows, type StoredWindows } from "../../../broker/session/move/DedupWindow.ts"
import type {
  ConnectionRecord,
  OwnershipPolicy,
  Reconciler,
  WillCopy,
  WillOrigin
} from "../../../broker/session/move/RemoteSessions.ts"
import type { SessionServices } from "../../../broker/session/SessionServices.ts"
import { tickMillisAt } from "../../../config/crowding.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { type BusPart, FrameKind, type Peer } from "../../Bus.ts"
import { fromMillis } from "../../HybridClock.ts"
import type { RetainedReplica } from "../../replicas/RetainedReplica.ts"
import type { Timestamp } from "../../replicas/Timestamps.ts"
import { requestKind, shortFrames } from "../../requests/RequestKind.ts"
import type { ClusterContext, PostingContext } from "../ClusterContext.ts"
import { Absences, type AbsencesOptions } from "./Absences.ts"
import { AwaitedMembers, type AwaitedMembersOptions } from "./AwaitedMembers.ts"
import { ConnectionRecords } from "./ConnectionRecords.ts"
import { WillBackup, type WillBackupOptions } from "./WillBackup.ts"
import { WillCopies, type WillCopiesOptions } from "./WillCopies.ts"

export interface ClusterReconcilerOptions
  extends
    AbsencesOptions,
    PostingContext,
    Pick<WillBackupOptions, "mayHaveLease">,
    Pick<WillCopiesOptions, "runsHere">,
    Pick<AwaitedMembersOptions, "failingStores"> {
  readonly services: SessionServices
  readonly retained: RetainedReplica
  /** The policy of the ownership that is in force. */
  readonly policy: () => OwnershipPolicy
  readonly idOf: (message: Message) => MessageId | undefined
}

/** Without a failure, a take-over needs less than this, in ms. */
const takeoverMillis = 250

export class ClusterReconciler implements Reconciler, BusPart {
  readonly subscribed = new Signal<[clientId: string]>()
  /** The cluster has to run these, before the ownership. */
  readonly parts: ReadonlyArray<BusPart>
  readonly absences: Absences
  readonly records: ConnectionRecords
  readonly awaited: AwaitedMembers
  readonly resync: Resync
  readonly backup: WillBackup
  readonly windows: DedupWindows
  readonly idOf: Reconciler["idOf"]
  private readonly options: ClusterReconcilerOptions
  private readonly copies: WillCopies

  constructor(options: ClusterReconcilerOptions) {
    this.options = options
    this.idOf = options.idOf
    const { services: { counters, settings: { cluster } }, sessions } = options
    const absences = this.absences = new Absences(options)
    const records = this.records = new ConnectionRecords({
      ...options,
      counts: counters,
      rememberMillis: cluster.forgetAfterMillis,
      keepsTombstones: () => this.keepsTombstones || absences.isUnsettled,
      maxRecords: cluster.maxFacts,
      onNews: (clientId) => sessions.transfers.reconcile(clientId)
    })
    this.awaited = new AwaitedMembers({ ...options, absences })
    this.resync = new Resync({ ...options, absences, records })
    this.windows = new DedupWindows(options.now, cluster.maxDedupBlocks, counters)
    const copies = this.copies = new WillCopies(options)
    this.backup = copies.inherited = new WillBackup({ ...options, absences, copies, publish: this.execute.bind(this) })
    this.parts = [absences, records, this.awaited, this.resync, this.copies, this.backup, this]
  }

  /** Called when the store has been read, before the first link is up. */
  restored({ lastSequences, states }: StoredWindows): void {
    const { services: { journal }, sessions } = this.options
    for (const session of sessions.withDeparting()) {
      const number = session.durable?.number ?? 0
      if (!states.has(number)) continue
      session.move.messages.keepDedup(states.get(number))
      session.move.messages.keepSequence(lastSequences.get(number))
      states.delete(number)
    }
    for (const [number, state] of states) new DedupWindow(state, number, journal, this.windows).end()
    for (const session of sessions.ofClients()) sessions.transfers.restoreStaging(session)
    if (sessions.size > 0) this.absences.unsettle()
  }

  get node(): string {
    return this.options.bus.self.name
  }

  get policy(): OwnershipPolicy {
    return this.options.policy()
  }

  get isUnsettled(): boolean {
    return this.absences.isUnsettled
  }

  mayMissCopy(wasClaimed: boolean): boolean {
    return this.awaited.missesWorker || (wasClaimed && this.policy.claimsMissSessions && this.absences.missesMembers)
  }

  get keepsTombstones(): boolean {
    return this.awaited.keepsTombstones
  }

  get isResyncing(): boolean {
    return this.resync.isOpen
  }

  afterResync(run: () => void): void {
    this.resync.afterwards(run)
  }

  arrivalToken(): number {
    return this.options.clock.next() - fromMillis(this.resync.inputAgeMillis)
  }

  get readsOldInput(): boolean {
    return this.resync.inputAgeMillis > 0
  }

  hasWaitedLong(token: number): boolean {
    return this.options.clock.next() - token > fromMillis(takeoverMillis)
  }

  hasWillOvertaken(clientId: string, token: number): boolean {
    const { records } = this
    return records.get(clientId).token < token && records.willTimeOf(clientId) > token + fromMillis(takeoverMillis)
  }

  awaits(member: string): boolean {
    return this.awaited.members.some(({ name }) => name === member)
  }

  recordOf(clientId: string): ConnectionRecord {
    return this.records.get(clientId)
  }

  pinRecord(clientId: string): void {
    this.records.pin(clientId)
  }

  connected(clientId: string, token: number, cleanStart: boolean): void {
    const record = { node: this.node, token, endedBefore: cleanStart ? token : 0 }
    // If a crash undid the connection, this connection record would make the client's only session count as outdated.
    if (!cleanStart && this.policy.recordsOutdateStoredSessions) this.records.recordSafely(clientId, record)
    else this.records.record(clientId, record)
  }

  ended(clientId: string, token: number): void {
    this.records.record(clientId, { endedBefore: token + 1 })
  }

  willChanged(clientId: string): void {
    this.copies.willChanged(clientId)
  }

  holdUntilCopied(clientId: string, release: () => void): boolean {
    return this.copies.holdUntilCopied(clientId, release)
  }

  passWill(will: Message, origin: WillOrigin, publish: () => void): void {
    const { node = this.node, token } = origin
    const hasWaited = this.isResyncing
    this.resync.afterwards(() => {
      const { clock, retained, services } = this.options
      if (this.isOutdated(will, origin, hasWaited)) return void services.counters.wills_outdated_total++
      if (this.isUnsettled) {
        // A retained will outranks the status that it replaces, and so each status with an earlier timestamp.
        const countsAt = node === this.node ? this.statusBefore(will)?.time ?? 0 : clock.next()
        this.records.recordWill(will.publisher, token, countsAt)
      }
      if (will.retain) retained.backdate(will, token)
      publish()
    })
  }

  tick(): void {
    if (!this.isUnsettled) this.windows.endOld()
  }

  private isOutdated(will: Message, { isRestored, node = this.node, token }: WillOrigin, hasWaited: boolean): boolean {
    const record = this.records.get(will.publisher)
    const status = this.statusBefore(will)
    // A take-over on this node publishes the former will at once, before the new connection can publish anything.
    if (record.token > token && (hasWaited || record.node !== this.node)) {
      // The will of the latest connection may have lost against the status of this one. No other will replaces that.
      return record.willsBefore <= record.token || status?.node !== node
    }
    if (status === undefined) return record.willsBefore > token
    // The client's own retained message is still in force. A backup node may have missed it. The message may also be
    // from a later connection on an unreachable node, because third nodes pass retained messages on.
    if (status.node === node || status.time <= token + fromMillis(takeoverMillis)) return false
    // A linked node would have reported a later connection. So it has only been late with the status of an earlier one.
    return isRestored === true || record.token !== token || !this.options.bus.peers.has(status.node)
  }

  /** The timestamp of the client's own retained message, if its will would replace that. */
  private statusBefore(will: Message): Timestamp | undefined {
    const { retained, services: { retainer } } = this.options
    const status = will.retain ? retainer.get(will.topic) : undefined
    if (status?.publisher !== will.publisher || status.payload.equals(will.payload)) return undefined
    return retained.timestamps.get(will.topic) ?? { node: this.node, time: 0 }
  }

  /** Publishes the will of a client whose node is lost. */
  private execute(node: string, clientId: string, { by, packet, token }: WillCopy): void {
    const { services } = this.options
    const record = this.records.get(clientId)
    if (record.token > token || record.willsBefore > token) return
    this.absences.unsettle()
    const will = LastWill.restore({ packet, by, delaySeconds: 0, dueAt: 0 }, { clientId, token }, services, node)
    will?.publish(services, clientId)
  }
}

const longestMillis = 3_000
/** Without a tick for this long, the process was paused, and its clients may have gone to other nodes. In ms. */
const pauseMillis = 1_500
/** After a pause, the sockets are read within this time, in ms. */
const rereadMillis = 200

/** The response follows all connection records of the peer. */
const recordsRequest = requestKind<void, void>("facts", {
  frames: shortFrames(FrameKind.ConnectionsQuestion, FrameKind.ConnectionsResponse),
  // The resync ends first.
  limitMillis: 2 * longestMillis,
  isUrgent: true
})

interface ResyncOptions extends ClusterContext {
  readonly absences: Pick<Absences, "absent" | "missesMembers">
  readonly records: Pick<ConnectionRecords, "hasSentAll">
}

/**
 * After its start and after a pause of its process, a node asks its peers for the connection records that it has
 * missed. Until they have responded, it publishes no will, and neither resumes a session nor gives one away.
 * A resync ends after `longestMillis`, so a node without peers still serves its clients.
 */
export class Resync implements BusPart {
  /** The client of a CONNECT from before this token may have been on another node since, without a record here. */
  doubtsBefore = 0
  private readonly options: ResyncOptions
  /** Numbers the resyncs, because a response from before a pause does not count. */
  private round = 0
  /** 0: there is no resync. Infinity: its time runs from the next tick. */
  private endsAt = Infinity
  private tickedAt = Infinity
  private pause = { from: 0, until: -Infinity }
  private readonly responded = new Set<string>()
  /** The responses that wait until their peers have all connection records. */
  private readonly pending = new Map<string, () => void>()
  private readonly waiting: Array<() => void> = []

  constructor(options: ResyncOptions) {
    this.options = options
    options.requests.serveAtOnce(recordsRequest, (_, respond, peer) => this.respond(peer, respond))
  }

  get isOpen(): boolean {
    this.noticePause()
    return this.endsAt > 0
  }

  /** After a pause, the links may be broken although they look intact. */
  get followsPause(): boolean {
    return this.isOpen && this.round > 0
  }

  /** How long the data that is read now may have waited in its socket, in ms. */
  get inputAgeMillis(): number {
    this.noticePause()
    const now = this.options.now()
    return now - this.pause.until < rereadMillis ? now - this.pause.from : 0
  }

  /** Calls `run` at once if there is no resync. */
  afterwards(run: () => void): void {
    if (this.isOpen) this.waiting.push(run)
    else run()
  }

  doubt(): void {
    this.doubtsBefore = this.options.clock.next()
  }

  end(): void {
    const { absences, bus } = this.options
    if (this.round > 0 && [...bus.peers.keys(), ...absences.absent].some((name) => !this.responded.has(name))) {
      this.doubt()
    }
    this.endsAt = 0
    for (const run of this.waiting.splice(0)) run()
  }

  linkUp(peer: Peer): void {
    if (this.isOpen) this.ask(peer)
  }

  tick(now: number): void {
    this.noticePause()
    // An absent member can return during a pause. Only a node without members has nobody to ask.
    const { absences, bus } = this.options
    this.tickedAt = bus.peers.size + absences.absent.size > 0 ? now : Infinity
    for (const [peer, respond] of this.pending) this.respond(peer, respond)
    if (this.endsAt === Infinity) this.endsAt = now + longestMillis
    if (this.endsAt > 0 && (now >= this.endsAt || this.hasAllResponses)) this.end()
  }

  private get hasAllResponses(): boolean {
    const { responded, options: { absences, bus, members } } = this
    if (responded.size === 0 && absences.missesMembers) return false
    return [...bus.peers.keys()].every((name) => responded.has(name)) &&
      [...absences.absent].every((name) => responded.has(name) || members.status(name) === "dead")
  }

  /** Sockets are read before the first tick after a pause. So each question about the resync checks the time. */
  private noticePause(): void {
    const { bus, now, slowdown } = this.options
    if (now() - this.tickedAt < pauseMillis * slowdown) return
    // The pause may have begun up to one tick after the last tick. Two pauses in a row count as one.
    const isRepeat = this.tickedAt - this.pause.until < rereadMillis
    this.pause = { from: isRepeat ? this.pause.from : this.tickedAt + tickMillisAt(slowdown), until: now() }
    this.tickedAt = now()
    this.endsAt = Infinity
    this.round++
    this.responded.clear()
    for (const peer of bus.peers.values()) this.ask(peer)
  }

  private ask(peer: Peer): void {
    const { round } = this
    this.options.requests.send(recordsRequest, peer.name, undefined, (result) => {
      if ("response" in result) this.onResponse(peer.name, round)
    })
  }

  private onResponse(peer: string, round: number): void {
    if (!this.isOpen || round !== this.round) return
    this.responded.add(peer)
    if (this.hasAllResponses) this.end()
  }

  private respond(peer: string, respond: () => void): void {
    if (!this.options.records.hasSentAll(peer)) return void this.pending.set(peer, respond)
    this.pending.delete(peer)
    respond()
  }
}
