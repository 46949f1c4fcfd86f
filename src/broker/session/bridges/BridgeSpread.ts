// Spreads the messages for one bridge over its sessions. Each connection of the bridge has a session, and all of them
// subscribe to the same topics. The publisher's client id selects the session for a message. Bridges.ts changes the
// number of sessions.
// One session takes a message, and all messages of a publisher go to the same one while the number of
// sessions stays.
import { fnv1a, mixed } from "../../../base/std/hash.ts"

/**
 * Jump consistent hashing: returns a number below `count`. If `count` grows, keys move only to the new numbers. If it
 * shrinks, only the keys of the removed numbers move.
 */
export const jumpHash = (key: string, count: number): number => {
  let seed = mixed(fnv1a(key))
  let chosen = 0
  for (let next = 0; next < count;) {
    chosen = next
    seed = mixed(seed + 0x9e3779b9)
    next = Math.floor((chosen + 1) * (0x1_0000_0000 / (seed + 1)))
  }
  return chosen
}

export class BridgeSpread {
  /** The number of sessions that take new messages. */
  connections: number
  /** Called at the end of a turn of a session. Null: the number of sessions does not change. */
  onTurn: (() => void) | null = null
  /** The client id of the first session. Those of the others begin with it. */
  private readonly own: string
  private lastPublisher = ""
  private lastCount = -1
  private lastIndex = 0

  constructor(own: string, connections: number) {
    this.own = own
    this.connections = connections
  }

  /** True if this session has to take the message. Messages of the remote broker do not go back to it. */
  isFor(index: number, publisher: string): boolean {
    // All sessions are asked about a message, one after the other.
    if (publisher !== this.lastPublisher || this.connections !== this.lastCount) {
      this.lastPublisher = publisher
      this.lastCount = this.connections
      this.lastIndex = this.indexOf(publisher)
    }
    return index === this.lastIndex
  }

  private indexOf(publisher: string): number {
    const isRemote = publisher.startsWith(this.own) && (publisher === this.own || publisher[this.own.length] === ":")
    if (isRemote) return -1
    return this.connections === 1 ? 0 : jumpHash(publisher, this.connections)
  }
}
