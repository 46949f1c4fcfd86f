// Lets one node at a time use a refresh token. A provider that rotates them ends the login if one comes twice.
// All nodes ask the same node for a lease (features/sso/recheckLogins.ts). After a failed recheck, the rest of the
// lease is the back-off.
import { BoundedMap } from "../../base/std/BoundedMap.ts"

export interface LeaseRequest {
  /** The version of the login, which stands for its refresh token. */
  readonly version: string
  /** The holder says that its recheck is over. */
  readonly isOver?: true
}

export type LeaseState = "granted" | "running" | "over"

/** Longer than a recheck can take. */
export const leaseMillis = 30_000

export class RecheckLeases {
  private readonly leases: BoundedMap<string, { readonly until: number; isOver: boolean }>
  private readonly now: () => number

  constructor(now: () => number, capacity: number) {
    this.now = now
    this.leases = new BoundedMap(capacity, { unshared: "the slots of the logins have shares" })
  }

  respond({ isOver, version }: LeaseRequest): LeaseState {
    const lease = this.leases.get(version)
    if (lease !== undefined && this.now() < lease.until) {
      lease.isOver ||= isOver === true
      return lease.isOver ? "over" : "running"
    }
    if (isOver) return "over"
    this.leases.set(version, { until: this.now() + leaseMillis, isOver: false })
    return "granted"
  }
}
