// Refuses a rolling upgrade while the cluster has a node whose release is too old. Two clusters would then run side by
// side. So this node refuses its clients. It learns of such a node in three ways:
// - A handshake shows the release. That counts until the node is upgraded or stopped.
// - The store names a member. That counts until the member is upgraded, removed or forgotten.
// - A peer of 0.4.0 reports a member. Meanwhile that peer uses no session index, so it misses the sessions of this
//   node.
// Invariant: only a node that has proved the secret is noted here, so a stranger cannot lock clients out.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { Signal } from "../../base/std/hooks.ts"
import type { MemberChange, MembersListener } from "../Bus.ts"
import * as Layout from "../Layout.ts"
import type { Identity } from "./handshake.ts"

/** The oldest release that may have a link to this one. */
const previousRelease = "0.4.0"

const isPreviousRelease = (version: string): boolean => version.startsWith("0.4.")

const isTooOld = ({ program, standing, versions }: Identity): boolean =>
  /^0\.[0-3]\./.test(program) || standing === undefined || versions.highest < 2

const adviceFor = ({ name, program }: Identity): string =>
  `${name} runs ${program || "an unknown release"}, and a rolling upgrade needs ${previousRelease}. ` +
  `Upgrade all nodes to ${previousRelease} first, or stop all nodes and start them with the new release`

/** The report of a peer. */
export const OlderMembers = Layout.struct({
  knowsOlder: Layout.flag,
  /** True if the sender has just dropped its session index, or begun a new one. */
  hasChanged: Layout.flag
})

interface Obstacle {
  readonly node: string
  readonly reason: string
  readonly since: number
}

interface OlderNode extends Obstacle {
  readonly lastAt: number
  /** False if it has started well after this node. Then it is a stray, and must not stop a running cluster. */
  readonly wasFirst: boolean
}

/** Above this number, the refusal that was repeated longest ago is dropped. `cluster_links_refused_total` counts all. */
const maxNodes = 32
/** Nodes count as started together within this time, in ms. */
const togetherMillis = 60_000

export class OlderNodes implements MembersListener {
  /** This node begins to refuse clients. */
  readonly onClosed = new Signal<[reason: string]>()
  private readonly nodes = new BoundedMap<string, OlderNode>(maxNodes, { unshared: "the entries are nodes" })
  private readonly stored = new Map<string, Obstacle>()
  /** By the name of the peer that reports. */
  private readonly reports = new Map<string, Obstacle>()
  private readonly epoch: number
  private readonly stoppedMillis: number
  private readonly now: () => number

  /** A running node tries again after each back-off. One that misses two attempts counts as stopped. */
  constructor(epoch: number, maxBackoffMillis: number, now: () => number) {
    this.epoch = epoch
    this.stoppedMillis = 3 * Math.max(maxBackoffMillis, 1_000)
    this.now = now
  }

  get running(): ReadonlyArray<OlderNode> {
    return [...this.nodes.values()].filter(({ lastAt }) => this.now() - lastAt < this.stoppedMillis)
  }

  /** Has one entry for each node. */
  get obstacles(): ReadonlyArray<Obstacle> {
    return [...new Map([...this.unmet, ...this.running].map((one) => [one.node, one])).values()]
  }

  get closedBecause(): string | undefined {
    if (this.nodes.size + this.stored.size + this.reports.size === 0) return undefined
    return (this.running.find(({ wasFirst }) => wasFirst) ?? this.unmet[0])?.reason
  }

  /**
   * Returns why a node may have no link. Both nodes log this text. Without a link, the nodes of the previous release
   * still count this one as stopped, so its clients wait for their sessions.
   */
  whyRefused(theirs: Identity): string | undefined {
    if (isTooOld(theirs)) return adviceFor(theirs)
    return isPreviousRelease(theirs.program) ? this.stored.values().next().value?.reason : undefined
  }

  /** A node has proved the secret. */
  met(theirs: Identity): void {
    if (!isTooOld(theirs)) {
      this.nodes.delete(theirs.name)
      this.stored.delete(theirs.name)
      return
    }
    const known = this.running.find(({ node }) => node === theirs.name)
    this.note(this.nodes, {
      node: theirs.name,
      reason: adviceFor(theirs),
      since: known?.since ?? this.now(),
      lastAt: this.now(),
      wasFirst: known?.wasFirst === true || theirs.epoch < this.epoch + togetherMillis
    })
  }

  /** The store says that this member had too old a release on its last link. */
  remember(node: string): void {
    const reason = `${node} last ran 0.3.0, and a rolling upgrade needs ${previousRelease}. ` +
      `Start it with ${previousRelease} or later. If it is gone for good, run \`emqttd ctl cluster remove\` on each node`
    this.note(this.stored, { node, reason, since: this.now() })
  }

  reported(node: string, knowsOlder: boolean): void {
    if (!knowsOlder) return void this.reports.delete(node)
    const reason = `${node} knows a member of 0.3.0, and a rolling upgrade needs ${previousRelease}. ` +
      `Upgrade that member, or stop it and run \`emqttd ctl cluster remove\``
    this.note(this.reports, this.reports.get(node) ?? { node, reason, since: this.now() })
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status === "left" || status === "forgotten") this.stored.delete(name)
  }

  private get unmet(): ReadonlyArray<Obstacle> {
    return [...this.stored.values(), ...this.reports.values()]
  }

  private note<T extends Obstacle>(into: { set(node: string, obstacle: T): unknown }, obstacle: T): void {
    const wasOpen = this.closedBecause === undefined
    into.set(obstacle.node, obstacle)
    if (wasOpen && this.closedBecause !== undefined) this.onClosed.emit(this.closedBecause)
  }
}
