// The part of the cluster that keeps a synchronous replica of each SQLite store on another machine. A member is the
// owner of one replica (Owner.ts) and the holder of others (Holder.ts). This file passes their frames on, and exchanges
// the reports from which every member knows where each replica is, and whether it is current.
import { Signal } from "../../base/std/hooks.ts"
import { someOf } from "../../base/std/text.ts"
import { hasMade, type History } from "../../store/replication/records.ts"
import type { ReplicationLog } from "../../store/replication/ReplicationLog.ts"
import { type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "../Bus.ts"
import { Accept, Ack, End, type Held, Offer, Release, type ReplicaState, Report, type Status } from "./frames.ts"
import { Holder, type HolderOptions } from "./Holder.ts"
import { Owner, type OwnerOptions, restartMillis } from "./Owner.ts"

export interface StoreReplicasOptions
  extends Omit<HolderOptions, "onChange">, Omit<OwnerOptions, "choose" | "onChange" | "replication" | "takesReplicas"> {
  /** Undefined if the own store cannot have a replica. */
  readonly replication: ReplicationLog | undefined
  /** `StoredMember.since` of the own store. */
  readonly since: number
  /** `cluster.replicate_store`. */
  readonly isEnabled: () => boolean
  /** The reason if this member holds no further replicas. */
  readonly refusal: () => string | undefined
  readonly choose: (candidates: ReadonlyArray<string>) => string | undefined
}

/**
 * "current": the owner's last word was that its holder has all commits. An owner that was cut off from all members may
 * have gone on since then. "unproven": no running member has heard from the owner.
 */
export type Currency = "current" | "unproven" | "behind"

export interface LocatedReplica extends Held {
  readonly holder: string
  readonly currency: Currency
}

/** A longer pause between two ticks was one of this process, and no silence of a peer. In ms. */
const maxTickMillis = 200
const lackMillis = 5_000
const noHistory: History = { starts: [], commit: 0 }

export class StoreReplicas implements BusPart, MembersListener {
  readonly kinds = [
    FrameKind.ReplicaReport,
    FrameKind.ReplicaOffer,
    FrameKind.ReplicaAccept,
    FrameKind.ReplicaPiece,
    FrameKind.ReplicaAck,
    FrameKind.ReplicaEnd,
    FrameKind.ReplicaRelease
  ]
  readonly holder: Holder
  /** Undefined before the first tick, because nothing would end the wait of a commit. */
  owner: Owner | undefined
  /** The last report of each linked peer. Recovery brokers send none. */
  readonly reports = new Map<string, Report>()
  /** The last status of each member, this one included. */
  readonly statuses = new Map<string, Status>()
  /** The own status or a report has changed. */
  readonly onChange = new Signal()
  private readonly options: StoreReplicasOptions
  private status: Status
  /** The peers that lack the present report. */
  private readonly due = new Set<string>()
  /** The peers whose present report has been answered with releases. */
  private readonly released = new Set<string>()
  private reportedRefusal: string | undefined
  /** When the own replica has last stopped being current. Undefined while it is current or off. */
  private lackingSince: number | undefined
  private tickedAt = 0

  constructor(options: StoreReplicasOptions) {
    const { epoch, name } = options.bus.self
    this.options = options
    this.holder = new Holder({ ...options, onChange: () => this.report() })
    const holder = options.replication?.holder ?? ""
    this.status = { owner: name, epoch, serial: 0, holder, state: "absent", isComplete: false, successor: "" }
    this.statuses.set(name, this.status)
  }

  /** The replicas on this member and on its linked peers. Of several with one owner, the newest is first. */
  get replicas(): ReadonlyArray<LocatedReplica> {
    const own = [this.options.bus.self.name, { held: this.holder.list() }] as const
    return [own, ...this.reports]
      .flatMap(([holder, { held }]) => held.map((one) => ({ ...one, holder, currency: this.currencyOf(holder, one) })))
      .sort((one, other) => other.epoch - one.epoch || other.position.commit - one.position.commit)
  }

  /** Where the replica of a member is. The state of an absent member's replica is its `Currency`. */
  replicaOf(member: string): { readonly holder: string; readonly state: Currency | ReplicaState } | undefined {
    const status = this.statuses.get(member)
    const holder = status?.state === "copying" ? status.successor || status.holder : status?.holder ?? ""
    if (member === this.options.bus.self.name || this.reports.has(member)) {
      return status && { holder, state: status.state }
    }
    const found = this.replicas.find(({ owner }) => owner === member)
    if (found !== undefined) return { holder: found.holder, state: found.currency }
    return status &&
      { holder: status.holder, state: status.state === "off" ? "off" : status.holder === "" ? "none" : "absent" }
  }

  /** Why the own store has had only one copy for a while. A restart of the holder is no reason until it is overdue. */
  get lack(): { readonly reason: string; readonly since: number; readonly isWithoutHolder: boolean } | undefined {
    const { lackingSince: since, options: { hasStopped, now }, owner, status: { holder, state, successor } } = this
    const isRestart = state === "absent" && hasStopped(holder)
    if (since === undefined || now() - since < (isRestart ? restartMillis : lackMillis)) return undefined
    const refusals = [
      ...Array.from(owner?.failures ?? [], ([name, { reason }]) => `${name}: ${reason}`),
      ...[...this.reports].flatMap(([name, { refusal }]) => refusal === "" ? [] : `${name}: ${refusal}`)
    ]
    const cause = state === "copying"
      ? `The snapshot for ${successor || holder} is not complete yet`
      : state === "catching_up"
      ? `Its replica on ${holder} is behind, because that node or its link is slow`
      : state === "absent"
      ? `${holder} holds its replica, but takes no commits`
      : "No other node takes its replica"
    const reason = refusals.length === 0 ? cause : `${cause} (${someOf(refusals)})`
    return { reason, since, isWithoutHolder: state === "none" }
  }

  /** True while the own replica is about to become current. */
  get isPending(): boolean {
    const { options: { bus }, owner, status: { holder, state } } = this
    if (owner === undefined || !this.isWanted) return owner === undefined && this.isWanted
    return state === "copying" || state === "catching_up" || (state === "absent" && bus.peers.has(holder))
  }

  /** The own store is handed over, so its replicas can go. Call it in the turn in which the member leaves. */
  leave(): void {
    this.owner?.dropAll("its owner leaves the cluster")
    for (const peer of this.reports.keys()) this.release(peer, this.options.bus.self.name)
  }

  linkUp({ name }: Peer): void {
    this.due.add(name)
    this.tell()
  }

  linkDown({ name }: Peer): void {
    this.reports.delete(name)
    this.holder.ended(name)
    this.owner?.linkDown(name)
    this.report()
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.owner?.drop(name, "it has left the cluster")
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    const { holder, owner } = this
    switch (kind) {
      case FrameKind.ReplicaPiece:
        return holder.received(name, body)
      case FrameKind.ReplicaAck:
        return owner?.acknowledged(name, Ack.read(body))
      case FrameKind.ReplicaOffer:
        return holder.offered(name, Offer.read(body), this.refusal)
      case FrameKind.ReplicaAccept:
        return owner?.accepted(name, Accept.read(body))
      case FrameKind.ReplicaEnd: {
        const { isOfOwner, reason, stream } = End.read(body)
        return isOfOwner ? holder.ended(name, stream) : owner?.refused(name, stream, reason)
      }
      case FrameKind.ReplicaRelease:
        return holder.released(name, Release.read(body))
      default:
        return this.heard(name, Report.read(body))
    }
  }

  tick(now: number): void {
    const { holder, options: { replication } } = this
    if (replication !== undefined) this.owner ??= this.makeOwner(replication)
    this.owner?.tick(Math.min(now - this.tickedAt, maxTickMillis))
    this.tickedAt = now
    holder.tick(now)
    this.plan()
    this.tell()
  }

  private get isWanted(): boolean {
    return this.options.replication !== undefined && this.options.isEnabled()
  }

  private get refusal(): string | undefined {
    if (!this.options.isEnabled()) return "cluster.replicate_store is false there"
    return this.options.refusal() ?? this.holder.refusal
  }

  private makeOwner(replication: ReplicationLog): Owner {
    const takesReplicas = (name: string) => this.reports.has(name) ? this.reports.get(name)?.refusal === "" : undefined
    const owner = new Owner({
      ...this.options,
      replication,
      takesReplicas,
      choose: (without) =>
        this.options.choose([...this.reports.keys()].filter((name) => takesReplicas(name) && !without.has(name))),
      onChange: () => this.updateStatus()
    })
    replication.followers.set(owner)
    return owner
  }

  private currencyOf(holder: string, { epoch, isDamaged, owner }: Held): Currency {
    const status = this.statuses.get(owner)
    if (isDamaged) return "behind"
    if (status === undefined || status.epoch < epoch) return "unproven"
    return status.holder === holder && status.isComplete ? "current" : "behind"
  }

  private heard(peer: string, report: Report): void {
    this.reports.set(peer, report)
    this.released.delete(peer)
    for (const status of report.statuses) {
      const known = this.statuses.get(status.owner)
      // A peer speaks for itself, also if its clock and its store were set back.
      const isLater = known === undefined || status.owner === peer ||
        (status.epoch - known.epoch || status.serial - known.serial) > 0
      if (isLater && status.owner !== this.options.bus.self.name) this.statuses.set(status.owner, status)
    }
    this.plan()
    this.onChange.emit()
  }

  private plan(): void {
    for (const [peer, { wantsRelease }] of this.reports) {
      if (wantsRelease) this.owner?.drop(peer, "it has asked for that")
    }
    if (this.isWanted) this.owner?.plan()
    else this.owner?.dropAll("cluster.replicate_store is false at its owner")
    this.updateStatus()
    if (this.reportedRefusal !== this.refusal) this.report()
    const { options: { bus: { self }, replication }, status: { holder, state, successor } } = this
    if (replication?.hasCommitted === false) return
    for (const [peer, { held, wantsRelease }] of this.reports) {
      if (this.released.has(peer) || !(wantsRelease || state === "current" || state === "off")) continue
      const isInUse = (owner: string) => owner === self.name && (peer === holder || peer === successor)
      const isOwn = ({ owner, position }: Held) =>
        owner === self.name || (replication !== undefined && hasMade(replication.history, position))
      const unneeded = held.filter((one) => !one.isSealed && isOwn(one) && !isInUse(one.owner))
      if (unneeded.every(({ owner }) => this.release(peer, owner))) this.released.add(peer)
    }
  }

  private release(peer: string, owner: string): boolean {
    const { bus, replication, since } = this.options
    return bus.send(
      peer,
      FrameKind.ReplicaRelease,
      Release.write({ owner, history: replication?.history ?? noHistory, since })
    )
  }

  private updateStatus(): void {
    const before = this.status
    const next = this.isWanted
      ? this.owner?.status ?? before
      : { holder: "", state: "off", isComplete: false, successor: "" } as const
    const { holder, isComplete, state, successor } = next
    if (state === "current" || state === "off") this.lackingSince = undefined
    else this.lackingSince ??= this.options.now()
    const isSame = state === before.state && isComplete === before.isComplete && holder === before.holder &&
      successor === before.successor
    if (isSame) return
    this.status = { ...before, ...next, serial: before.serial + 1 }
    this.statuses.set(before.owner, this.status)
    this.released.clear()
    this.report()
  }

  private report(): void {
    this.reportedRefusal = this.refusal
    for (const name of this.options.bus.peers.keys()) this.due.add(name)
    this.tell()
    this.onChange.emit()
  }

  private tell(): void {
    const { due, holder, options: { bus, isEnabled, isMember }, reportedRefusal: refusal = "" } = this
    if (due.size === 0) return
    const held = holder.list()
    const hasReplica = (owner: string) => this.replicas.some((one) => one.owner === owner)
    for (const owner of this.statuses.keys()) {
      if (owner !== bus.self.name && !bus.peers.has(owner) && !isMember(owner) && !hasReplica(owner)) {
        this.statuses.delete(owner)
      }
    }
    const statuses = [...this.statuses.values()].filter(({ owner }) => !this.reports.has(owner))
    const body = Report.write({ statuses, held, refusal, wantsRelease: holder.isFull || !isEnabled() })
    for (const name of due) if (!bus.peers.has(name) || bus.send(name, FrameKind.ReplicaReport, body)) due.delete(name)
  }
}
