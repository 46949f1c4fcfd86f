// The time by which nodes order connections and changes. Every node follows the clock that is furthest ahead, and keeps
// this lead when the node with that clock is gone. Otherwise an earlier connection on a node with a fast clock would
// count as the later one.
// Invariant: this time is never behind the system clock. While `isBounded`, it is at most a day ahead of it.
import { BodyReader } from "../BodyReader.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"

const mostLeadMillis = 24 * 60 * 60 * 1000
/** Smaller differences may come from rounding. Following them would drive the time forward step by step. In ms. */
const leastStepMillis = 3

export class ClusterTime implements BusPart {
  readonly kinds = [FrameKind.Time]
  /** Gets each time that is too far ahead to be followed. */
  onRejected = (_time: number): void => {}
  private readonly bus: Bus
  private readonly system: () => number
  private readonly steady: () => number
  private readonly isBounded: () => boolean
  /** `offset` is the distance from the steady clock. `told` is the last offset that was sent to the peers. */
  private offset = -Infinity
  private reportedOffset = -Infinity

  /** Both clocks return ms. */
  constructor(bus: Bus, system: () => number, steady: () => number, isBounded = () => true) {
    this.isBounded = isBounded
    this.bus = bus
    this.system = system
    this.steady = steady
  }

  /** In ms since 1970. */
  readonly now = (): number => {
    const system = this.system()
    const steady = this.steady()
    const lead = steady + this.offset - system
    if (lead < 0 || (lead > mostLeadMillis && this.isBounded())) this.offset = system - steady
    return steady + this.offset
  }

  /** Some clock of the cluster has shown this time. */
  follow(time: number): void {
    if (time >= this.system() + mostLeadMillis && this.isBounded()) return this.onRejected(time)
    if (time > this.now() + leastStepMillis) this.offset = time - this.steady()
  }

  linkUp({ name }: Pick<Peer, "name">): void {
    this.bus.send(name, FrameKind.Time, new BodyWriter(8).uint64(this.now()).written())
  }

  linkDown(): void {}

  receive(_: Peer, __: FrameKind, body: Buffer): void {
    this.follow(new BodyReader(body).uint64())
  }

  tick(): void {
    this.now()
    if (Math.abs(this.offset - this.reportedOffset) <= leastStepMillis) return
    this.reportedOffset = this.offset
    for (const peer of this.bus.peers.values()) this.linkUp(peer)
  }
}
