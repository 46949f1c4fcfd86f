// Keeps a fenced login (access/tenants/fence.ts) from a session that reaches tenants. By resuming or ending that
// session, it would destroy their queued messages. The session's row says whether its last client reached tenants.
import { crossesFence, hasLoggedIn, isBehindFence } from "../../../access/tenants/fence.ts"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { SessionView } from "../SessionView.ts"

/** Nodes send these words to each other. "undeclared": the operator may have forgotten the grant of its source. */
export const fencedLogins = ["anonymous", "declared", "undeclared"] as const
export type FencedLogin = typeof fencedLogins[number]

type Login = Pick<ClientConnection, "services" | "subject">
type Reach = Pick<SessionRow, "reachesTenants">

/** A field would make each session larger. Sessions of tenants and those from before the fence have no entry. */
const reaches = new WeakMap<SessionView, boolean>()

export const fencedLoginOf = ({ services: { rules: { fence } }, subject }: Login): FencedLogin | undefined => {
  if (fence?.whyFenced(subject) === undefined) return undefined
  return !hasLoggedIn(subject) ? "anonymous" : fence.isDeclared(subject) ? "declared" : "undeclared"
}

export const reachColumn = (session: SessionView): Reach => {
  const reachesTenants = reaches.get(session)
  return reachesTenants === undefined ? {} : { reachesTenants }
}

export const restoreReach = (session: SessionView, { reachesTenants }: Reach): void => {
  if (reachesTenants !== undefined) reaches.set(session, reachesTenants)
}

/** Returns true if the session's row has changed. */
export const noteReach = (session: SessionView, subject: Login["subject"]): boolean => {
  const { fence } = session.services.rules
  if (fence === undefined || subject.tenant !== undefined || !session.isOfClient) return false
  const before = reaches.get(session)
  return reaches.set(session, fence.whyFenced(subject) === undefined).get(session) !== before
}

/** `isSameUser` says that the login has the user name of the session, from whichever source. */
export const keepsOut = (
  session: SessionView & { readonly owner: Owner },
  login: FencedLogin,
  isSameUser: boolean
): boolean => {
  const reach = reaches.get(session)
  if (reach !== undefined) return reach && (session.client !== null || hasFilter(session, crossesFence))
  // Without an entry, the session may be this login's own. No grant is to come for these two, so they must get it back.
  if (login === "anonymous" && !session.owner.startsWith("user ")) return false
  return hasFilter(session, login === "declared" && isSameUser ? isBehindFence : crossesFence)
}

/** True if the connected client has just been fenced for want of a line, and its session can wait for that line. */
export const awaitsGrant = (session: SessionView & { readonly expiryMillis: number }, client: Login): boolean =>
  fencedLoginOf(client) === "undeclared" && session.expiryMillis > 0 && reaches.get(session) !== false &&
  hasFilter(session, crossesFence)

export const whyKeptOut = ({ services, subject }: Login): string =>
  `the session of this client id reaches tenants, and ${services.rules.fence?.whyFenced(subject)}`

const hasFilter = (
  { services: { rules: { fence } }, subscriptions }: SessionView,
  test: typeof crossesFence
): boolean => {
  if (fence === undefined) return false
  for (const { filter } of subscriptions?.values() ?? []) if (test(fence, filter)) return true
  return false
}
