// Counts connections that have not got a successful CONNACK yet, in total and by network. Plain. The listeners update
// it, and Overload.ts reads it.
// Invariant: the counts include exactly the connections that `begin` added and `end` has not removed.

export class Handshakes {
  private readonly networks = new Map<object, string>()
  private readonly counts = new Map<string, number>()

  get size(): number {
    return this.networks.size
  }

  /** `network` comes from `networkKey`. "" is not counted by network. */
  begin(connection: object, network: string): void {
    this.networks.set(connection, network)
    if (network !== "") this.counts.set(network, this.from(network) + 1)
  }

  /** Call this when the connection was accepted or closed. A second call does nothing. */
  end(connection: object): void {
    const network = this.networks.get(connection)
    if (network === undefined) return
    this.networks.delete(connection)
    if (network === "") return
    const left = this.from(network) - 1
    if (left > 0) this.counts.set(network, left)
    else this.counts.delete(network)
  }

  from(network: string): number {
    return this.counts.get(network) ?? 0
  }
}
