// Finds out when all peers have handled the messages that this node has sent them so far. session/PendingEnds.ts asks
// for this. Owned by Takeover. Invariant: a peer has one open question at most, so nobody waits twice for a silent one.
import type { Bus } from "../Bus.ts"

export class PeerRoundTrips {
  private readonly bus: Pick<Bus, "peers">
  private readonly ask: (peer: string, number: number) => void
  /** The open question of each peer. */
  private readonly asked = new Map<string, { readonly number: number; readonly answered: () => void }>()
  private count = 0

  /** `ask` sends the number in a later turn, after all current messages for this peer. */
  constructor(bus: Pick<Bus, "peers">, ask: (peer: string, number: number) => void) {
    this.bus = bus
    this.ask = ask
  }

  /** Returns false if there is nobody to ask. Otherwise it calls `done` when all have answered or lost their links. */
  begin(done: () => void): boolean {
    const peers = [...this.bus.peers.keys()].filter((peer) => !this.asked.has(peer))
    const number = ++this.count
    let open = peers.length
    const answered = () => {
      if (--open === 0) done()
    }
    for (const peer of peers) {
      this.asked.set(peer, { number, answered })
      this.ask(peer, number)
    }
    return peers.length > 0
  }

  answered(peer: string, number: number): void {
    if (this.asked.get(peer)?.number === number) this.stopAwaiting(peer)
  }

  stopAwaiting(peer: string): void {
    const question = this.asked.get(peer)
    this.asked.delete(peer)
    question?.answered()
  }
}
