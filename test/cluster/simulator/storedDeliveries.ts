// Reads deliveries from the rows of a simulated store: those that wait in a queue, and the dead letters.
import { groupOfRow } from "../../../src/broker/session/groups/SubQueue.ts"
import type { Changes, DeliveryRow, MessageRow, SessionRow } from "../../../src/store/Engine.ts"
import type { StoreContent } from "./Disk.ts"

export interface Stored {
  /** A client id, or the key of a shared group. */
  readonly receiver: string
  /** The end of the packet, which has the name of a simulated message. */
  readonly tail: string
  readonly row: SessionRow
}

const storedOf = (row: SessionRow, { topicFilter }: DeliveryRow, { packet }: MessageRow): Stored => ({
  receiver: topicFilter.startsWith("$share/")
    ? topicFilter
    : row.deadLetters?.receiver ?? groupOfRow(row) ?? row.clientId,
  tail: String.fromCharCode(...packet.subarray(-24)),
  row
})

export const storedIn = ({ engine: { messages, sessions } }: StoreContent): ReadonlyArray<Stored> =>
  [...sessions.values()].flatMap(({ deliveries, row }) =>
    Array.from(deliveries.values(), (one) => storedOf(row, one, messages.get(one.message).row))
  )

/** The deliveries that a commit adds, without those of streams, which keep their messages themselves. */
export const addedBy = ({ engine }: StoreContent, changes: Changes): ReadonlyArray<Stored> => {
  if (changes.deliveries.length === 0) return []
  const messages = new Map(changes.messages.map((one) => [one.message, one]))
  return changes.deliveries.flatMap((one) => {
    const row = changes.sessions.find(({ session }) => session === one.session) ?? engine.sessions.get(one.session)?.row
    const message = messages.get(one.message) ?? engine.messages.get(one.message)?.row
    return row && message && !one.topicFilter.startsWith("$stream/") ? storedOf(row, one, message) : []
  })
}
