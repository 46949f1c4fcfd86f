// Divides the connections, the requests and the memory for bodies of one HTTP server among its callers. The head of a
// request shows who its caller is. A known caller has a share of each limit (callerLimits.ts). All strangers have one share
// together, and the oldest of them makes room when it is needed.
// Invariant: a stranger never ends a request of a known caller.
import { Tally } from "../ledger/Tally.ts"
import { networkKey } from "../platform/addresses.ts"
import { admitsStrangers, admitsWithin, type Holder, type Wanted } from "./callerLimits.ts"
import type { HttpLimits } from "./HttpLimits.ts"
import type { RequestFault } from "./RequestFault.ts"
import { Strangers } from "./Strangers.ts"

/** A connection, as far as it matters here. */
export interface Occupant {
  /** False while the broker works for it. */
  readonly waitsForClient: boolean
  /** Closes the connection, and calls `end`. */
  evict(fault: RequestFault): void
}

/** A request, from its head to the end of its answer. */
interface Visit {
  /** Undefined for a stranger. */
  readonly caller: Holder | undefined
  readonly network: string
  bodyBytes: number
}

const strangers = "strangers"
/** Their passwords take time to check. They have a share of their own, so they do not block health checks. */
const unchecked = "strangers with a password"

/** A text is a group of strangers. Returns false, and takes nothing, if there is no room. */
const take = (tally: Tally<string>, holder: Holder | string, wanted: Wanted): boolean => {
  const fits = typeof holder === "string" ? admitsStrangers(tally, holder, wanted) : admitsWithin(tally, holder, wanted)
  if (fits) tally.add(typeof holder === "string" ? holder : holder.name, wanted.amount ?? 1)
  return fits
}

const tooMuch = (what: string, limit: string, caller?: Holder): RequestFault => ({
  status: 503,
  reason: caller === undefined ? `too many ${what} at the same time` : `this caller has used its share of the ${what}`,
  limit,
  caller: caller?.name
})

export const tooManyConnections = tooMuch("connections", "http.max_connections")
const tooManyBodyBytes = (caller?: Holder) => tooMuch("bytes of bodies", "http.max_body_memory", caller)

export class Slots<A extends Occupant> {
  private readonly limits: () => HttpLimits
  private readonly visits = new Map<A, Visit>()
  /** Connections of known callers between two requests. The one that has waited longest comes first. */
  private readonly idle = new Set<A>()
  private readonly unknown = new Strangers<A>()
  private readonly unknownWithBody = new Strangers<A>()
  /** Connections of known callers during a request or a stream. */
  private readonly connections = new Tally<string>()
  private readonly requests = new Tally<string>()
  private readonly uncheckedByNetwork = new Tally<string>()
  private readonly bodies = new Tally<string>()

  constructor(limits: () => HttpLimits) {
    this.limits = limits
  }

  get bodyBytes(): number {
    return this.bodies.total
  }

  get isBusy(): boolean {
    return this.requests.total > 0
  }

  open(connection: A, address: string): void {
    this.unknown.add(connection, networkKey(address))
  }

  close(connection: A): void {
    this.end(connection)
    this.idle.delete(connection)
    this.unknown.delete(connection)
  }

  /**
   * Returns the connection that has to make room for a new one from `address`. Every caller is a stranger until the head
   * of its request is there, so strangers keep a quarter of the connections.
   */
  firstToGo(address: string): A | undefined {
    const stranger = () => this.unknown.firstToGo(networkKey(address), (one) => one.waitsForClient)
    const [idle] = this.idle
    return this.unknown.size * 4 >= this.limits().maxConnections ? stranger() ?? idle : idle ?? stranger()
  }

  /** Called when the head of a request is there. Returns a fault if its caller has too many connections. */
  begin(connection: A, caller: Holder | undefined, address: string): RequestFault | undefined {
    if (caller !== undefined && !take(this.connections, caller, { limit: this.limits().maxConnections })) {
      return tooMuch("connections", "http.max_connections", caller)
    }
    this.close(connection)
    const network = networkKey(address)
    this.visits.set(connection, { caller, network, bodyBytes: 0 })
    if (caller === undefined) this.unknown.add(connection, network)
    return undefined
  }

  /** True during a request of a known caller. */
  isKnown(connection: A): boolean {
    return this.visits.get(connection)?.caller !== undefined
  }

  /** Counts further bytes of a body. Returns a fault if there is no room for them. */
  hold(connection: A, bytes: number): RequestFault | undefined {
    const visit = this.visits.get(connection)
    if (visit === undefined || bytes === 0) return undefined
    const { caller, network } = visit
    const { maxBodyBytes, maxBodyMemoryBytes } = this.limits()
    while (!take(this.bodies, caller ?? strangers, { limit: maxBodyMemoryBytes, amount: bytes, unit: maxBodyBytes })) {
      const other = this.unknownWithBody.firstToGo(network, (one) => one !== connection && one.waitsForClient)
      if (other === undefined) return tooManyBodyBytes(caller)
      other.evict(tooManyBodyBytes())
    }
    visit.bodyBytes += bytes
    if (caller === undefined) this.unknownWithBody.add(connection, network)
    return undefined
  }

  /**
   * Counts a request while its handler works. Returns the function that ends this, or a fault. `mayHavePassword` is true
   * if the request has credentials or a body.
   */
  work(connection: A, mayHavePassword: boolean): (() => void) | RequestFault {
    const { caller, network = "" } = this.visits.get(connection) ?? {}
    const { maxRequests } = this.limits()
    const name = caller?.name ?? (mayHavePassword ? unchecked : strangers)
    const refusal = () => tooMuch("requests", "http.max_requests", caller)
    if (!take(this.requests, caller ?? name, { limit: maxRequests })) return refusal()
    if (name !== unchecked) return () => this.requests.add(name, -1)
    if (!take(this.uncheckedByNetwork, network, { limit: Math.ceil(maxRequests / 2) })) {
      this.requests.add(name, -1)
      return refusal()
    }
    return () => {
      this.requests.add(name, -1)
      this.uncheckedByNetwork.add(network, -1)
    }
  }

  /** Called when the answer is written, or the request is given up. A second call does nothing. */
  end(connection: A): void {
    const visit = this.visits.get(connection)
    if (visit === undefined) return
    const { bodyBytes, caller } = visit
    this.visits.delete(connection)
    this.bodies.add(caller?.name ?? strangers, -bodyBytes)
    this.unknownWithBody.delete(connection)
    if (caller === undefined) return
    this.connections.add(caller.name, -1)
    this.idle.add(connection)
  }
}
