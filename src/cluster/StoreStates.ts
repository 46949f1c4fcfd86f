// Tells the other nodes whether the store of this node is down or full, when a link comes up and after each change. The
// forwarder and the health checks of workers read their results. A part of the cluster. Only peers with a link have a
// state here.
import { SetOnce } from "../base/std/hooks.ts"
import type { Journal } from "../store/Journal.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "./Bus.ts"
import { BodyReader } from "./frameBody.ts"

export type PeerStores = Pick<StoreStates, "down" | "full">

type OwnStore = Pick<Journal, "admission" | "failing">

/** The second byte of the frame. */
const Fullness = { Roomy: 0, Full: 1, ReserveLow: 2 } as const

export class StoreStates implements BusPart {
  readonly kinds = [FrameKind.StoreState]
  /** The peers whose store takes no changes. */
  readonly down = new Set<string>()
  /** The peers whose store refuses new messages. The value is true if its reserve is low too. */
  readonly full = new Map<string, boolean>()
  /** The peers whose database does not respond. An idle one is not `down`, because it has nothing to commit. */
  readonly cutOff = new Set<string>()
  readonly isCutOff = new SetOnce<() => boolean>()
  /** The last state that each peer was told. */
  private readonly told = new Map<string, number>()
  private readonly bus: Bus
  private readonly journal: OwnStore

  constructor(bus: Bus, journal: OwnStore) {
    this.bus = bus
    this.journal = journal
  }

  linkUp({ name }: Peer): void {
    this.tell(name)
  }

  linkDown({ name }: Peer): void {
    for (const known of [this.down, this.full, this.cutOff, this.told]) known.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    if (reader.uint8() === 0) this.down.delete(name)
    else this.down.add(name)
    const fullness = reader.uint8()
    if (fullness === Fullness.Roomy) this.full.delete(name)
    else this.full.set(name, fullness === Fullness.ReserveLow)
    if (reader.uint8() === 0) this.cutOff.delete(name)
    else this.cutOff.add(name)
  }

  tick(): void {
    for (const name of this.bus.peers.keys()) this.tell(name)
  }

  private tell(name: string): void {
    const { admission: { isOverQuota, isReserveLow }, failing } = this.journal
    const down = failing === null ? 0 : 1
    const fullness = isReserveLow ? Fullness.ReserveLow : isOverQuota ? Fullness.Full : Fullness.Roomy
    const cutOff = this.isCutOff.value?.() === true ? 1 : 0
    const state = down + 2 * cutOff + 4 * fullness
    if (this.told.get(name) === state) return
    if (this.bus.send(name, FrameKind.StoreState, Uint8Array.of(down, fullness, cutOff))) this.told.set(name, state)
  }
}
