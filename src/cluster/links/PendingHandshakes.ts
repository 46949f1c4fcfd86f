// The unauthenticated connections to this node's cluster port. Every program can open them, so their number is limited
// for each network and in total. Used by Links.ts, and for TLS handshakes by makeClusterTransport.ts. Pure. A new
// connection always gets a slot. If no slot is free, the oldest connection of the network with the most connections is
// closed. Within a network, connections that have long been silent are closed first.
import { getOrInsert } from "../../base/std/collections.ts"

/**
 * A node sends its Hello as soon as it is connected. When no slot is free, a connection may be closed if it has been
 * silent for longer than this, in ms. A real node connects again.
 */
const silenceMillis = 500

interface Slot<C> {
  readonly network: string
  readonly connection: C
  readonly since: number
  isSilent: boolean
}

export class PendingHandshakes<C> {
  private readonly slots = new Map<C, Slot<C>>()
  private readonly networks = new Map<string, Set<Slot<C>>>()
  private readonly perNetwork: number
  private readonly inAll: number

  constructor(perNetwork: number, inAll: number) {
    this.perNetwork = perNetwork
    this.inAll = inAll
  }

  /** Returns the connection that must be closed to make room. */
  add(connection: C, network: string, now: number): C | undefined {
    const toClose = this.toClose(network, now)
    if (toClose !== undefined) this.remove(toClose)
    const slot = { network, connection, since: now, isSilent: true }
    this.slots.set(connection, slot)
    getOrInsert(this.networks, network, () => new Set()).add(slot)
    return toClose
  }

  /** The connection has sent a valid Hello, which only nodes do. Its identity is not proved yet. */
  spoke(connection: C): void {
    const slot = this.slots.get(connection)
    if (slot !== undefined) slot.isSilent = false
  }

  /** The connection was authenticated or has ended. */
  remove(connection: C): void {
    const slot = this.slots.get(connection)
    if (slot === undefined) return
    this.slots.delete(connection)
    const slots = this.networks.get(slot.network)
    slots?.delete(slot)
    if (slots?.size === 0) this.networks.delete(slot.network)
  }

  private toClose(network: string, now: number): C | undefined {
    const own = this.networks.get(network)
    if (own !== undefined && own.size >= this.perNetwork) {
      const oldest = oldestOf(own)
      if (oldest !== undefined && now - oldest.since >= silenceMillis) return oldest.connection
    }
    return this.slots.size < this.inAll ? undefined : oldestOf(this.largest())?.connection
  }

  private largest(): Set<Slot<C>> {
    let found = new Set<Slot<C>>()
    for (const slots of this.networks.values()) if (slots.size > found.size) found = slots
    return found
  }
}

/** Prefers a silent connection. */
const oldestOf = <C>(slots: Set<Slot<C>>): Slot<C> | undefined => {
  for (const slot of slots) if (slot.isSilent) return slot
  return slots.values().next().value
}
