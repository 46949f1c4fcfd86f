// Tells the other nodes what the members of each shared group here can take, and keeps what they tell. A part of the
// cluster. Earlier releases ignore the frame, and their groups count as usual.
// Invariant: only a group whose load is not the usual one has an entry.
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import {
  type Bus,
  type BusPart,
  FrameKind,
  isRemoved,
  type MemberChange,
  type MembersListener,
  type Peer
} from "../Bus.ts"
import { frameBytes } from "./routeFrames.ts"

interface Load {
  /** See `Queue.isBusy`. */
  readonly isBusy: boolean
  /** See `SharedGroup.capacityShare`. */
  readonly share: number
}

const usual: Load = { isBusy: false, share: 1 }

const isSame = (one: Load, other: Load): boolean => one.isBusy === other.isBusy && one.share === other.share

const note = (loads: Map<string, Load>, key: string, load: Load): void => {
  if (isSame(load, usual)) loads.delete(key)
  else loads.set(key, load)
}

export class GroupLoads implements BusPart, MembersListener {
  readonly kinds = [FrameKind.GroupLoad]
  private readonly bus: Bus
  private readonly post: (task: () => void) => void
  private readonly own = new Map<string, Load>()
  private readonly ofPeers = new Map<string, Map<string, Load>>()
  private readonly changed = new Set<string>()
  /** These peers need all loads, because their link is new or has lost a frame. */
  private readonly behind = new Set<string>()

  constructor(bus: Bus, post: (task: () => void) => void) {
    this.bus = bus
    this.post = post
  }

  of(peer: string, key: string): Load {
    return this.ofPeers.get(peer)?.get(key) ?? usual
  }

  set(key: string, change: Partial<Load>): void {
    const before = this.own.get(key) ?? usual
    const load = { ...before, ...change }
    if (isSame(load, before)) return
    note(this.own, key, load)
    if (this.changed.size === 0) this.post(() => this.flush())
    this.changed.add(key)
  }

  private flush(): void {
    for (const peer of this.bus.peers.keys()) {
      if (!this.behind.has(peer) && !this.send(peer, [...this.changed], false)) this.behind.add(peer)
    }
    this.changed.clear()
  }

  /** The first byte of a frame says whether the peer forgets all earlier loads. Returns false if the link is full. */
  private send(peer: string, keys: Array<string>, isWhole: boolean): boolean {
    const writer = new BodyWriter().uint8(Number(isWhole))
    for (let key = keys.pop(); key !== undefined; key = writer.length < frameBytes / 2 ? keys.pop() : undefined) {
      const { isBusy, share } = this.own.get(key) ?? usual
      writer.text(key).uint8(Number(isBusy)).float64(share)
    }
    if (!this.bus.send(peer, FrameKind.GroupLoad, writer.written())) return false
    return keys.length === 0 || this.send(peer, keys, false)
  }

  tick(): void {
    for (const peer of this.behind) {
      if (!this.bus.isCongested(peer) && this.send(peer, [...this.own.keys()], true)) this.behind.delete(peer)
    }
  }

  linkUp({ name }: Peer): void {
    this.ofPeers.delete(name)
    if (this.own.size > 0) this.behind.add(name)
  }

  linkDown({ name }: Peer): void {
    this.behind.delete(name)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (isRemoved(status)) this.ofPeers.delete(name)
  }

  receive({ name }: Peer, _kind: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const loads = (reader.uint8() === 1 ? undefined : this.ofPeers.get(name)) ?? new Map<string, Load>()
    while (!reader.atEnd) note(loads, reader.text(), { isBusy: reader.uint8() === 1, share: reader.float64() })
    if (loads.size === 0) this.ofPeers.delete(name)
    else this.ofPeers.set(name, loads)
  }
}
