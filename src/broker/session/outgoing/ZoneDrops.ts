// Counts the messages that the sessions of each bridge drop, by reason, for the status of the bridge. Restored sessions
// exist before their bridge does. So the sessions and the bridge look the counts up by the bridge's zone. Clients have
// no such counts.
import { getOrInsert } from "../../../base/std/collections.ts"

export type SessionDrop =
  | "queue_full"
  | "mailbox_full"
  | "expired"
  | "too_large"
  | "damaged"
  | "denied"
  | "refused"
  | "offline_qos0"
  | "slow_qos0"

export type DropCounts = { [Reason in SessionDrop]?: number }

export class ZoneDrops {
  private readonly byZone = new Map<string, DropCounts>()

  /** Returns undefined for a zone of clients. */
  of(zone: string): DropCounts | undefined {
    return zone.includes(":") ? getOrInsert(this.byZone, zone, () => ({})) : undefined
  }
}

export const countDrop = (counts: DropCounts | undefined, reason: SessionDrop): void => {
  if (counts !== undefined) counts[reason] = (counts[reason] ?? 0) + 1
}
