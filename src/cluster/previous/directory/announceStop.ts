// A node that stops tells its peers which sessions stay on it, so that their clients wait for its return (StopLists.ts).
import { Effect } from "effect"
import { untilNone } from "../../../base/otp/until.ts"
import type { Sessions } from "../../../broker/session/Sessions.ts"
import { clusterTrouble } from "../../alerts.ts"
import type { Takeover } from "../../sessions/Takeover.ts"
import { DirectoryOwnership } from "./DirectoryOwnership.ts"

/** A node that stops waits this long until its peers have the list of its sessions. */
const noticeMillis = 2_000

const stopListsOf = ({ ownership }: Takeover) =>
  ownership instanceof DirectoryOwnership ? ownership.stopLists : undefined

/** The ids whose clients may find a session to resume on this node, also if a move fails or a claim brings one. */
const resumableIds = (sessions: Sessions): ReadonlyArray<string> => [
  ...sessions.claiming.clientIds(),
  ...[...sessions.withDeparting()].flatMap(({ clientId, expiryMillis, isOfClient, move }) =>
    isOfClient && expiryMillis > 0 && !move.isOutdated ? clientId : []
  )
]

export const announceStop = (takeover: Takeover, sessions: Sessions): void =>
  stopListsOf(takeover)?.announceStop(sessions.services.journal.enabled ? resumableIds(sessions) : [])

/** Sends the final list, and waits until the peers have it. It is sent again if a session arrives meanwhile. */
export const confirmStop = Effect.fnUntraced(function* (takeover: Takeover, sessions: Sessions) {
  let listedArrivals = -1
  const announce = () => {
    if (listedArrivals !== takeover.arrivals.arrived) announceStop(takeover, sessions)
    listedArrivals = takeover.arrivals.arrived
  }
  const isConfirmed = () => {
    const lists = stopListsOf(takeover)
    return lists === undefined || (listedArrivals === takeover.arrivals.arrived && lists.isStopNoted)
  }
  yield* untilNone(() => {
    if (isConfirmed()) return 0
    takeover.post(announce)
    return 1
  }, noticeMillis)
  if (isConfirmed()) return
  sessions.services.log.warning(
    "cluster: a node has not confirmed the list of the sessions that stay here",
    {},
    clusterTrouble
  )
})
