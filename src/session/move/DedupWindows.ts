// The sessions of this node that record which messages they have received (DedupWindow.ts). It limits the memory of the
// windows and ends them when the cluster has settled. Invariant: a window is kept for `keptMillis` after its last move.

const keptMillis = 30_000
const endedAtOnce = 1_000
/** With this number of blocks, the record of one session still fits into a frame. */
const mostBlocksOfOne = 2_048

export interface WindowOwner {
  endDedup(): void
}

export class DedupWindows {
  /** The number of blocks in all records. */
  blocks = 0
  /** The time of each session's last move, the oldest first. */
  private readonly owners = new Map<WindowOwner, number>()
  private readonly now: () => number
  private readonly mostBlocks: number
  private readonly counts: { cluster_receipts_dropped_total: number }

  constructor(now: () => number, mostBlocks: number, counts: { cluster_receipts_dropped_total: number }) {
    this.now = now
    this.mostBlocks = mostBlocks
    this.counts = counts
  }

  add(owner: WindowOwner): void {
    this.owners.delete(owner)
    this.owners.set(owner, this.now())
  }

  remove(owner: WindowOwner): void {
    this.owners.delete(owner)
  }

  /** Returns true if a window of this size has to drop a block before it gets another one. The drop is counted. */
  demandsDrop(blocks: number): boolean {
    if (blocks === 0 || (blocks < mostBlocksOfOne && this.blocks < this.mostBlocks)) return false
    this.counts.cluster_receipts_dropped_total++
    return true
  }

  endOld(): void {
    let left = endedAtOnce
    for (const [owner, at] of this.owners) {
      if (left-- === 0 || this.now() - at < keptMillis) return
      owner.endDedup()
    }
  }
}
