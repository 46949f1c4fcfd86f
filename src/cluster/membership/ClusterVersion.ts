// The version of the cluster: the version of the protocol between nodes that every member has to speak. It rises by
// itself when all members speak the highest one, and never falls. Until then, `obstacleTo` refuses new behaviour.
// A node raises it after a round of questions, as in a two-phase commit. Each peer reports the members that it knows,
// and promises to link to no node with a lower version for a while. The others learn the result on their next link.
// Invariants: a version is in the store before it takes effect. Once a node may have met a lower version, it decides
// only on the side of a majority, and only if each running member has made its promise.
import { Deferred, Effect, Schema } from "effect"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { Signal } from "../../base/std/hooks.ts"
import { someOf } from "../../base/std/text.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import * as Layout from "../Layout.ts"
import { Refusal, type Versions } from "../links/handshake.ts"
import type { Objection } from "../links/Link.ts"

/** The version that a member has spoken in the process with this epoch. */
const Spoken = Schema.Struct({ name: Schema.String, epoch: Schema.Finite, version: Schema.Int })
type Spoken = typeof Spoken.Type

const StoredVersion = Schema.Struct({
  version: Schema.Int,
  /**
   * True while this node has met only nodes that began empty, as it did. They may still have to join a cluster with a
   * lower version.
   */
  isNew: Schema.Boolean,
  spoken: Schema.Array(Spoken)
})
export type StoredVersion = typeof StoredVersion.Type
export const versionCodec = jsonCodec(StoredVersion)

/** The only frame. `members` has all that the sender knows, and `running` those that have to make a promise. */
const Report = Layout.struct({
  version: Layout.uint16,
  /** The number of a round that the sender begins, and of one to which it responds. 0 for none. */
  asks: Layout.uint32,
  answers: Layout.uint32,
  wantsPromise: Layout.flag,
  isNew: Layout.flag,
  expectsOthers: Layout.flag,
  members: Layout.list(Layout.text, Layout.uint32),
  running: Layout.list(Layout.text, Layout.uint32),
  spoken: Layout.list(
    Layout.struct({ name: Layout.text, epoch: Layout.uint64, version: Layout.uint16 }),
    Layout.uint32
  )
})
type Report = Layout.Type<typeof Report>

interface Round {
  readonly number: number
  readonly wantsPromise: boolean
  readonly endsAt: number
  readonly answered: Set<string>
}

export interface ClusterVersionOptions {
  readonly bus: Bus & { drop(name: string, reason: string): void }
  readonly versions: Versions
  readonly stored: StoredVersion
  /** Calls `done` in the cluster's turn, when the value is on disk. */
  readonly store: (value: StoredVersion, done?: () => void) => void
  readonly post: (task: () => void) => void
  readonly now: () => number
  readonly log: Pick<EventLog, "info">
  readonly maxMembers: number
  /** All other members, also those that are down. */
  readonly members: () => Iterable<string>
  /** The members that are alive or suspect. */
  readonly present: () => Iterable<string>
  /** False for a node that leaves or stops. */
  readonly isActive: () => boolean
  readonly hasMajority: () => boolean
  /** True while a node of a cluster with a lower version may still be found. It matters only among new nodes. */
  readonly expectsOthers: () => boolean
  /** A recovery broker has the name of a dead member, which may return with the version that it spoke last. */
  readonly isRecovery: boolean
}

/** A round ends after this time, in ms. A promise holds for twice as long. */
const roundMillis = 3_000
/** The pause after a round that has found an obstacle. */
const retryMillis = 500

export class ClusterVersion implements BusPart {
  readonly kinds = [FrameKind.Version]
  /** The version in effect. */
  version: number
  readonly startedAt: number
  /** Runs in the cluster's turn, when the version has risen. */
  readonly onRisen = new Signal()
  private readonly options: ClusterVersionOptions
  /** Above `version` while the store commits it. */
  private decided: number
  private isNew: boolean
  private readonly spoken: BoundedMap<string, Spoken>
  /** The last report of each linked peer. */
  private readonly reports = new Map<string, Report>()
  private readonly current = Deferred.makeUnsafe<void>()
  private round: Round | undefined
  private rounds = 0
  private askAt = 0
  private promisedUntil = 0
  /** The number of callers that wait to use new behaviour. */
  private waiting = 0

  /** Completes when `isCurrent` is true. */
  readonly whenCurrent: Effect.Effect<void> = Deferred.await(this.current)

  constructor(options: ClusterVersionOptions) {
    const { maxMembers, stored, versions } = options
    this.options = options
    this.version = this.decided = Math.max(stored.version, versions.lowest)
    this.startedAt = options.now()
    this.isNew = stored.isNew
    // A member that is dropped here counts as unknown, which only holds the version back.
    this.spoken = new BoundedMap(2 * maxMembers, { unshared: "the entries are nodes" })
    for (const one of stored.spoken) this.spoken.set(one.name, one)
    if (this.isCurrent) Deferred.doneUnsafe(this.current, Effect.void)
    else this.save()
  }

  /** True if the cluster has the highest version of this program. It never becomes false again. */
  get isCurrent(): boolean {
    return this.version >= this.options.versions.highest
  }

  /** The members that have last spoken a lower version, or whose version is unknown. */
  get heldBackBy(): ReadonlyArray<string> {
    if (this.isDecided) return []
    return this.lagging([...this.options.members(), ...[...this.reports.values()].flatMap(({ members }) => members)])
  }

  /**
   * The one place that refuses new behaviour. `what` is its name, such as "the setting a.b". Returns undefined if the
   * cluster has the current version, or reaches it now because no member holds it back. A dry run raises nothing.
   */
  obstacleTo(what: string, { isDryRun = false } = {}): Effect.Effect<string | undefined> {
    return Effect.gen({ self: this }, function* () {
      if (!this.isCurrent && this.heldBackBy.length === 0) {
        if (isDryRun) return undefined
        this.waiting++
        this.options.post(() => this.tick(this.options.now()))
        yield* Effect.ensuring(Effect.timeoutOption(this.whenCurrent, roundMillis), Effect.sync(() => this.waiting--))
      }
      if (this.isCurrent) return undefined
      return `${what} needs version ${this.options.versions.highest} of the cluster. ${this.advice}`
    })
  }

  /** Says what lets the version rise. */
  get advice(): string {
    const { heldBackBy } = this
    return heldBackBy.length === 0
      ? "It rises when all running members have links to each other, and are a majority"
      : `Upgrade and start ${someOf(heldBackBy)}. If a member is gone for good, run \`emqttd ctl cluster remove\``
  }

  /** The version that this node shows in a handshake. */
  get shown(): number {
    return this.decided
  }

  /** The handshake asks this. `ofCluster` is the version that the peer shows. Both nodes log the text. */
  objection({ name, version }: Peer, ofCluster: number): Objection | undefined {
    if (version < this.version) {
      const detail = `${name} speaks version ${version} of the protocol between nodes, and the cluster has risen to ` +
        `version ${this.version}, which cannot be undone. Upgrade ${name} to the release of the other members`
      return { code: Refusal.Foreign, detail }
    }
    // The version of another cluster must not lock the members of this one out.
    if (ofCluster > this.decided && ![...this.options.members()].includes(name)) {
      const behind = this.lagging(this.options.members()).filter((one) => this.spoken.has(one))
      const detail = `${name} comes from a cluster with version ${ofCluster}. Upgrade ${someOf(behind)} first, or ` +
        `stop ${name} and run \`emqttd store prepare-join\` there`
      if (behind.length > 0) return { code: Refusal.Foreign, detail }
    }
    const isClosed = this.isDecided || this.options.now() < this.promisedUntil
    // The nodes try again after this code, and log nothing.
    return isClosed && version < this.options.versions.highest ? { code: Refusal.Twice, detail: "" } : undefined
  }

  linkUp(peer: Peer): void {
    const { epoch, name, version } = peer
    // A node with a lower version sends no report.
    if (version < this.options.versions.highest) this.learn([{ name, epoch, version }], false)
    else this.tell(name)
  }

  linkDown({ name }: Peer): void {
    this.reports.delete(name)
    this.round = undefined
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const report = Report.read(body)
    if (this.isDecided) return
    if (report.version >= this.options.versions.highest) return this.decide()
    this.reports.set(name, report)
    this.learn(report.spoken, report.isNew)
    if (report.wantsPromise) this.promise()
    if (report.asks !== 0) this.tell(name, { answers: report.asks })
    if (report.answers !== this.round?.number) return
    this.round.answered.add(name)
    this.conclude(this.round)
  }

  tick(now: number): void {
    if (this.isDecided || (now < this.askAt && this.waiting === 0) || now < (this.round?.endsAt ?? 0)) return
    this.askAt = now + retryMillis
    this.round = undefined
    if (!this.seesNoObstacle) return
    // A promise keeps nodes out. So while a peer reports an obstacle, a round only asks for the next report.
    const wantsPromise = this.hearsNoObstacle
    const round = { number: ++this.rounds, wantsPromise, endsAt: now + roundMillis, answered: new Set<string>() }
    this.round = round
    if (wantsPromise) this.promise()
    for (const name of this.options.bus.peers.keys()) this.tell(name, { asks: round.number, wantsPromise })
    this.conclude(round)
  }

  private get isDecided(): boolean {
    return this.decided >= this.options.versions.highest
  }

  private get waitsForOthers(): boolean {
    return this.isNew && this.waiting === 0
  }

  /** Nodes that have never met a lower version must not refuse new behaviour because one of them is out of reach. */
  private get needsQuorum(): boolean {
    return !this.isNew || this.waiting === 0
  }

  private get seesNoObstacle(): boolean {
    const { bus, expectsOthers, hasMajority, isActive, isRecovery, members, present } = this.options
    if (isRecovery || !isActive() || (this.waitsForOthers && expectsOthers())) return false
    if (this.needsQuorum && !(hasMajority() && this.areLinked(present()))) return false
    return this.lagging(members()).length === 0 &&
      [...bus.peers.values()].every(({ version }) => version >= this.options.versions.highest)
  }

  private get hearsNoObstacle(): boolean {
    return [...this.options.bus.peers.keys()].every((name) => {
      const report = this.reports.get(name)
      return report !== undefined && !(this.waitsForOthers && report.expectsOthers) &&
        this.lagging(report.members).length === 0 && (!this.needsQuorum || this.areLinked(report.running))
    })
  }

  private lagging(names: Iterable<string>): ReadonlyArray<string> {
    const { bus: { self }, versions: { highest } } = this.options
    return [...new Set(names)].filter((name) => name !== self.name && (this.spoken.get(name)?.version ?? 0) < highest)
      .sort()
  }

  private areLinked(names: Iterable<string>): boolean {
    const { peers, self } = this.options.bus
    return [...names].every((name) => name === self.name || peers.has(name))
  }

  private promise(): void {
    this.promisedUntil = this.options.now() + 2 * roundMillis
  }

  /** A peer that has linked during the round has not been asked, so that round runs out. */
  private conclude({ answered, endsAt, wantsPromise }: Round): void {
    const { bus, now } = this.options
    if (![...bus.peers.keys()].every((name) => answered.has(name))) return
    this.round = undefined
    if (wantsPromise && now() < endsAt && this.seesNoObstacle && this.hearsNoObstacle) this.decide()
  }

  private learn(news: ReadonlyArray<Spoken>, isNew: boolean): void {
    const later = news.filter(({ epoch, name }) => epoch > (this.spoken.get(name)?.epoch ?? -1))
    if (later.length === 0 && (isNew || !this.isNew)) return
    for (const one of later) this.spoken.set(one.name, one)
    this.isNew &&= isNew
    this.save()
  }

  /** The peers are told at once, so that their promises need not outlast a slow commit. Each stores it for itself. */
  private decide(): void {
    const { bus, log, store, versions: { highest: version } } = this.options
    this.decided = version
    this.spoken.clear()
    this.reports.clear()
    this.round = undefined
    for (const peer of [...bus.peers.values()]) {
      if (peer.version < version) bus.drop(peer.name, "the version of the cluster has risen")
      else this.tell(peer.name)
    }
    store({ version, isNew: false, spoken: [] }, () => {
      this.version = version
      log.info("cluster: version has risen", { version })
      this.onRisen.emit()
      Deferred.doneUnsafe(this.current, Effect.void)
    })
  }

  private save(): void {
    this.options.store({ version: this.decided, isNew: this.isNew, spoken: [...this.spoken.values()] })
  }

  private tell(name: string, ofRound: Partial<Pick<Report, "answers" | "asks" | "wantsPromise">> = {}): void {
    const { bus, expectsOthers, isRecovery, members, present } = this.options
    const isOpen = !this.isDecided
    const body = Report.write({
      version: this.decided,
      asks: 0,
      answers: 0,
      wantsPromise: false,
      ...ofRound,
      isNew: this.isNew,
      expectsOthers: isOpen && expectsOthers(),
      members: isOpen ? [...members()] : [],
      running: isOpen ? [...new Set([...present(), ...bus.peers.keys()])] : [],
      spoken: [...this.spoken.values(), ...isRecovery ? [] : [bus.self]]
    })
    if (!bus.send(name, FrameKind.Version, body)) bus.drop(name, "its queue is full")
  }
}
