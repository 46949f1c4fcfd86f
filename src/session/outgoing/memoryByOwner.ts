// Lists how many bytes of memory the messages of each owner take, for the management API. It visits each message.
import type { Owner } from "../../ledger/Owner.ts"
import { Tally } from "../../ledger/Tally.ts"
import type { SessionServices } from "../SessionServices.ts"

export const memoryByOwner = (
  { memory, streams }: Pick<SessionServices, "memory" | "streams">
): ReadonlyMap<Owner, number> => {
  const tally = new Tally()
  for (const holder of memory.holders) {
    const usage = holder.measure()
    if (usage !== null) tally.add(holder.owner, Math.round(usage.spillable + usage.droppable + usage.pinned))
  }
  for (const { owner, unreadBytes } of memory.senders()) tally.add(owner, unreadBytes)
  for (const { bytes, owner } of memory.unfinished.claims()) tally.add(owner, bytes)
  for (const [owner, bytes] of streams.sources.heldBytes.byOwner) tally.add(owner, bytes)
  return tally.byOwner
}
