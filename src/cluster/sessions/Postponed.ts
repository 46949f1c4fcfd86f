// Orders to send a session to a node without a link to this one. Only the responsible member has a link to both. The
// claimant continues with a new session. The session here loses its connection, and moves when there is a link. Plain
// state in the cluster's turns. Invariant: while a session waits here, this node does not hold its client id. So it has
// to claim the client id before it serves the client. It holds the client id again when the other node has gone.
import type { Members } from "../Bus.ts"
import type { Yield } from "./directoryFrames.ts"

export interface PostponedOptions {
  readonly members: Pick<Members, "present">
  /** Closes the connection of the session and keeps the session. */
  readonly setAside: (clientId: string) => void
  /** Reports that no node has to wait for this move. */
  readonly unreachable: (clientId: string, token: number) => void
  /** Holds the client id again, if its session is still here. */
  readonly keeps: (clientId: string) => void
}

export class Postponed {
  private readonly options: PostponedOptions
  /** By the node to which the sessions will move, then by client id. */
  private readonly waiting = new Map<string, Map<string, Yield>>()

  constructor(options: PostponedOptions) {
    this.options = options
  }

  add(order: Yield): void {
    const { clientId, to, token } = order
    let orders = this.waiting.get(to)
    if (orders === undefined) this.waiting.set(to, orders = new Map())
    orders.set(clientId, order)
    this.options.setAside(clientId)
    this.options.unreachable(clientId, token)
  }

  has(clientId: string): boolean {
    for (const orders of this.waiting.values()) if (orders.has(clientId)) return true
    return false
  }

  /** There is a link to the peer now. Returns the orders that waited for it. */
  take(peer: string): ReadonlyArray<Yield> {
    const orders = this.waiting.get(peer)
    this.waiting.delete(peer)
    return [...orders?.values() ?? []]
  }

  tick(): void {
    for (const [peer, orders] of this.waiting) {
      if (this.options.members.present.includes(peer)) continue
      this.waiting.delete(peer)
      for (const clientId of orders.keys()) this.options.keeps(clientId)
    }
  }
}
