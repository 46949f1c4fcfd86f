// The absent members that keep messages of a shared group until another member connects. Plain state of one GroupQueue.
// One member may go and another may connect between two turns of the queue. So the sum of the connected members does
// not show a newcomer.
import type { Subscriber } from "../../router/Route.ts"

/** A session, or the parked messages of the queue. */
export interface Keeper {
  readonly connected: boolean
  readonly isFinished: boolean
  giveBack(): void
}

export interface Connected {
  readonly here: ReadonlySet<Subscriber>
  /** The number of connected members on nodes that this one can reach. */
  readonly elsewhere: number
}

export class Keepers {
  private readonly members = new Set<Keeper>()
  private readonly connected: () => Connected
  private before: Connected = { here: new Set(), elsewhere: 0 }
  private hasNewcomer = false

  constructor(connected: () => Connected) {
    this.connected = connected
  }

  get size(): number {
    return this.members.size
  }

  add(member: Keeper): void {
    if (this.members.size === 0) this.before = this.connected()
    this.members.add(member)
  }

  delete(member: Keeper): void {
    this.members.delete(member)
  }

  /** Notes whether a member has connected since the last look. */
  look(): void {
    if (this.members.size === 0) return
    const { before } = this
    const now = this.before = this.connected()
    this.hasNewcomer ||= now.elsewhere > before.elsewhere || [...now.here].some((member) => !before.here.has(member))
  }

  /** Asks for the messages if a member has connected. */
  recall(): void {
    this.look()
    if (!this.hasNewcomer) return
    this.hasNewcomer = false
    const members = [...this.members]
    this.members.clear()
    for (const member of members) if (!member.connected && !member.isFinished) member.giveBack()
  }
}
