// Connections whose principal is not known, in the order in which they have to make room. Plain state of Slots.ts.
// Invariant: a network with many connections displaces its own, and not those of other networks.

export class Strangers<A> {
  /** The oldest comes first. The values are the networks. */
  private readonly all = new Map<A, string>()
  private readonly byNetwork = new Map<string, Set<A>>()

  get size(): number {
    return this.all.size
  }

  /** One that is there already keeps its position. */
  add(one: A, network: string): void {
    if (this.all.has(one)) return
    this.all.set(one, network)
    this.byNetwork.set(network, (this.byNetwork.get(network) ?? new Set<A>()).add(one))
  }

  delete(one: A): void {
    const network = this.all.get(one)
    if (network === undefined) return
    this.all.delete(one)
    const others = this.byNetwork.get(network)
    others?.delete(one)
    if (others?.size === 0) this.byNetwork.delete(network)
  }

  /** Returns the one that makes room for a client from `network`. */
  firstToGo(network: string, canGo: (one: A) => boolean): A | undefined {
    const own = this.byNetwork.get(network)
    const hasMany = own !== undefined && own.size * this.byNetwork.size >= this.all.size
    for (const one of hasMany ? own : []) if (canGo(one)) return one
    for (const one of this.all.keys()) if (canGo(one)) return one
    return undefined
  }
}
