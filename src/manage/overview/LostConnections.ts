// The last connections that were refused or have ended without DISCONNECT. They show who keeps reconnecting, and which
// addresses are not let in.
// Invariant: the ring has a fixed size and stores no long client id.
import type { EventInfo } from "../../metrics/ClientEvents.ts"

export interface LostConnection {
  readonly at: number
  /** "" if the client has sent none, or a very long one. */
  readonly clientId: string
  /** This is "" if the address is only in `info.peer`. */
  readonly address: string
  readonly info: EventInfo
}

const capacity = 1_000
const longestClientId = 256

export class LostConnections {
  private readonly ring: Array<LostConnection> = []
  private next = 0

  add(clientId: string, address: string, info: EventInfo, at: number): void {
    const isLost = info.event === "disconnected" && info.reason !== undefined && clientId !== ""
    if (!isLost && info.event !== "refused") return
    this.ring[this.next] = { at, clientId: clientId.length > longestClientId ? "" : clientId, address, info }
    this.next = (this.next + 1) % capacity
  }

  /** The oldest comes first. */
  since(time: number): ReadonlyArray<LostConnection> {
    return [...this.ring.slice(this.next), ...this.ring.slice(0, this.next)].filter(({ at }) => at >= time)
  }
}
