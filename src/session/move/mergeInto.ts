// Merges an older session of a client into its present one. The registry calls it. The present session takes the
// messages. If it has never subscribed, it also takes the subscriptions: the client has asked to resume them, and may
// have missed the CONNACK that said there was no session.
// Invariant: a connected client gets only subscriptions that the access rules allow at once. A client that connects
// later is checked then.
import { Permissions } from "../../access/rules/Permissions.ts"
import { aclFilter } from "../../router/Subscription.ts"
import { applyRules } from "../access/applyRules.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { Session } from "../Session.ts"
import { storedSubscription } from "../subscriptions/Subscriptions.ts"
import type { SessionState } from "./RemoteSessions.ts"

/** The highest number of subscriptions that can be checked within one turn. */
const mostChecked = 1_000

/** `done` gets the batch that has everything. With `isByUser`, a client id belongs to one user. */
export const mergeInto = (
  session: Session,
  state: SessionState,
  isByUser: boolean,
  done: (batch: number) => void
): void => {
  const { userName } = state.row
  const isAnothers = isByUser && userName !== undefined && session.userName !== undefined &&
    userName !== session.userName
  if (isAnothers) giveUp(session, state, done)
  else session.command({ _tag: "Step", run: () => take(session, state, done) })
}

/**
 * Two users had a session of this client id while their nodes did not see each other. Neither gets the messages of
 * the other.
 */
const giveUp = (present: Session, { deliveries, row }: SessionState, done: (batch: number) => void): void => {
  const { counters, journal, log } = present.services
  counters.deliveries_dropped_denied_total += deliveries.length
  log.warning("session of another user dropped: its client id was taken meanwhile", () => ({
    client_id: row.clientId,
    user_name: row.userName ?? undefined,
    current_user_name: present.userName ?? undefined,
    deliveries: deliveries.length
  }))
  present.command({
    _tag: "Step",
    run: () => {
      present.move.messages.keepOut()
      done(journal.barrier())
    }
  })
}

const take = (session: Session, state: SessionState, done: (batch: number) => void): void => {
  const { move, services: { journal } } = session
  // If the other session is newer than the clean start, the clean start does not apply to it.
  if (state.row.token !== undefined && state.row.token >= (move.cleanToken ?? Infinity)) move.cleanToken = null
  if (!inherits(session, state)) return move.messages.merge(state, done)
  let open = 2
  const partDone = () => {
    if (--open === 0) done(journal.barrier())
  }
  session.takeSubscriptions(allowed(session, state.subscriptions), partDone)
  move.messages.merge(state, partDone)
}

const inherits = (session: Session, { from, row, subscriptions }: SessionState): boolean =>
  session.subscriptions === null && subscriptions.length > 0 &&
  (session.isOfClient || session.move.messages.awaitsSubscriptions) && !session.move.startedClean &&
  row.userName === session.userName && !session.move.messages.descendsFrom(from)

const allowed = (session: Session, subscriptions: SessionState["subscriptions"]): SessionState["subscriptions"] => {
  const { client } = session
  if (client === null) return subscriptions
  const permissions = new Permissions(client.services.rules, client.subject, 0)
  // Some access rules need a check of each message. This call sets that check up.
  applyRules(session, client, [], permissions)
  return subscriptions.slice(0, mostChecked).filter((row) =>
    storedSubscription(row).some((one) => {
      const filter = unmountedFilter(client.mountpoint, aclFilter(one))
      return filter !== undefined && permissions.subscribe(filter, one.qos).allowed
    })
  )
}
