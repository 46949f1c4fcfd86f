// The nodes that were refused because their release is too old for a rolling upgrade. Two clusters would then run side by
// side. So the side that has come later refuses its clients, until the old nodes are upgraded or stopped.
// Invariant: only a node that has proved the secret is noted here, so a stranger cannot lock clients out.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { Signal } from "../../base/std/hooks.ts"
import type { Identity } from "./handshake.ts"

/** The oldest release that may have a link to this one. */
const previousRelease = "0.3.0"

/** Each release since 0.3.0 sends a standing, also an empty one. */
export const isTooOld = ({ standing, versions }: Identity): boolean => standing === undefined || versions.highest < 2

/** Both nodes log this text. */
export const adviceFor = ({ name, program }: Identity): string =>
  `${name} runs ${program || "an unknown release"}, and a rolling upgrade needs ${previousRelease}. ` +
  `Upgrade all nodes to ${previousRelease} first, or stop all nodes and start them with the new release`

interface OlderNode {
  readonly node: string
  readonly reason: string
  readonly since: number
  readonly lastAt: number
  /** False if it has started well after this node. Then it is a stray, and must not stop a running cluster. */
  readonly wasFirst: boolean
}

/** Above this number, the refusal that was repeated longest ago is dropped. `cluster_links_refused_total` counts all. */
const maxNodes = 32
/** Nodes count as started together within this time, in ms. */
const togetherMillis = 60_000

export class OlderNodes {
  /** This node begins to refuse clients. */
  readonly onClosed = new Signal<[reason: string]>()
  private readonly nodes = new BoundedMap<string, OlderNode>(maxNodes)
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

  get closedBecause(): string | undefined {
    return this.nodes.size === 0 ? undefined : this.running.find(({ wasFirst }) => wasFirst)?.reason
  }

  refused(theirs: Identity): void {
    const wasOpen = this.closedBecause === undefined
    const known = this.running.find(({ node }) => node === theirs.name)
    this.nodes.set(theirs.name, {
      node: theirs.name,
      reason: adviceFor(theirs),
      since: known?.since ?? this.now(),
      lastAt: this.now(),
      wasFirst: known?.wasFirst === true || theirs.epoch < this.epoch + togetherMillis
    })
    if (wasOpen && this.closedBecause !== undefined) this.onClosed.emit(this.closedBecause)
  }

  upgraded(name: string): void {
    this.nodes.delete(name)
  }
}
