// Finds the subscriptions of a session that the access rules deny to its client now. The session calls this in its turn
// when a client resumes it, and when the access rules have changed while a client is connected. It then removes the
// subscriptions. Invariant: if the access rules give no result about a subscription, a resuming client loses it.
import { awaited } from "../../access/rules/AskedRules.ts"
import { LongCheck } from "../../access/rules/LongCheck.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import type { Decision } from "../../access/rules/Rule.ts"
import { aclFilter, type Subscription } from "../../router/Subscription.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import { unmountedFilter } from "../mountpoint.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"

/** A client must not reach clients of another listener through a session that began there. */
const outside: Decision = { allowed: false, file: undefined, line: 0, by: "the mount point of the listener" }

const known = new WeakMap<ClientConnection, Permissions>()

/** Returns the permissions of the connection's client. All checks of its session share one object. */
export const awaitedPermissions = (connection: ClientConnection): Permissions => {
  const { services: { rules }, subject } = connection
  // The first read of `asking` creates the object, which most connections never need.
  if (rules.authorization.awaits) return connection.asking.permissions
  const permissions = known.get(connection) ?? new Permissions(rules, subject, 0)
  known.set(connection, permissions)
  return permissions
}

/** The reason for the check, for the log. */
type Occasion = "the session was resumed" | "the rules have changed"

/** Undefined: the subscription stays. */
type Denied = readonly [topicFilter: string, decision: Decision] | undefined

/** The key is the connection, because a session has two connections while it is being resumed. */
const checks = new LongCheck<ClientConnection, Subscription, Denied>()

/**
 * Returns undefined if the check is not finished. Then `goOn` is called when it is time to call this again. If a rule
 * source does not respond, a resuming client loses the subscription, but a connected client keeps it. Otherwise a
 * reload during an outage of the service would remove the subscriptions of all clients.
 */
export const deniedSubscriptions = (
  connection: ClientConnection,
  subscriptions: Subscriptions | null,
  permissions: Permissions,
  why: Occasion,
  goOn: () => void
): ReadonlyArray<string> | undefined => {
  if (subscriptions === null) return []
  const { services, subject } = connection
  const { authorization } = services.rules
  const authorize = (subscription: Subscription) => reauthorize(connection, subscription, permissions, why)
  const denied = checks.goOn(connection, authorization, () => [...subscriptions.values()], authorize)
    ?.filter((one) => one !== undefined)
  if (denied === undefined) {
    goOn()
    return undefined
  }
  if (authorization.awaits && denied.some(([, decision]) => decision === awaited)) {
    services.counters.rule_answers_awaited_total++
    permissions.fetch(goOn)
    return undefined
  }
  if (authorization.awaits) permissions.settle()
  return denied.map(([topicFilter, { by }]) => {
    services.counters.subscriptions_denied_total++
    services.log.warning("subscription removed: denied now", {
      client_id: subject.clientId,
      user_name: subject.userName,
      topic_filter: topicFilter,
      by,
      why
    })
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
  const stays = decision.allowed || (why === "the rules have changed" && decision.sourceFailed === true)
  return stays ? undefined : [subscription.topicFilter, decision]
}
