// Knows the absent members that are expected back, and which sessions they may have. A node that stops gives its peers
// a list of its sessions, and running nodes pass such lists on to nodes that start. Plain code in the cluster's turns.
// Lists are only in memory, because a member may have run again while this node was down. So after its own stop, a node
// expects any session on each member, until it meets that member or a peer that knows better.
// Invariant: another worker of this node is awaited after any absence and without a deadline, unless it is removed.
import type { SessionServices } from "../../../broker/session/SessionServices.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { fnv1a, mixed } from "../../../base/std/hash.ts"
import { firstIndex } from "../../../base/std/SortedMap.ts"
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../../Bus.ts"
import { BodyReader, BodyWriter } from "../../frameBody.ts"
import type { ClusterContext } from "../../sessions/ClusterContext.ts"
import { FrameQueue } from "./FrameQueue.ts"
import type { Absences } from "../../sessions/reconcile/Absences.ts"
import type { ConnectionRecords } from "../../sessions/reconcile/ConnectionRecords.ts"

/** A later cause in this list is more exact, so it wins between two reports about one life of a member. */
const causes = ["unseen", "lost", "stopped", "gone"] as const

/** A node's knowledge about an absent member. */
export interface Absence {
  readonly name: string
  /** The life of the member that has ended. 0: it is not known. */
  readonly epoch: number
  /**
   * "unseen": a node has started and has not met the member yet. "lost": its link has broken without a notice. "gone":
   * it is no member any more.
   */
  readonly cause: (typeof causes)[number]
  /** The beginning of the absence, in ms on this node's clock and as a token. */
  readonly since: number
  readonly token: number
  /** Only a stopped member has a list. Any other one may have the session of any client. */
  readonly sessions: SessionList
  /** The nodes that a stopped member has told itself. */
  readonly told: ReadonlyArray<string>
}

const hashOf = (clientId: string): number => mixed(fnv1a(clientId))

/** Client ids as sorted hashes of 4 bytes. With 500,000 ids, the list also has one in 8,600 other ids. */
type SessionList = Uint32Array

export const sessionListOf = (clientIds: ReadonlyArray<string>): SessionList =>
  Uint32Array.from(clientIds, hashOf).sort()

export const isListed = (list: SessionList, clientId: string): boolean => {
  const hash = hashOf(clientId)
  return list[firstIndex(list.length, (index) => (list[index] ?? 0) >= hash)] === hash
}

const hashesPerFrame = 16_384

/** Each frame has the whole head, and a part of the list. */
export function* absenceFrames(absence: Absence, now: number): Iterable<Uint8Array> {
  const { cause, epoch, name, sessions, since, token, told } = absence
  const body = new BodyWriter()
  for (let at = 0; at === 0 || at < sessions.length; at += hashesPerFrame) {
    body.reset().text(name).uint64(epoch).uint8(causes.indexOf(cause)).float64(now - since).uint64(token)
    body.uint16(told.length).texts(told).uint32(sessions.length).uint32(at)
    for (const hash of sessions.subarray(at, at + hashesPerFrame)) body.uint32(hash)
    yield body.written()
  }
}

/** Joins the frames of one link. */
export class AbsenceReader {
  private sessions = new Uint32Array(0)

  /** Returns undefined until the last frame of an absence has come. */
  read(bytes: Buffer, now: number): Absence | undefined {
    const reader = new BodyReader(bytes)
    const [name, epoch, cause] = [reader.text(), reader.uint64(), causes[reader.uint8()]]
    if (cause === undefined) throw new RangeError("an unknown cause of an absence")
    const head = { name, epoch, cause, since: now - reader.float64(), token: reader.uint64() }
    const told = Array.from({ length: reader.uint16() }, () => reader.text())
    const count = reader.uint32()
    let at = reader.uint32()
    if (at === 0) this.sessions = new Uint32Array(count)
    const { sessions } = this
    while (!reader.atEnd) sessions[at++] = reader.uint32()
    if (at < count) return undefined
    this.sessions = new Uint32Array(0)
    return { ...head, told, sessions }
  }
}

/** After a member has returned or left, the directory needs less than this to list all sessions again, in ms. */
const settleMillis = 30_000

const empty = new Uint8Array(0)

export interface StopListsOptions extends ClusterContext {
  readonly absences: Pick<Absences, "isUnsettled">
  readonly records: Pick<ConnectionRecords, "get">
  readonly services: Pick<SessionServices, "counters" | "settings">
  /** The members that were absent when the directory began. Nobody knows their sessions. */
  readonly absent: ReadonlyArray<{ readonly name: string; readonly cause: string; readonly since: number }>
}

export class StopLists implements BusPart, MembersListener {
  readonly kinds = [FrameKind.AwaitsMembers, FrameKind.Absence, FrameKind.StopNoted]
  private readonly options: StopListsOptions
  private readonly settings: SessionServices["settings"]["cluster"]
  private readonly frames: FrameQueue
  private readonly absences = new Map<string, Absence>()
  /** The peers that have sent a frame of this part on their link. */
  private readonly readers = new Map<string, AbsenceReader>()
  private readonly startedAt: number
  private settlesAt = 0
  /** The notice of this node, once it stops. */
  private notice: Absence | undefined
  /** The peers that have not confirmed the notice yet. */
  private readonly unconfirmed = new Set<string>()

  constructor(options: StopListsOptions) {
    this.options = options
    this.startedAt = options.now()
    this.settings = options.services.settings.cluster
    this.frames = new FrameQueue(options.bus, options.services.counters)
    for (const { cause, name, since } of options.absent) {
      const isLost = cause === "lost" && !this.isWorker(name)
      this.absences.set(name, { ...this.beginning({ name, epoch: 0 }, isLost ? "lost" : "unseen"), since })
    }
    // The peers may have been away until a moment ago.
    this.settlesAt = options.now() + settleMillis
  }

  // --- questions about sessions ------------------------------------------------------------------------------------

  /** The members without a link whose deadline has not passed. */
  get awaited(): ReadonlyArray<Absence> {
    return this.expected.filter((absence) => !this.isOverdue(absence))
  }

  /** True while a session may exist although the directory does not list it, and its client must not lose it. */
  get isWatchful(): boolean {
    const { restartTimeoutMillis, waitAfterCrash } = this.settings
    const { absences, machines, now } = this.options
    // A frozen worker keeps its link for some seconds.
    if (this.awaited.length > 0 || (machines.workers.size > 0 && absences.isUnsettled)) return true
    return restartTimeoutMillis > 0 && (waitAfterCrash === true || now() < this.settlesAt)
  }

  isWorker(name: string): boolean {
    return this.options.machines.workers.has(name)
  }

  /** Returns an awaited member that may have the client's session. */
  holderOf(clientId: string): Absence | undefined {
    return this.awaited.find((absence) => this.mayHave(absence, clientId))
  }

  /** Returns a member that may have the client's session, but is not awaited any more. */
  overdueHolderOf(clientId: string): Absence | undefined {
    return this.expected.find((absence) => this.isOverdue(absence) && this.mayHave(absence, clientId))
  }

  /** Returns an unseen member. The client may have ended its session there, or have a newer one there. */
  unseenFor(clientId: string): Absence | undefined {
    return this.awaited.find((absence) => absence.cause === "unseen" && this.mayHave(absence, clientId))
  }

  /** False until the first frame on a new link. */
  hasHeard(peer: string): boolean {
    return this.readers.has(peer)
  }

  private get expected(): ReadonlyArray<Absence> {
    return [...this.absences.values()].filter((absence) =>
      this.isExpected(absence) && !this.options.bus.peers.has(absence.name)
    )
  }

  private isExpected({ cause, name }: Absence): boolean {
    const { restartTimeoutMillis, waitAfterCrash } = this.settings
    if (cause === "gone") return false
    return this.isWorker(name) || (restartTimeoutMillis > 0 && (cause !== "lost" || waitAfterCrash === true))
  }

  private isOverdue({ name, since }: Absence): boolean {
    return !this.isWorker(name) && this.options.now() - since >= this.settings.restartTimeoutMillis
  }

  /** A clean start during the absence has ended the session there. */
  private mayHave({ cause, sessions, token }: Absence, clientId: string): boolean {
    return this.options.records.get(clientId).endedBefore <= token &&
      (cause !== "stopped" || isListed(sessions, clientId))
  }

  // --- this node stops and starts ----------------------------------------------------------------------------------

  /** This node stops with these sessions. */
  announceStop(clientIds: ReadonlyArray<string>): void {
    const { peers, self } = this.options.bus
    this.notice = { ...this.beginning(self, "stopped"), sessions: sessionListOf(clientIds), told: [...peers.keys()] }
    for (const name of this.readers.keys()) this.tellNotice(name)
  }

  /** True when all peers have the list of this node. */
  get isStopNoted(): boolean {
    return this.unconfirmed.size === 0
  }

  private tellNotice(peer: string): void {
    if (this.notice === undefined) return
    this.unconfirmed.add(peer)
    this.tell(peer, this.notice)
  }

  // --- other members come and go -----------------------------------------------------------------------------------

  linkUp({ name }: Peer): void {
    this.forget(name)
    // The absences go first, so a peer that knows of this node's part has them too.
    for (const absence of this.absences.values()) {
      // Other machines would wait for a worker that has only crashed. Each worker knows the others by itself.
      if (absence.cause !== "unseen" || !this.isWorker(absence.name)) {
        this.tell(name, absence)
      }
    }
    // This node may be gone before the peer responds. The peer would take that for a crash.
    if (this.notice !== undefined) this.tell(name, this.notice)
    this.frames.send(name, FrameKind.AwaitsMembers, empty)
  }

  linkDown(peer: Peer): void {
    const { name } = peer
    this.frames.linkDown(name)
    this.readers.delete(name)
    this.unconfirmed.delete(name)
    const { bus, members } = this.options
    // A node that goes closes its links itself.
    if (members.status(bus.self.name) !== "alive") return
    const absence = this.absences.get(name) ?? this.beginning(peer, "lost")
    this.absences.set(name, absence)
    for (const other of bus.peers.keys()) if (!absence.told.includes(other)) this.tell(other, absence)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    const epoch = (this.options.bus.peers.get(name) ?? this.absences.get(name))?.epoch ?? 0
    this.absences.set(name, this.beginning({ name, epoch }, "gone"))
    this.settlesAt = this.options.now() + settleMillis
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    if (kind === FrameKind.StopNoted) return void this.unconfirmed.delete(name)
    const reader = getOrInsert(this.readers, name, () => new AbsenceReader())
    if (kind === FrameKind.AwaitsMembers) return this.tellNotice(name)
    const absence = reader.read(body, this.options.now())
    if (absence !== undefined) this.learn(absence, name)
  }

  writable({ name }: Peer): void {
    this.frames.writable(name)
  }

  tick(now: number): void {
    this.frames.tick()
    for (const { name, since } of this.absences.values()) {
      if (now - since > this.settings.forgetAfterMillis && !this.isWorker(name)) this.absences.delete(name)
    }
  }

  private learn(news: Absence, from: string): void {
    const { bus, clock, now } = this.options
    const { name } = news
    if (name === from) this.frames.send(from, FrameKind.StopNoted, empty)
    else if (name === bus.self.name || bus.peers.has(name)) return
    // Another machine may have forgotten a worker of this node. A removal comes through `memberChanged`.
    if (news.cause === "gone" && this.isWorker(name)) return
    clock.observe(news.token)
    const known = this.absences.get(name)
    // A node that has run for so long knows all members for which anybody should wait.
    const isGone = known === undefined && news.cause === "unseen" &&
      now() - this.startedAt > this.settings.restartTimeoutMillis
    if (isGone) this.tell(from, this.beginning(news, "gone"))
    else if (known === undefined || isMoreExact(news, known)) this.absences.set(name, news)
  }

  private forget(name: string): void {
    const absence = this.absences.get(name)
    this.absences.delete(name)
    if (absence === undefined || !this.isExpected(absence)) return
    const settlesAt = this.options.now() + settleMillis
    // A worker that starts with sessions unsettles the cluster. So new workers need no session queries.
    if (!this.isWorker(name) || absence.cause !== "unseen") this.settlesAt = settlesAt
  }

  private beginning({ epoch, name }: Pick<Peer, "epoch" | "name">, cause: Absence["cause"]): Absence {
    const { clock, now } = this.options
    return {
      name,
      epoch,
      cause,
      since: now(),
      token: clock.next(),
      sessions: sessionListOf([]),
      told: []
    }
  }

  private tell(peer: string, absence: Absence): void {
    for (const body of absenceFrames(absence, this.options.now())) this.frames.send(peer, FrameKind.Absence, body)
  }
}

/** Compares two reports about one member. A node that stops can send a second list. */
const isMoreExact = (news: Absence, known: Absence): boolean => {
  const order = news.epoch - known.epoch || causes.indexOf(news.cause) - causes.indexOf(known.cause)
  return order === 0 ? news.cause === "stopped" && news.token > known.token : order > 0
}
