// Delays claims and questions if this member knows no holder of their client id. They wait because some node may not
// have announced its sessions yet. Plain state in the cluster's turns.
// Invariant: each of them runs once, after a limited time at the latest.
import type { ClusterContext } from "../ClusterContext.ts"
import type { Announcing } from "./Announcing.ts"
import type { DirectoryTable } from "./DirectoryTable.ts"
import type { DirectoryView } from "./DirectoryView.ts"

/** How long a claim waits until all peers have announced their sessions, in ms. */
const waitMillis = 2_000
/** A node that has announced sessions within this time is still announcing, in ms. */
const progressMillis = 1_000

export interface WaitingClaimsOptions extends ClusterContext {
  readonly table: Pick<DirectoryTable, "holder" | "isMoving">
  readonly view: Pick<DirectoryView, "haveAllAnnounced">
  readonly announcing: Pick<Announcing, "done">
}

interface Waiting {
  readonly clientId: string
  readonly claimant: string
  readonly run: () => void
  readonly since: number
}

export class WaitingClaims {
  private readonly options: WaitingClaimsOptions
  private waiting: Array<Waiting> = []
  private heardAt = -Infinity

  constructor(options: WaitingClaimsOptions) {
    this.options = options
  }

  /** A node is still announcing its sessions. */
  heard(): void {
    this.heardAt = this.options.now()
  }

  /**
   * Runs `run` when a node has the session or all nodes have announced theirs, but at the latest after the waiting
   * time.
   */
  whenKnown(clientId: string, claimant: string, run: () => void): void {
    if (this.isKnown(clientId, claimant) || this.haveAllAnnounced) return run()
    this.waiting.push({ clientId, claimant, since: this.options.now(), run })
  }

  look(): void {
    if (this.waiting.length === 0) return
    const { claimMillis, now } = this.options
    const at = now()
    // The response has to arrive before the claimant stops waiting.
    const most = at - this.heardAt < progressMillis ? Math.max(waitMillis, claimMillis * 0.9) : waitMillis
    const isComplete = this.haveAllAnnounced
    const { waiting } = this
    this.waiting = []
    for (const one of waiting) {
      if (isComplete || at - one.since >= most || this.isKnown(one.clientId, one.claimant)) one.run()
      else this.waiting.push(one)
    }
  }

  /** A node claims a client id that it holds only if its session may be outdated. So its own entry does not count. */
  private isKnown(clientId: string, claimant: string): boolean {
    const { table } = this.options
    const holder = table.holder(clientId)
    return (holder !== undefined && holder !== claimant) || table.isMoving(clientId)
  }

  private get haveAllAnnounced(): boolean {
    return this.options.announcing.done && this.options.view.haveAllAnnounced
  }
}
