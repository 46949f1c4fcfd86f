// Finds the client whose rights hold for a session while no client is connected. After a restart or a move the session
// knows only the client id and the user name. A wrong denial would cost acknowledged messages, so these two are used
// only if no login brings rights that the broker cannot look up. Otherwise the session queues all its messages, and
// they are checked when a client resumes it.
import { nobodyKnown, type Subject } from "../../../access/rules/Rule.ts"
import { authenticatorDeclarations } from "../../../config/sections/authentication.ts"
import { isOfTenant, shownId } from "../../../config/sessionIds.ts"
import type { SessionUser } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"
import type { SessionView } from "../SessionView.ts"
import type { ClientIdentity } from "./denials.ts"
import { verifiedUserOf } from "./sessionHolder.ts"
import { fencedLoginOf } from "./tenantReach.ts"

export interface SessionOfClient extends SessionView, SessionUser {
  /** The client for which the session was checked last. */
  readonly checkedFor: ClientIdentity | null
}

const plainTypes = Object.entries(authenticatorDeclarations).filter(([, { rightsFrom }]) => rightsFrom !== undefined)
const plainLogins: ReadonlySet<string> = new Set([...plainTypes.map(([type]) => type), "anonymous"])
const withSuperusers = plainTypes.flatMap(([type, { rightsFrom }]) => rightsFrom === "names_and_superuser" ? type : [])

/** Undefined: the rights of the session are not known. */
export const clientOf = (session: SessionOfClient): ClientIdentity | undefined => {
  const { checkedFor, client, services, userName } = session
  if (client !== null) return client
  // The settings may have given a bridge or a message rule another user since.
  if (!session.isOfClient) return undefined
  if (checkedFor === null || (checkedFor.subject.userName ?? null) !== userName) return fromRow(session)
  // Its session waits for the grant that the operator has forgotten (tenantReach.ts).
  return fencedLoginOf({ services, subject: checkedFor.subject }) === "undeclared" ? undefined : checkedFor
}

const fromRow = (session: SessionOfClient): ClientIdentity | undefined => {
  const { clientId, services, services: { rules, settings: { authentication, listeners } } } = session
  const userName = verifiedUserOf(session)
  if (userName === null || isOfTenant(clientId) || rules.fence !== undefined) return undefined
  const isPlain = (links: ReadonlyArray<string>) => links.every((link) => plainLogins.has(link))
  if (!isPlain(authentication.links)) return undefined
  if (!listeners.every((one) => one.mountpoint === "" && isPlain(one.authentication))) return undefined
  const subject = { ...nobodyKnown(shownId(clientId)), userName }
  return { subject: { ...subject, superuser: isSuperuser(services, subject) }, mountpoint: "", hasOnlyNames: true }
}

const isSuperuser = ({ isStillSuperuser, settings }: SessionServices, subject: Subject): boolean =>
  settings.listeners.some(({ name: listener }) =>
    withSuperusers.some((by) => isStillSuperuser({ ...subject, by, listener, superuser: true }))
  )
