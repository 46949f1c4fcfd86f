// The unauthenticated connections to this node's cluster port. Every program can open them, so their number is limited
// for each network and in all. Used by Links.ts, and for TLS handshakes by makeClusterTransport.ts. Pure.
// Invariants: a new connection always gets a place. If there is none, the oldest connection of the network with the
// most connections is closed. Within a network, silent connections are closed before those that are new or have sent a
// Hello.

/**
 * A node sends its Hello as soon as it is connected. When no place is free, a connection may be closed if it has been
 * silent for longer than this, in ms. A real node connects again.
 */
const silenceMillis = 500

interface Place<C> {
  readonly network: string
  readonly connection: C
  readonly since: number
  isSilent: boolean
}

export class Newcomers<C> {
  private readonly places = new Map<C, Place<C>>()
  private readonly networks = new Map<string, Set<Place<C>>>()
  private readonly perNetwork: number
  private readonly inAll: number

  constructor(perNetwork: number, inAll: number) {
    this.perNetwork = perNetwork
    this.inAll = inAll
  }

  get size(): number {
    return this.places.size
  }

  /** Returns the connection that must be closed to make room. */
  add(connection: C, network: string, now: number): C | undefined {
    const toClose = this.toClose(network, now)
    if (toClose !== undefined) this.remove(toClose)
    const place = { network, connection, since: now, isSilent: true }
    this.places.set(connection, place)
    const places = this.networks.get(network) ?? new Set()
    this.networks.set(network, places.add(place))
    return toClose
  }

  /** The connection has sent a valid Hello, which only nodes do. Its identity is not proved yet. */
  spoke(connection: C): void {
    const place = this.places.get(connection)
    if (place !== undefined) place.isSilent = false
  }

  /** The connection was authenticated or has ended. */
  remove(connection: C): void {
    const place = this.places.get(connection)
    if (place === undefined) return
    this.places.delete(connection)
    const places = this.networks.get(place.network)
    places?.delete(place)
    if (places?.size === 0) this.networks.delete(place.network)
  }

  private toClose(network: string, now: number): C | undefined {
    const own = this.networks.get(network)
    if (own !== undefined && own.size >= this.perNetwork) {
      const oldest = oldestOf(own)
      if (oldest !== undefined && now - oldest.since >= silenceMillis) return oldest.connection
    }
    return this.places.size < this.inAll ? undefined : oldestOf(this.largest())?.connection
  }

  private largest(): Set<Place<C>> {
    let found = new Set<Place<C>>()
    for (const places of this.networks.values()) if (places.size > found.size) found = places
    return found
  }
}

/** Prefers a silent connection. */
const oldestOf = <C>(places: Set<Place<C>>): Place<C> | undefined => {
  let first: Place<C> | undefined
  for (const place of places) {
    if (place.isSilent) return place
    first ??= place
  }
  return first
}
