// Compares the sessions of this node with their rows in the table of owners. A session is checked if a move has left it
// here, and when it ends. All sessions are checked after the start and with each new link. Plain code in the cluster's
// turns. Owned by DatabaseOwnership.
// Invariant: a client id is not checked while this node claims it or its session moves.
import { forNext } from "../../../base/std/collections.ts"
import { kindOf } from "../../../config/sessionIds.ts"
import type { OwnerChange, OwnerRow } from "../../../store/shared/OwnerTable.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import { Wanted } from "../orderFrames.ts"
import type { Takeover } from "../Takeover.ts"
import { maxChanges, type OwnerBatches } from "./OwnerBatches.ts"

export interface OwnerChecksOptions extends ClusterContext {
  readonly takeover: Pick<Takeover, "departures" | "isMoving">
  readonly batches: OwnerBatches
  readonly isClaiming: (clientId: string) => boolean
}

export class OwnerChecks {
  /** The client ids whose rows name this node, with the tokens that it has seen last. */
  readonly held = new Map<string, number>()
  /** Sessions that need a row: clean ones that have begun without the database, and those of bridges. */
  readonly unentered = new Set<string>()

  private readonly options: OwnerChecksOptions
  private readonly due = new Set<string>()
  /** The checks that wait for the database. A claim cancels the check of its client id. */
  private readonly open = new Map<string, OwnerChange>()
  private sweep: Iterator<string> | null = null

  constructor(options: OwnerChecksOptions) {
    this.options = options
  }

  get isIdle(): boolean {
    return this.due.size === 0 && this.open.size === 0 && this.sweep === null
  }

  /** The sessions of message rules have no rows, because each node has its own. */
  add(clientId: string): void {
    if (kindOf(clientId) === "rule" || this.start(clientId)) return
    this.due.add(clientId)
  }

  /** Checks each session once. Those that have moved lately come first, as they may have messages for a newer one. */
  addAll(): void {
    const { sessions } = this.options
    this.sweep = (function* () {
      const early = new Set<string>()
      for (const { clientId, move } of sessions.all()) {
        if (!move.isOutdated && !move.mayHaveCopies) continue
        early.add(clientId)
        yield clientId
      }
      for (const clientId of sessions.clientIds()) if (!early.has(clientId)) yield clientId
    })()
  }

  cancel(clientId: string): void {
    this.open.delete(clientId)
    this.due.delete(clientId)
  }

  /**
   * The claim of a clean session that has begun without the database can still reach it. The row then has a later token
   * than the session, and would refuse to enter it. So the node takes the row with that token, unless a later session has it.
   */
  takeAfterLateClaim(clientId: string, { began, node, token }: OwnerRow): void {
    const session = this.options.sessions.get(clientId)
    if (!this.unentered.has(clientId) || session?.expiryMillis !== 0 || began > session.move.token) return
    this.cancel(clientId)
    this.options.batches.add({ _tag: "Take", clientId, token, from: node, begins: true }, () => {})
    this.add(clientId)
  }

  tick(): void {
    this.startDue()
    this.sweep = forNext(this.sweep, maxChanges - this.open.size, (clientId) => this.add(clientId))
  }

  /** Tells the registry if the row shows that the session here is outdated or has ended. */
  validate(clientId: string, row: OwnerRow | undefined): "current" | "outdated" | "ended" {
    const { bus, sessions } = this.options
    const isOwned = row?.node === bus.self.name
    if (isOwned) this.held.set(clientId, row.token)
    else this.held.delete(clientId)
    const session = sessions.get(clientId)
    if (session === undefined) return "ended"
    // The messages of a bridge are never dropped, and no CONNECT resumes a session without an expiry.
    const mayEnd = session.isOfClient && !(isOwned && session.expiryMillis === 0)
    if (mayEnd && session.move.token < (row?.began ?? Infinity)) {
      const endedBefore = row?.began ?? session.move.token + 1
      sessions.transfers.reconcile(clientId, { node: "", token: row?.began ?? 0, endedBefore, willsBefore: 0 })
      return "ended"
    }
    if (isOwned && !session.move.isConfirmed) {
      session.move.isConfirmed = true
      if (session.movedMessages?.isHolding === false) sessions.transfers.with(clientId, (moved) => moved?.giveBack())
    }
    if (row === undefined || isOwned) return "current"
    sessions.transfers.reconcile(clientId, { node: row.node, token: row.token + 1, endedBefore: 0, willsBefore: 0 })
    return "outdated"
  }

  private startDue(): void {
    for (const clientId of this.due) {
      if (this.open.size >= maxChanges) return
      if (this.start(clientId)) this.due.delete(clientId)
    }
  }

  private isBusy(clientId: string): boolean {
    const { isClaiming, sessions, takeover } = this.options
    return isClaiming(clientId) || sessions.claiming.has(clientId) || takeover.isMoving(clientId)
  }

  /** Returns false if the check has to wait. Only one batch of checks is open, so claims do not queue behind them. */
  private start(clientId: string): boolean {
    const { open, options: { batches } } = this
    if (open.size >= maxChanges || open.has(clientId) || this.isBusy(clientId)) return false
    const change = this.changeFor(clientId)
    open.set(clientId, change)
    const done = (row: OwnerRow | undefined) => {
      this.onResponse(change, row)
      if (open.size === 0 && this.due.size >= maxChanges) this.startDue()
    }
    batches.add(change, done, () => open.get(clientId) !== change)
    return true
  }

  private changeFor(clientId: string): OwnerChange {
    const session = this.options.sessions.get(clientId)
    if (session === undefined) {
      const token = this.held.get(clientId)
      return token === undefined ? { _tag: "Read", clientId } : { _tag: "Release", clientId, token }
    }
    if (!this.unentered.has(clientId)) return { _tag: "Read", clientId }
    return { _tag: "Enter", clientId, token: session.move.token, begins: true }
  }

  private onResponse({ _tag, clientId }: OwnerChange, row: OwnerRow | undefined): void {
    const { bus, sessions, takeover } = this.options
    this.open.delete(clientId)
    if (_tag === "Enter") this.unentered.delete(clientId)
    if (this.isBusy(clientId)) return this.add(clientId)
    const verdict = this.validate(clientId, row)
    const needsRow = verdict === "current" && row === undefined
    if (needsRow) this.unentered.add(clientId)
    if (needsRow || (sessions.get(clientId) === undefined && this.held.has(clientId))) return this.add(clientId)
    // Without a link the messages stay here. The next link brings another check.
    if (verdict !== "outdated" || row === undefined || !bus.peers.has(row.node)) return
    takeover.departures.order({ clientId, token: row.token, to: row.node, wanted: Wanted.Merge })
  }
}
