// Client ids in this member's table for which another member is responsible now, because the members have changed. They
// stay for a while, for claims of nodes that do not know the change yet. Then they are dropped. Plain state that is
// handled in slices, in the cluster's turns. Invariant: a client id is not dropped during a move, or while a peer sees
// other members. That peer may be right, and it would not announce the client id again.
import { forNext } from "../../../std/collections.ts"
import type { AnnouncingOptions } from "./Announcing.ts"

/** How long reassigned client ids stay for claims of nodes that do not know the change yet, in ms. */
const keptMillis = 2_000
/** Like `hashedPerSlice`. */
const reassignedPerSlice = 20_000

export class ReassignedIds {
  private readonly options: AnnouncingOptions
  /** Client ids that may be dropped from `until` on. */
  private marked = new Set<string>()
  private until = 0
  private going: Iterator<string> | null = null
  /** Client ids of the table that still have to be checked after a change of members. */
  private toLook: Iterator<string> | null = null

  constructor(options: AnnouncingOptions) {
    this.options = options
  }

  /** The members have changed, so the whole table has to be checked. */
  lookAtAll(): void {
    this.toLook = this.options.table.clientIds()
  }

  /** Checks a client id that another node has added to the table. That node may see other members than this one. */
  look(clientId: string): void {
    if (this.isOurs(clientId)) return
    this.until = this.options.now() + keptMillis
    this.marked.add(clientId)
  }

  /** Does one slice of the work. Returns true if there is more that can be done at once. */
  some(): boolean {
    const { now, table, view } = this.options
    const count = Math.ceil(reassignedPerSlice / view.names.length)
    this.toLook = forNext(this.toLook, count, (clientId) => this.look(clientId))
    if (this.toLook !== null) return true
    if (this.going === null && this.marked.size > 0 && now() >= this.until && view.isShared) {
      this.going = this.marked.values()
      this.marked = new Set()
    }
    this.going = forNext(this.going, count, (clientId) => {
      if (this.isOurs(clientId)) return
      table.drop(clientId)
      if (table.holder(clientId) !== undefined) this.look(clientId)
    })
    return this.going !== null
  }

  private isOurs(clientId: string): boolean {
    return this.options.view.memberFor(clientId) === this.options.members.self
  }
}
