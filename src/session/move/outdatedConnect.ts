// Decides whether a CONNECT is outdated. While it waits for its claim, its client may give up and connect to another
// node. Plain functions for the registry and for the cluster's claims.
// Invariants: a CONNECT neither closes nor outranks a later connection of its client. But a grant of the database is
// final: no connection record overrules it, and its token stays as it is.
import type { Reconciler } from "./Reconciler.ts"
import type { Claimed, Grant, RemoteSessions } from "./RemoteSessions.ts"

export interface WaitingConnect {
  readonly clientId: string
  readonly connect: { readonly cleanStart: boolean }
  readonly expiryMillis: number
  readonly connection: { readonly hasClosed?: boolean }
  /** The token from its arrival. */
  readonly askedAt: number
}

/** The token that a CONNECT has got with its claim. */
export type GrantedToken = Pick<Grant, "isFinal" | "token">

type Records = Pick<Reconciler, "recordOf" | "hasWaitedLong" | "node">
type Asked = Pick<WaitingConnect, "askedAt" | "clientId">

/** True if the client has connected to another node after this CONNECT. Such a CONNECT makes no claim. */
export const isSuperseded = (records: Records | null, { askedAt, clientId }: Asked): boolean => {
  if (records === null) return false
  const { node, token } = records.recordOf(clientId)
  return node !== records.node && token > askedAt
}

/** True if the CONNECT must stop looking for its session, because it would take it from a later connection. */
export const isTooLateToSearch = (records: Records | null, asked: Asked): boolean =>
  records?.hasWaitedLong(asked.askedAt) === true && isSuperseded(records, asked)

/** True if `last` has come after the claim for `first`, and the response does not hold for it. */
export const needsOwnClaim = (
  records: Records | null,
  first: WaitingConnect,
  last: WaitingConnect,
  claimed: Claimed
): boolean => {
  if (first === last) return false
  if (claimed._tag !== "Granted") return last.connection.hasClosed !== true
  if (claimed.isFinal !== true) return hasLostSession(records, first, claimed)
  return first.connect.cleanStart !== last.connect.cleanStart || first.expiryMillis !== last.expiryMillis
}

/** Decides about a CONNECT whose claim is granted. `first` has caused that claim. */
export const validateGrant = (
  records: Records | null,
  first: WaitingConnect,
  waiting: WaitingConnect,
  grant: Grant
): GrantedToken | "outdated" => {
  if (records === null || grant.isFinal === true) return grant
  const { askedAt, clientId, connect, connection } = waiting
  const isLate = records.hasWaitedLong(askedAt)
  // The claim of a clean start may have closed the later connection. Then the client would lose both.
  const isClean = connect.cleanStart || first.connect.cleanStart
  const seemsAbandoned = connection.hasClosed === true || (isLate && grant.state === null && !isClean)
  if (seemsAbandoned && isSuperseded(records, waiting)) return "outdated"
  // A late CONNECT must not outrank a session that the client has used or ended since, on a node out of reach.
  const token = isLate ? askedAt : grant.token
  return hasLostSession(records, { clientId, askedAt: token }, grant) ? "outdated" : { token }
}

/** Chooses the token of a connection. After a long wait, the granted one may be older than that of another connection. */
export const tokenOfConnection = (
  records: Records | null,
  remote: Pick<RemoteSessions, "attached">,
  session: { readonly clientId: string; readonly move: { readonly token: number } },
  { isFinal, token }: GrantedToken
): number => {
  if (isFinal === true) return token
  const record = records?.recordOf(session.clientId)
  const latest = Math.max(session.move.token, record?.token ?? 0, record?.endedBefore ?? 0)
  return token > latest ? token : Math.max(session.move.token, token, remote.attached(session.clientId))
}

/** True if the claim has brought no session because a later connection on another node has it. */
const hasLostSession = (records: Records | null, asked: Asked, { from, state }: Grant): boolean => {
  if (records === null || state !== null || !isSuperseded(records, asked)) return false
  // The claim itself may have ended that connection. Then this CONNECT is served, or the client would lose both.
  const { endedBefore, node, token } = records.recordOf(asked.clientId)
  return token >= endedBefore || node !== from
}
