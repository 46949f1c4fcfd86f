// A failure detector: checks the heartbeats in the leases of the members from one roster after the other. Pure. It
// compares no clocks of different machines. Silence counts only while this node itself has an unbroken contact with the
// database. So after a restart or a failover of the database, every holder gets time to connect again.
import type { MemberRow, Roster } from "./SharedDatabase.ts"

/** The pause between two renewals of a lease. */
export const renewMillis = 500
/** A lease is lost after this time without a renewal. */
export const leaseMillis = 10_000
/** If the connection of a holder has closed, its process has probably ended. It gets a moment to connect again. */
export const allowedSilence: { readonly [Holder in MemberRow["holder"]]: number } = {
  connected: leaseMillis,
  unknown: leaseMillis,
  disconnected: 1_500,
  released: 0
}
/** After a break of the contact, a holder that was at work before has this time to connect again. */
const reconnectMillis = 3_000
/** A longer pause between two rosters breaks the contact. A member that has not called for so long has given up. */
const longestPauseMillis = 3_000

interface Watched {
  readonly row: MemberRow
  readonly silentSince: number
  readonly calledAt: number
  /** True if the watch has seen the holder at work. */
  readonly wasHeld: boolean
  /** The same for the time before the last break of the contact. */
  readonly wasHeldEarlier: boolean
}

export class LeaseWatch {
  private watched = new Map<string, Watched>()
  private contact = ""
  private seenAt = -Infinity

  /** `now` is a monotonic time in ms. */
  see({ contact, members }: Roster, now: number): void {
    const isUnbroken = contact === this.contact && now - this.seenAt <= longestPauseMillis
    const next = (row: MemberRow) => (isUnbroken ? follow : begin)(this.watched.get(row.name), row, now)
    this.watched = new Map(members.map((row) => [row.name, next(row)]))
    this.contact = contact
    this.seenAt = now
  }

  get members(): ReadonlyArray<MemberRow> {
    return Array.from(this.watched.values(), ({ row }) => row)
  }

  row(name: string): MemberRow | undefined {
    return this.watched.get(name)?.row
  }

  /** True if the member itself may take its lease at its start. */
  isVacant(name: string): boolean {
    const watched = this.watched.get(name)
    return watched !== undefined && this.seenAt - watched.silentSince >= allowedSilence[watched.row.holder]
  }

  /**
   * True if another member may take the lease. A holder that was gone before the watch began gets the whole time, because
   * all nodes may be starting.
   */
  isLost(name: string): boolean {
    const watched = this.watched.get(name)
    if (watched === undefined) return false
    if (watched.wasHeld) return this.isVacant(name)
    return this.seenAt - watched.silentSince >= (watched.wasHeldEarlier ? reconnectMillis : leaseMillis)
  }

  /** True if the member is starting and waits for its store. */
  isCalledFor(name: string): boolean {
    return this.seenAt - (this.watched.get(name)?.calledAt ?? -Infinity) <= longestPauseMillis
  }
}

const isHeld = ({ holder }: MemberRow): boolean => holder === "connected" || holder === "unknown"

const begin = (before: Watched | undefined, row: MemberRow, now: number): Watched => ({
  row,
  silentSince: now,
  calledAt: -Infinity,
  wasHeld: isHeld(row),
  wasHeldEarlier: before !== undefined && (before.wasHeld || before.wasHeldEarlier)
})

const follow = (before: Watched | undefined, row: MemberRow, now: number): Watched => {
  if (before === undefined) return begin(before, row, now)
  const isRenewed = row.token !== before.row.token || row.beats !== before.row.beats
  return {
    row,
    silentSince: isRenewed ? now : before.silentSince,
    calledAt: row.calls === before.row.calls ? before.calledAt : now,
    wasHeld: before.wasHeld || isHeld(row) || isRenewed,
    wasHeldEarlier: before.wasHeldEarlier
  }
}
