// Keeps nodes out of the cluster that are foreign (Provenance.ts) or have missed dropped tombstones. It remembers the
// refusals for the operator, also those because of a version. The handshake asks it. A standing can change after that,
// so it is also the first frame on a link, and is sent again at each change.
// Invariant: a peer and the own store get a new provenance before the data that belongs to it. So neither a crash nor
// a chain of empty nodes mixes two origins.
import { isDeepStrictEqual } from "node:util"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { Journal } from "../../store/Journal.ts"
import { type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { Refusal } from "../links/handshake.ts"
import type { LinkGuard, Objection } from "../links/Link.ts"
import type { Links } from "../links/Links.ts"
import type { Timestamp } from "../replicas/Timestamps.ts"
import {
  areForeign,
  isEmpty,
  markOf,
  overlap,
  type Provenance,
  provenanceRecord,
  type Standing,
  standingOf,
  wasMember,
  withMarks
} from "./Provenance.ts"

export interface OwnData {
  readonly provenance: Provenance
  /** True if the node belongs to the cluster of its settings, whatever its marks say. */
  readonly belongs: boolean
  readonly family: Standing["family"]
  readonly hasData: () => boolean
  /** True if the node has this change, or a later one of the same node. */
  readonly hasSeen: (change: Timestamp) => boolean
  readonly journal: Pick<Journal, "putRecord">
  /** Further fields of the standing, which only a lower version of the protocol reads. */
  readonly moreStanding: object
}

export interface JoinRefusal {
  readonly node: string
  readonly reason: string
  readonly since: number
  readonly lastAt: number
}

/** Above this number, the refusal that was repeated longest ago is dropped. `cluster_links_refused_total` counts all. */
const maxRefusals = 32
/** A refusal is shown for this time after its last repetition, in ms. */
const shownMillis = 300_000

export class JoinGuard implements BusPart, LinkGuard {
  readonly kinds = [FrameKind.Standing]
  private readonly links: Links
  private readonly now: () => number
  private readonly data: OwnData
  private provenance: Provenance
  private readonly peers = new Map<string, Standing>()
  private readonly refusedNodes = new BoundedMap<string, JoinRefusal>(maxRefusals, {
    unshared: "the entries are nodes"
  })

  constructor(links: Links, now: () => number, data: OwnData) {
    this.links = links
    this.now = now
    this.data = data
    this.provenance = data.provenance
    this.keep(data.belongs ? this.asMember : data.provenance)
  }

  get standing(): string {
    return JSON.stringify({ ...this.own, ...this.data.moreStanding })
  }

  /** True if this node has data from elsewhere, and no member has accepted it yet. */
  get isOutsider(): boolean {
    return this.isFromOutside(this.provenance)
  }

  get refusals(): ReadonlyArray<JoinRefusal> {
    return [...this.refusedNodes.values()].filter(({ lastAt }) => this.now() - lastAt < shownMillis)
  }

  get horizon(): Timestamp | undefined {
    return this.provenance.horizon
  }

  /** True if a store with these marks has been in this cluster. */
  hasMarkOf(marks: ReadonlyArray<string>): boolean {
    return overlap(marks, this.asMember.marks)
  }

  /** Call this before tombstones are dropped. */
  raiseHorizon({ node, time }: Timestamp): void {
    if (time > (this.horizon?.time ?? 0)) this.keep({ ...this.provenance, horizon: { time, node } })
  }

  /** Declares the data of this node to be that of its cluster. A refused node cannot get in by this. */
  found(): void {
    if (this.refusedNodes.size === 0) this.keep(this.asMember)
  }

  objection(name: string, standing: string): Objection | undefined {
    const { own } = this
    const theirs = standingOf(standing)
    if (overlap(own.family, theirs.family)) return undefined
    // The nodes try again after this code, and log nothing.
    if (isUndecided(own) || isUndecided(theirs)) return { code: Refusal.Twice, detail: "" }
    const detail = this.whyForeign(name, theirs)
    return detail === undefined ? undefined : { code: Refusal.Foreign, detail }
  }

  /** Returns the reason and the remedy, or undefined if the node may join. It changes nothing. */
  whyForeign(name: string, theirs: Standing): string | undefined {
    const { own } = this
    // An empty node is about to get the data of its peers.
    const sides = new Map([[this.links.self.name, own], ...isEmpty(own) ? this.peers : []])
    const conflict = [...sides].find(([other, ours]) => other !== name && areForeign(ours, theirs))
    if (conflict !== undefined) return this.advice([conflict, [name, theirs]])
    if (!this.hasMissed(theirs.horizon)) return undefined
    return `${this.links.self.name} was away for so long that it could bring back deleted credentials. Stop it, and run ` +
      "`emqttd store prepare-join` there. It then gets the records of the cluster"
  }

  refused(node: string, reason: string): void {
    const since = this.refusals.find((one) => one.node === node)?.since ?? this.now()
    this.refusedNodes.set(node, { node, reason, since, lastAt: this.now() })
  }

  linkUp({ name }: Peer): void {
    const standing = this.links.links.get(name)?.theirs?.standing ?? ""
    const theirs = standingOf(standing)
    this.peers.set(name, theirs)
    if (standing === "") this.accept(name, theirs)
    else this.tell(name)
  }

  linkDown({ name }: Peer): void {
    this.peers.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const objection = this.objection(name, body.toString())
    if (objection === undefined) this.accept(name, standingOf(body.toString()))
    else this.links.links.get(name)?.refuse(objection.code, this.now(), objection.detail)
  }

  private get own(): Standing {
    const { family, hasData } = this.data
    return { ...this.provenance, hasData: hasData(), family }
  }

  /** A merge brings old records on purpose. */
  private hasMissed(horizon: Timestamp | undefined): boolean {
    if (horizon === undefined || horizon.time <= (this.horizon?.time ?? 0)) return false
    return this.provenance.accepts !== "all" && this.data.hasData() && !this.data.hasSeen(horizon)
  }

  private get currentMarks(): ReadonlyArray<string> {
    const { identity, secrets } = this.links
    return (secrets.length === 0 ? [""] : secrets).map((secret) => markOf(identity.cluster, secret))
  }

  private get asMember(): Provenance {
    return { ...this.provenance, marks: withMarks(this.provenance.marks, [], this.currentMarks) }
  }

  private isFromOutside({ accepts, marks }: Provenance): boolean {
    return accepts === undefined && !overlap(marks, this.currentMarks)
  }

  private accept(name: string, theirs: Standing): void {
    this.peers.set(name, theirs)
    this.refusedNodes.delete(name)
    const { own } = this
    const isSibling = overlap(own.family, theirs.family)
    // Neither the workers of a foreign node nor copies of its store make each other members.
    const joins = !isSibling && (wasMember(own) || wasMember(theirs))
    const { accepts } = isUndecided(own) ? theirs : own
    const { horizon } = (theirs.horizon?.time ?? 0) > (own.horizon?.time ?? 0) ? theirs : own
    const next = {
      origin: own.origin || theirs.origin,
      marks: withMarks(own.marks, theirs.marks, joins ? this.currentMarks : []),
      ...(isSibling && accepts !== undefined && { accepts }),
      ...(horizon !== undefined && { horizon })
    }
    if (!isDeepStrictEqual(next, this.provenance)) this.keep(next)
  }

  private keep(provenance: Provenance): void {
    this.provenance = provenance
    const { key, kind, value } = provenanceRecord(provenance)
    this.data.journal.putRecord(kind, key, value)
    for (const name of this.peers.keys()) this.tell(name)
  }

  private tell(name: string): void {
    if (!this.links.send(name, FrameKind.Standing, Buffer.from(this.standing))) {
      this.links.drop(name, "its queue is full")
    }
  }

  /** Both nodes get the same text. */
  private advice(nodes: ReadonlyArray<readonly [string, Standing]>): string {
    const [stranger, another] = nodes.filter(([, standing]) => this.isFromOutside(standing))
    const data = "settings, users, bans or other records"
    const problem = stranger !== undefined && another === undefined
      ? `${stranger[0]} has ${data} from outside this cluster. Stop it`
      : `${nodes.map(([name]) => name).sort().join(" and ")} each have their own ${data}. Stop the one that joins`
    return `${problem}, and run \`emqttd store prepare-join\` there. That archives them; --merge keeps them`
  }
}

/** A new worker takes the provenance of its node from another worker. */
const isUndecided = (standing: Standing): boolean => standing.origin === "" && !wasMember(standing)
