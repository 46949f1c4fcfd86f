// Applies the cluster's fact about a client to its session on this node: the session or its will may be outdated. The
// registry calls it in its turn.
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Session } from "../Session.ts"
import type { ClientFact } from "./Reconciler.ts"
import { takenOverElsewhere } from "./RemoteSessions.ts"

/** The fact `given` comes from the database. Without it, the reconciler has the fact. */
export const applyFact = (session: Session | undefined, given?: ClientFact): void => {
  if (session === undefined || session.isFinished || !session.isOfClient) return
  const { clientId, services: { cluster: { reconciler } }, token } = session
  if (reconciler === null) return
  const fact = given ?? reconciler.factOf(clientId)
  const dismiss = (reasonCode: number, reason: string) =>
    session.command({ _tag: "Step", run: () => session.dismiss(reasonCode, reason) })
  if (token < fact.endedBefore) {
    if (token < fact.token) session.outdate()
    session.move.isOutdated = true
    session.command({ _tag: "End", reasonCode: ReasonCode.SessionTakenOver, reason: takenOverElsewhere })
  } else if (token < fact.token && fact.node !== reconciler.node) {
    // A crash can lose the token of the last connection. So with a database, only the row outdates a stored session.
    if (given !== undefined || session.connected || !reconciler.hasDatabase) session.outdate()
    dismiss(ReasonCode.SessionTakenOver, takenOverElsewhere)
  } else if (token < fact.willsBefore || reconciler.hasWillOvertaken(clientId, token)) {
    dismiss(ReasonCode.UnspecifiedError, "another node has published its will while this node was out of reach")
  }
}
