// Applies the access rules to a session that exists already: when a client resumes it, and when the rules change while
// a client is connected. The session calls this in its turn. Invariant: a subscription that is denied to the client is
// removed, and its waiting messages are checked before they are sent.
import { Permissions } from "../../access/rules/Permissions.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Subscriber } from "../../router/Subscriber.ts"
import type { ClientConnection, SessionCommand } from "../ClientConnection.ts"
import type { DurableState } from "../DurableState.ts"
import type { Inbox } from "../Inbox.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import type { SessionServices } from "../SessionServices.ts"
import { removeSubscriptions } from "../subscriptions/subscriptionRequests.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import { type ClientIdentity, isSameClient } from "./ClientIdentity.ts"
import { awaitedPermissions, deniedSubscriptions } from "./deniedSubscriptions.ts"
import { ReadAuthorizer } from "./ReadAuthorizer.ts"
import { refusedByPlugins } from "./refusedByPlugins.ts"

/** The session, as the access rules see it. */
export interface CheckedSession extends Subscriber {
  readonly services: SessionServices
  readonly client: ClientConnection | null
  readonly durable: DurableState | null
  readonly inbox: Inbox
  readonly isLeaving: boolean
  readonly isOfClient: boolean
  readonly lazyOutgoing: Outgoing | null
  readonly outgoing: Outgoing
  /** How many messages wait for the client or are in flight. */
  readonly owed: number
  readonly subscriptions: Subscriptions | null
  /** The client for which the session was checked last, and the serial number of the rules. */
  checkedFor: ClientIdentity | null
  checkedUnder: number
  command(command: SessionCommand): void
}

/** True if the session has nothing that the access rules could deny to a client. */
export const hasNothingToCheck = ({ inbox, owed, subscriptions }: CheckedSession): boolean =>
  subscriptions === null && owed === 0 && inbox.messageCount === 0

export const noteChecked = (session: CheckedSession, { mountpoint, subject }: ClientIdentity): void => {
  session.checkedUnder = session.services.rules.authorization.serial
  session.checkedFor = { subject, mountpoint }
}

/** A client resumes the session. Returns false if results are missing. Then `goOn` says when to call this again. */
export const applyRulesToResumed = (
  session: CheckedSession,
  connection: ClientConnection,
  goOn: () => void
): boolean => {
  const refused = session.isOfClient ? refusedByPlugins(session, connection, goOn) : []
  if (refused === undefined) return false
  const permissions = awaitedPermissions(connection)
  const denied = deniedSubscriptions(connection, session.subscriptions, permissions, "the session was resumed", goOn)
  if (denied === undefined) return false
  applyRules(session, connection, refused.length === 0 ? denied : [...new Set([...denied, ...refused])], permissions)
  return true
}

/** Removes the subscriptions that are denied to the client. Waiting messages are checked when they are sent. */
export const applyRules = (
  session: CheckedSession,
  connection: ClientConnection,
  denied: ReadonlyArray<string>,
  permissions: Permissions
): void => {
  const { checkedFor, checkedUnder, inbox, services } = session
  const { serial } = services.rules.authorization
  const isAsBefore = checkedUnder === serial && checkedFor !== null && isSameClient(checkedFor, connection)
  noteChecked(session, connection)
  const owesNothing = session.owed === 0 && inbox.messageCount === 0
  if (denied.length === 0 && !permissions.checksMessages && (isAsBefore || owesNothing)) return
  const acl = session.outgoing.acl = new ReadAuthorizer(connection, permissions, () => session.subscriptions)
  if (denied.length === 0) return
  acl.settled = false
  removeSubscriptions(session, denied, () => {
    acl.settled = true
  })
}

/** The rules have changed while the client is connected. `permissions` are given if a check continues. */
export const applyChangedRules = (
  session: CheckedSession,
  whenRevoked: "unsubscribe" | "disconnect",
  permissions?: Permissions
): void => {
  const { client, services } = session
  if (client === null || session.isLeaving || session.checkedUnder === services.rules.authorization.serial) return
  const asked = permissions ?? new Permissions(client.services.rules, client.subject, 0)
  const goOn = () => applyChangedRules(session, whenRevoked, session.client === client ? asked : undefined)
  const denied = deniedSubscriptions(
    client,
    session.subscriptions,
    asked,
    "the rules have changed",
    () => session.command({ _tag: "Step", run: goOn })
  )
  if (denied === undefined) return
  applyRules(session, client, denied, asked)
  if (denied.length === 0 || whenRevoked === "unsubscribe") return
  client.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: "a subscription is denied now" })
}
