// Tells the other nodes whether the store of this node is down, when a link comes up and after each change. The
// forwarder and the health checks of workers read their answers. A part of the cluster.
// Invariant: only peers with a link have a state here. Nodes of earlier releases never have one.
import type { Journal } from "../store/Journal.ts"
import { BodyReader } from "./BodyReader.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "./Bus.ts"

export interface PeerStores {
  /** The peers whose store takes no changes. */
  readonly down: ReadonlySet<string>
  /** True if the peer has told its state. Then it also knows the other frames for outages of a store. */
  knows(peer: string): boolean
}

export class StoreStates implements PeerStores, BusPart {
  readonly kinds = [FrameKind.StoreState]
  readonly down = new Set<string>()
  private readonly heard = new Set<string>()
  /** The last state that each peer was told. */
  private readonly told = new Map<string, boolean>()
  private readonly bus: Bus
  private readonly journal: Pick<Journal, "failing">

  constructor(bus: Bus, journal: Pick<Journal, "failing">) {
    this.bus = bus
    this.journal = journal
  }

  knows(peer: string): boolean {
    return this.heard.has(peer)
  }

  linkUp({ name }: Peer): void {
    this.tell(name)
  }

  linkDown({ name }: Peer): void {
    for (const known of [this.down, this.heard, this.told]) known.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    this.heard.add(name)
    if (new BodyReader(body).uint8() === 0) this.down.delete(name)
    else this.down.add(name)
  }

  tick(): void {
    for (const name of this.bus.peers.keys()) this.tell(name)
  }

  private tell(name: string): void {
    const isDown = this.journal.failing !== null
    if (this.told.get(name) === isDown) return
    if (this.bus.send(name, FrameKind.StoreState, Uint8Array.of(isDown ? 1 : 0))) this.told.set(name, isDown)
  }
}
