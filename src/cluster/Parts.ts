// The parts of a node's cluster. It passes each frame to the part that handles its kind. Used by Cluster.ts and by the
// in-memory network of the tests.
// Invariant: a kind belongs to one part. Frames of unknown kinds are ignored, so that versions can mix.
import type { BusPart, FrameKind, Peer } from "./Bus.ts"

export class Parts implements BusPart {
  private all: Array<BusPart> = []
  private readonly byKind: Array<BusPart | undefined> = []

  /** Parts get changes of links and ticks in the order in which they were added. */
  add(part: BusPart): void {
    for (const kind of part.kinds ?? []) {
      if (this.byKind[kind] !== undefined) throw new Error(`two parts for frames of kind ${kind}`)
      this.byKind[kind] = part
    }
    this.all.push(part)
  }

  remove(part: BusPart): void {
    for (const kind of part.kinds ?? []) this.byKind[kind] = undefined
    this.all = this.all.filter((other) => other !== part)
  }

  linkUp(peer: Peer): void {
    for (const part of this.all) part.linkUp?.(peer)
  }

  linkDown(peer: Peer): void {
    for (const part of this.all) part.linkDown?.(peer)
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    this.byKind[kind]?.receive?.(peer, kind, body)
  }

  writable(peer: Peer): void {
    for (const part of this.all) part.writable?.(peer)
  }

  tick(now: number): void {
    for (const part of this.all) part.tick?.(now)
  }
}
