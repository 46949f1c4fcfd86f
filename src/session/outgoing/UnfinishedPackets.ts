// Counts the packets that clients have begun to send, and those that wait in the sockets of ended connections. Only the
// end of a socket frees them. Plain state of the QueuedMemory.
// Invariant: at the limit the largest owners lose connections, whoever has sent the last bytes.
import type { Owner } from "../../ledger/Owner.ts"
import { FairShares, sumOf } from "./FairShares.ts"
import { keptShare } from "./planReclaim.ts"

export interface PacketHolder {
  readonly owner: Owner
  /** Closes the connection. */
  evict(): void
}

/** Less than this belongs to the cost of a connection. So ordinary traffic needs no entry. */
const countedFrom = 16 * 1024

export class UnfinishedPackets {
  private readonly memory: { readonly limit: number; readonly collector: { check(): void } | undefined }
  /** The holder that has made no progress for the longest time comes first. */
  private readonly held = new Map<PacketHolder, number>()
  total = 0

  constructor(memory: UnfinishedPackets["memory"]) {
    this.memory = memory
  }

  change(holder: PacketHolder, before: number, bytes: number): void {
    if (before >= countedFrom) this.remove(holder)
    if (bytes < countedFrom) return
    this.memory.collector?.check()
    this.held.set(holder, bytes)
    this.total += bytes
    const limit = Math.max(this.memory.limit / 2, 4 * countedFrom)
    if (this.total > limit) this.reclaim(limit * keptShare)
  }

  claims() {
    return Array.from(this.held, ([holder, bytes]) => ({ holder, owner: holder.owner, bytes }))
  }

  private remove(holder: PacketHolder): void {
    this.total -= this.held.get(holder) ?? 0
    this.held.delete(holder)
  }

  /** An owner loses its silent connections first, so that many small packets do not displace one that is arriving. */
  private reclaim(budget: number): void {
    const claims = this.claims()
    const shares = new FairShares(claims, budget)
    for (const own of Map.groupBy(claims, ({ owner }) => owner).values()) {
      let excess = sumOf(own, (claim) => shares.isExceededBy(claim) ? claim.bytes - shares.of(claim.owner) : 0)
      const average = sumOf(own, ({ bytes }) => bytes) / own.length
      for (const { bytes, holder } of own) {
        if (excess <= 0) break
        if (bytes < average / 2) continue
        excess -= bytes
        this.remove(holder)
        holder.evict()
      }
    }
  }
}
