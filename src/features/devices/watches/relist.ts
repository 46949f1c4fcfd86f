// Puts a device of the roster back into the list of this node, after its own entry was lost with a node or in a crash.
// It can then be shown and removed like any other. If the lost entry returns, that one wins (DeviceSync.ts).
import { neverSeen } from "../DeviceRecord.ts"
import type { Devices } from "../Devices.ts"
import { type Cause, causes, knownCause } from "../state/causes.ts"
import type { Enrolled } from "./Roster.ts"

/** A time from another node is late by its way here. */
const transitMillis = 10_000

/** A device that had failed before the loss keeps its own cause. */
export const relist = (list: Devices, clientId: string, entry: Enrolled, loss: { cause: Cause; since: number }) => {
  const { failure, firstSeenAt, protocol } = entry
  const cause = failure === undefined || failure.cause === "no_message" ? loss.cause : knownCause(failure.cause)
  const known = list.find(clientId)?.record(loss.since) ?? neverSeen
  list.restore(clientId, {
    ...known,
    first_seen_at: firstSeenAt,
    connected_at: known.connected_at || firstSeenAt - transitMillis,
    disconnected_at: (failure ?? loss).since,
    cause,
    reason: causes[cause].text,
    protocol,
    is_established: true
  })
  list.unsaved?.add(clientId)
  list.peers.value?.announce(clientId)
}
