// Applies the access rules to a session that exists already: when a client resumes it, and when the rules or the
// token of a connected client change. The session calls this in its turn. A subscription that is denied to the client is
// removed, and its waiting messages are checked before they are sent.
import { awaited } from "../../../access/rules/AskedRules.ts"
import { LongCheck } from "../../../access/rules/LongCheck.ts"
import { Permissions } from "../../../access/rules/Permissions.ts"
import type { Decision, Subject } from "../../../access/rules/Rule.ts"
import { operatorForbids } from "../../../metrics/generalAlerts.ts"
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { aclFilter, type Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { SessionView } from "../SessionView.ts"
import { removeSubscriptions } from "../subscriptions/subscriptionRequests.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import {
  awaitedPermissions,
  type ClientIdentity,
  deniedByFailure,
  isSameClient,
  ReadAuthorizer
} from "./ReadAuthorizer.ts"
import { awaitsGrant, noteReach, whyKeptOut } from "./tenantReach.ts"

/** The session, as the access rules see it. */
export interface CheckedSession extends SessionView {
  /** The client for which the session was checked last, and the serial number of the rules. */
  checkedFor: ClientIdentity | null
  checkedUnder: number
  readonly expiryMillis: number
  dismiss(reasonCode: number, reason: string): void
  save(): void
}

/** True if the session has nothing that the access rules could deny to a client. */
export const hasNothingToCheck = ({ inbox, pending, subscriptions }: CheckedSession): boolean =>
  subscriptions === null && pending === 0 && inbox.messageCount === 0

export const noteChecked = (session: CheckedSession, { mountpoint, subject }: ClientIdentity): void => {
  session.checkedUnder = session.services.rules.authorization.serial
  session.checkedFor = { subject, mountpoint }
  if (noteReach(session, subject) && session.client !== null) session.save()
}

/**
 * A client resumes the session. Returns false if results are missing. Then `resume` says when to call this again.
 * With "undecided" the session is unchanged, and the client must not get it.
 */
export const applyRulesToResumed = (
  session: CheckedSession,
  connection: ClientConnection,
  resume: () => void
): boolean | "undecided" => {
  const refused = session.isOfClient ? refusedByPlugins(session, connection, resume) : []
  if (refused === undefined) return false
  if (refused === "undecided") return refused
  const permissions = awaitedPermissions(connection)
  const denied = deniedSubscriptions(connection, session.subscriptions, permissions, "the session was resumed", resume)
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
  const isSame = checkedFor !== null && isSameClient(checkedFor, connection)
  const isAsBefore = checkedUnder === serial && isSame
  noteChecked(session, connection)
  const hasNothingPending = session.pending === 0 && inbox.messageCount === 0
  // An authorizer that is still at work has the rights of the former client or token.
  const isOver = hasNothingPending && (isSame || (session.lazyOutgoing?.acl ?? null) === null)
  if (denied.length === 0 && !permissions.checksMessages && (isAsBefore || isOver)) return
  const acl = session.outgoing.acl = new ReadAuthorizer(connection, permissions, session)
  if (denied.length === 0) return
  acl.settled = false
  removeSubscriptions(session, denied, () => {
    acl.settled = true
  })
}

/**
 * The rules or the token have changed while the client is connected. Calls `done` unless the client has to leave.
 * `permissions` are given if a check continues.
 */
export const applyChangedRules = (
  session: CheckedSession,
  why: Exclude<Occasion, "the session was resumed">,
  done?: () => void,
  permissions?: Permissions
): void => {
  const { checkedFor, checkedUnder, client, services: { rules: { authorization } } } = session
  if (client === null || session.isLeaving) return
  if (checkedUnder === authorization.serial && checkedFor?.subject === client.subject) return done?.()
  if (awaitsGrant(session, client)) return session.dismiss(ReasonCode.NotAuthorized, whyKeptOut(client))
  const asked = permissions?.subject === client.subject
    ? permissions
    : new Permissions(client.services.rules, client.subject, 0)
  const resume = () => session.command({ _tag: "Step", run: () => applyChangedRules(session, why, done, asked) })
  const denied = deniedSubscriptions(client, session.subscriptions, asked, why, resume)
  if (denied === undefined) return
  applyRules(session, client, denied, asked)
  if (denied.length === 0 || authorization.whenRevoked === "unsubscribe") return done?.()
  client.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: "a subscription is denied now" })
}

/** A database or a service may have changed the client's rights without notice. Always calls `done`. */
export const applyLookedUpRules = (session: CheckedSession, done: () => void, permissions?: Permissions): void => {
  const { client, services: { rules } } = session
  if (client === null || session.isLeaving) return done()
  const asked = permissions?.subject === client.subject ? permissions : new Permissions(rules, client.subject, 0)
  const resume = () => session.command({ _tag: "Step", run: () => applyLookedUpRules(session, done, asked) })
  const denied = deniedSubscriptions(client, session.subscriptions, asked, lookedUp, resume)
  if (denied === undefined) return
  done()
  // The authorizer of a wide subscription remembers its results, so it is replaced too.
  if (denied.length > 0 || (asked.checksMessages && !asked.hasFailed)) applyRules(session, client, denied, asked)
  if (denied.length === 0 || rules.authorization.whenRevoked === "unsubscribe") return
  client.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: "a subscription is denied now" })
}

// --- denied subscriptions --------------------------------------------------------------------------------------------
// Finds the subscriptions of a session that the access rules deny to its client now. The session calls this in its turn
// when a client resumes it, and when the access rules have changed while a client is connected. It then removes the
// subscriptions.
// If the access rules give no result about a subscription, a resuming client loses it.

/** A client must not reach clients of another listener through a session that began there. */
const outside: Decision = { allowed: false, file: undefined, line: 0, by: "the mount point of the listener" }

/** The reason for the check, for the log. */
type Occasion = "the session was resumed" | "the rules have changed" | "the token was renewed" | typeof lookedUp

const lookedUp = "the access rules were looked up again"

/** Undefined: the subscription stays. */
type Denied = readonly [topicFilter: string, decision: Decision] | undefined

/** Each connection and each token has its own subject. A session has two connections while it is being resumed. */
const checks = new LongCheck<Subject, Subscription, Denied>()

/**
 * Returns undefined if the check is not finished. Then `resume` is called when it is time to call this again. If a rule
 * source does not respond, a resuming client loses the subscription, but a connected client keeps it. Otherwise a
 * reload during an outage of the service would remove the subscriptions of all clients.
 */
export const deniedSubscriptions = (
  connection: ClientConnection,
  subscriptions: Subscriptions | null,
  permissions: Permissions,
  why: Occasion,
  resume: () => void
): ReadonlyArray<string> | undefined => {
  if (subscriptions === null) return []
  const { services, subject } = connection
  const { authorization } = services.rules
  const authorize = (subscription: Subscription) => reauthorize(connection, subscription, permissions, why)
  const denied = checks.resume(subject, authorization, () => [...subscriptions.values()], authorize)
    ?.filter((one) => one !== undefined)
  if (denied === undefined) {
    resume()
    return undefined
  }
  if (authorization.awaits && denied.some(([, decision]) => decision === awaited)) {
    services.counters.rule_answers_awaited_total++
    permissions.fetch(resume)
    return undefined
  }
  if (authorization.awaits) permissions.settle()
  return denied.map(([topicFilter, { by, sourceFailed }]) => {
    if (sourceFailed === true) deniedByFailure.add(connection)
    services.counters.subscriptions_denied_total++
    services.log.warning("subscription removed: denied now", {
      client_id: connection.sessionId,
      user_name: subject.userName,
      topic_filter: topicFilter,
      by,
      why
    }, operatorForbids)
    const topic = unmountedFilter(connection.mountpoint, topicFilter) ?? topicFilter
    services.log.history.record(connection.sessionId, { event: "subscription_denied", topic, by, reason: why })
    return topicFilter
  })
}

const reauthorize = (
  { mountpoint }: ClientConnection,
  subscription: Subscription,
  permissions: Permissions,
  why: Occasion
): Denied => {
  const filter = unmountedFilter(mountpoint, aclFilter(subscription))
  const decision = filter === undefined ? outside : permissions.subscribe(filter, subscription.qos)
  const stays = decision.allowed || (why !== "the session was resumed" && decision.sourceFailed === true) ||
    (why === lookedUp && decision !== awaited && permissions.hasFailed)
  return stays ? undefined : [subscription.topicFilter, decision]
}

// --- plugins ---------------------------------------------------------------------------------------------------------
// Asks `onSubscribe` of the plugins about the subscriptions of a session that another client resumes. Otherwise a
// client could read what a plugin refuses it, by taking the client id of somebody who may read it.
// The plugins get a few filters at a time, so a large session does not hold up other clients.

const filtersAtOnce = 128
const none: ReadonlyArray<string> = []

interface PluginCheck {
  readonly left: Iterator<Subscription>
  readonly refused: Array<string>
  isUndecided?: boolean
}

const pluginChecks = new WeakMap<ClientConnection, PluginCheck>()

/** Returns the refused filters, or undefined if results are missing. Then `resume` says when to call this again. */
const refusedByPlugins = (
  { checkedFor, subscriptions }: CheckedSession,
  connection: ClientConnection,
  resume: () => void
): ReadonlyArray<string> | "undecided" | undefined => {
  if (subscriptions === null || (checkedFor !== null && isSameClient(checkedFor, connection))) return none
  const { subscribing } = connection.services.clientHooks
  if (subscribing === null) return none
  const check: PluginCheck = pluginChecks.get(connection) ??
    { left: subscriptions.values()[Symbol.iterator](), refused: [] }
  if (check.isUndecided === true) return "undecided"
  pluginChecks.set(connection, check)
  const asked: Array<Subscription> = []
  for (let next = check.left.next(); next.done !== true; next = check.left.next()) {
    if (asked.push(next.value) === filtersAtOnce) break
  }
  if (asked.length === 0) return check.refused
  const requests = asked.map((one) => ({ qos: one.qos, topicFilter: aclFilter(one) }))
  subscribing(connection.subject, requests, (refused, isUndecided) => {
    check.isUndecided = isUndecided
    check.refused.push(...asked.filter((_, index) => refused.has(index)).map(({ topicFilter }) => topicFilter))
    resume()
  })
  return undefined
}
