// Holds back the steps of a move that would destroy a session if the database had gone back in time unnoticed. Each
// waits for a renewal of the lease, which fails in a database that lacks a commit of this node (store/postgres/Progress.ts).
// Plain code in the cluster's turns. Owned by DatabaseOwnership.
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import type { Order } from "../Ownership.ts"

export interface CheckedMovesOptions {
  readonly lease: Pick<HeldLease, "contact" | "hasRenewed" | "renewSoon">
  /** True if a failover can lose commits. */
  readonly hasAsynchronousStandby: () => boolean
}

export class CheckedMoves {
  private readonly options: CheckedMovesOptions
  /** The contact with the database when the session began to leave. */
  private readonly contacts = new WeakMap<Order, string>()
  private readonly checked = new WeakSet<Order>()
  private readonly waiting = new Map<Order, { readonly renewal: number; readonly run: () => void }>()

  constructor(options: CheckedMovesOptions) {
    this.options = options
  }

  /**
   * The response "no session" ends the session that the row names. This node may have given that session away only in
   * commits that are lost. Returns false, and later calls `retry`, until a renewal has ruled that out.
   */
  mayDeny(order: Order, retry: () => void): boolean {
    if (this.checked.has(order)) return true
    this.afterRenewal(order, () => {
      this.checked.add(order)
      retry()
    })
    return false
  }

  begins(order: Order): void {
    this.contacts.set(order, this.options.lease.contact)
  }

  /**
   * This node cannot notice that a failover has lost only the receiver's last commits. But a later renewal on the same
   * server would be lost with them. So the move may go on after such a renewal, and breaks off if the server has changed.
   */
  confirmArrival(order: Order, done: (isSafe: boolean) => void): void {
    const { hasAsynchronousStandby, lease } = this.options
    if (hasAsynchronousStandby()) this.afterRenewal(order, () => done(lease.contact === this.contacts.get(order)))
    else done(true)
  }

  /** Call it after each renewal, and at each tick. */
  goOn(): void {
    for (const [order, { renewal, run }] of this.waiting) {
      if (order.phase !== "done" && !this.options.lease.hasRenewed(renewal)) continue
      this.waiting.delete(order)
      if (order.phase !== "done") run()
    }
  }

  get isWaiting(): boolean {
    return this.waiting.size > 0
  }

  private afterRenewal(order: Order, run: () => void): void {
    if (!this.waiting.has(order)) this.waiting.set(order, { renewal: this.options.lease.renewSoon(), run })
  }
}
