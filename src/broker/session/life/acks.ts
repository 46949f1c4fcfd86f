// Sends the CONNACK, SUBACK and UNSUBACK of a session when the store has what they confirm, and begins the replays that
// follow a SUBACK. HeldAcks.ts keeps the acks that wait.
import { whenCommittedOrStalled } from "../../../store/whenCommitted.ts"
import { AdministratorRequest, type ConnectionEvent } from "../ClientConnection.ts"
import { type HeldAck, HeldAcks } from "../HeldAcks.ts"
import { beginReplay, type StateSession } from "./lastValues.ts"
import { awaitsStoredWill, type SessionWithWill } from "./wills.ts"

export interface AckingSession extends SessionWithWill, Omit<StateSession, "inCluster"> {
  /** Null: no ack waits. */
  heldAcks: HeldAcks | null
  /** Retained messages go in the next turn, after the connection has written SUBACK. */
  awaitsSuback: boolean
}

/** Sends an ack to the connection as soon as the store has committed the changes that it confirms. */
export const sendAck = (session: AckingSession, ack: HeldAck, batch = 0): void => {
  const { journal } = session.services
  const needed = ack.connection.asksMore === true ? 0 : Math.max(batch, session.durable?.changedIn ?? 0)
  if (session.heldAcks === null && needed <= journal.committed && ack.awaitsRoutes !== true) return give(session, ack)
  session.heldAcks ??= new HeldAcks(journal, session)
  session.heldAcks.hold(ack, needed)
}

export const releaseAcks = (session: AckingSession, heldAcks: HeldAcks): void => {
  for (const ack of heldAcks.takeCommitted()) give(session, ack)
  if (heldAcks.size === 0) session.heldAcks = null
}

const give = (session: AckingSession, { event, connection, replays, undo }: HeldAck): void => {
  if (event._tag === "Attached" && (session.services.pendingEnds.areRulesSplit || awaitsStoredWill(session))) {
    return postLater(session, connection, event)
  }
  connection.post(event)
  if (undo !== undefined) return session.command(undo)
  if (event._tag === "Subscribed") session.inCluster?.sentSuback()
  if (replays.length === 0 || (session.client !== connection && !(connection instanceof AdministratorRequest))) {
    return
  }
  for (const subscription of replays) {
    if (subscription.stream !== undefined) {
      if (session.subscriptions?.get(subscription.topicFilter) === subscription) {
        session.outgoing.readStream(subscription)
      }
      continue
    }
    beginReplay(session, subscription)
  }
  session.awaitsSuback = session.lazyOutgoing !== null
}

const postLater = (session: AckingSession, connection: HeldAck["connection"], event: ConnectionEvent): void => {
  const { journal, pendingEnds } = session.services
  const post = () => connection.post(event)
  const afterEnds = () => pendingEnds.areRulesSplit ? pendingEnds.after(session.clientId, post) : post()
  whenCommittedOrStalled(journal, awaitsStoredWill(session) ? journal.barrier() : 0, afterEnds)
}
