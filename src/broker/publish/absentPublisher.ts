// The broker publishes some messages for a client that may have left: its will, its delayed messages, and the outcome
// messages of its receipts. Such a message has the rights that the client has then, not those that it had before.
import { type AuthenticationInForce, chainFor } from "../../access/authentication/Authentication.ts"
import { shownBan } from "../../access/bans/Ban.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import { isStoredLogin } from "../../access/users/User.ts"
import type { UserDatabase } from "../../access/users/UserDatabase.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import { shownId, tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Identity } from "../../mqtt/Message.ts"
import { brokerSource, originOf, type Source } from "./Source.ts"

export interface AbsentPublisher {
  /** The `publisher` of its messages. */
  readonly origin: Identity
  readonly source: Source
}

export const absentPublisher = (
  { isStillSuperuser, rules }: { readonly isStillSuperuser: (subject: Subject) => boolean; readonly rules: InForce },
  before: Subject,
  sessionId: string,
  mountpoint: string
): AbsentPublisher => {
  const subject = before.superuser && !isStillSuperuser(before) ? { ...before, superuser: false } : before
  return {
    origin: originOf(subject, sessionId),
    source: { ...brokerSource, permissions: new Permissions(rules, subject, 0), mountpoint, isDurable: true }
  }
}

export interface LockOutParts {
  readonly scheduler: Scheduler
  readonly authentication: AuthenticationInForce
  readonly bans: Pick<Bans, "list">
  readonly builtIn: { readonly users: Pick<UserDatabase, "find">; readonly settings: () => Settings }
}

/** True if the client has logged in as a stored user that no longer exists. */
export const isOfDeletedUser = (
  { settings, users }: LockOutParts["builtIn"],
  { by, clientId, userName }: Subject
): boolean =>
  by !== undefined && isStoredLogin(by) &&
  users.find(settings().auth_users.key === "client_id" ? clientId : userName ?? clientId) === undefined

/**
 * Returns how the operator has locked this client out, as far as that can be said without its password. An
 * authenticator that has left the chain says nothing, because its users may have moved to another one.
 */
export const lockOutOf = (parts: LockOutParts, subject: Subject, sessionId: string): string | undefined => {
  const { authentication, bans, builtIn, scheduler } = parts
  const { address, by = "anonymous", listener } = subject
  // Only MQTT and HTTP clients have an address. No ban concerns bridges, rules, plugins and `emqttd ctl`.
  if (address === undefined) return undefined
  const ban = bans.list.find(
    { ...subject, clientId: shownId(sessionId), tenant: tenantOfSession(sessionId) },
    scheduler.clock.toSystemTime(scheduler.now)
  )
  if (ban !== undefined) return `banned: ${ban.kind} ${shownBan(ban).value}`
  if (listener === undefined) return undefined
  if (isOfDeletedUser(builtIn, subject)) return "its user was deleted"
  const refusal = authentication.refusalOfUser?.(subject)
  if (refusal !== undefined || by === "anonymous" || isStoredLogin(by)) return refusal?.reason
  const chain = chainFor(authentication, listener)
  return !chain.has(by) || chain.stillAllows(by, { ...subject, address, listener, superuser: false })
    ? undefined
    : `${by} does not allow it any more`
}
