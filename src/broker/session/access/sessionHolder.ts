// Decides which clients may take a session, with `authentication.takeover = "same_user"`. The admission asks this, and
// so does the node that has the session if the client connects to another one.
//
//   the session                          who may take it
//   has no verified user                 every client
//   has a verified user                  that user, and a login that is bound to the client id
//   of a deleted user, without messages  every client, which gets a new session in its place
//   of a deleted user, with messages     a login of another name that is bound to the client id
import { createHash } from "node:crypto"
import { truncated } from "../../../base/std/text.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import type { ClientConnection } from "../ClientConnection.ts"
import type { SessionUser } from "../DurableState.ts"
import type { SessionView } from "../SessionView.ts"

type HeldSession = SessionView & SessionUser
type Login = Pick<ClientConnection, "services" | "sessionId" | "subject">

/** A client that wants a session. Other nodes know only this much of it. */
export interface Claimant {
  /** The `userDigest` of its verified user name. */
  readonly digest: string
  readonly isBound: boolean
}

/** A user name comes from a client, and nodes send the description of a holder to each other. */
const longestName = 200

/** False for bridges and message rules, and on a broker that verifies no names and so has no users to tell apart. */
export const isByUser = ({ services, sessionId, subject }: Login): boolean =>
  services.settings.authentication.takeover === "same_user" && isOfClient(sessionId) &&
  (subject.by !== "anonymous" || services.checksUserNames())

/** Null if the client has no user name, or only claims one. */
export const userOf = ({ services, subject: { by, userName } }: Login): string | null =>
  userName !== undefined && (by !== "anonymous" || services.checksUserNames()) ? userName : null

/** The owner of a session is an address if its client only claimed its name (ledger/Owner.ts). */
export const verifiedUserOf = ({ owner = "", userName }: Pick<SessionRow, "owner" | "userName"> | SessionUser) =>
  owner.startsWith("address ") ? null : userName ?? null

/**
 * Identifies a user in at most 45 characters. Nodes send it to each other. Two digests are equal if and only if the
 * user names are equal, or both are null.
 */
export const userDigest = (userName: string | null): string =>
  userName === null ? "-" : `+${createHash("sha256").update(userName, "utf16le").digest("base64")}`

export const claimantOf = (login: Login): Claimant => ({
  digest: userDigest(userOf(login)),
  isBound: login.subject.isBoundToClientId === true
})

/** Describes the user who keeps the claimant from the session. Undefined: the claimant may take it. */
export const holderAgainst = (session: HeldSession, claimant: Claimant): string | undefined => {
  const deleted = deletedUserOf(session)
  if (deleted === undefined) return userAgainst(verifiedUserOf(session), claimant)
  return session.pending + session.inbox.messageCount === 0 || inherits(session, claimant)
    ? undefined
    : `the deleted user ${truncated(deleted, longestName)}`
}

export const userAgainst = (userName: string | null, { digest, isBound }: Claimant): string | undefined =>
  userName === null || isBound || userDigest(userName) === digest ? undefined : describeUser(userName)

export const describeUser = (userName: string | null): string =>
  userName === null ? "a client without a user" : `the user ${truncated(userName, longestName)}`

/** For a client that may take the session. False if it has to begin a new one. */
export const mayResume = (session: HeldSession, login: Login): boolean =>
  deletedUserOf(session) === undefined || !isByUser(login) || inherits(session, claimantOf(login))

/** True if the session is not that of this client's user. */
export const isForeign = (session: HeldSession, login: Login): boolean =>
  verifiedUserOf(session) !== userOf(login) || deletedUserOf(session) !== undefined

/** A device has got a login of its own, and the shared one was deleted before the device connected. */
const inherits = (session: HeldSession, { digest, isBound }: Claimant): boolean =>
  isBound && userDigest(verifiedUserOf(session)) !== digest

// --- deleted users (access/users/UserDeletions.ts) -------------------------------------------------------------------

/** A field would make each session larger. Only the sessions of a name that was once deleted have an entry. */
const epochs = new WeakMap<SessionView, number>()

/** Returns the name of the session's user, if that user was deleted after its last login. */
export const deletedUserOf = (session: HeldSession): string | undefined => {
  const deletion = session.services.deletions.ofSession(session.clientId, session.userName)
  return deletion !== undefined && deletion.epoch > (epochs.get(session) ?? 0) ? deletion.name : undefined
}

/** Gives the session to the present user of this name. */
export const setUser = (
  session: SessionView & { userName: SessionUser["userName"] },
  userName: string | null
): void => {
  session.userName = userName
  const deletion = session.services.deletions.ofSession(session.clientId, userName)
  if (deletion === undefined) epochs.delete(session)
  else epochs.set(session, deletion.epoch)
}

export const epochColumn = (session: SessionView): Pick<SessionRow, "userEpoch"> => {
  const userEpoch = epochs.get(session)
  return userEpoch === undefined ? {} : { userEpoch }
}

export const restoreEpoch = (session: SessionView, { userEpoch }: Pick<SessionRow, "userEpoch">): void => {
  if (userEpoch !== undefined) epochs.set(session, userEpoch)
}
