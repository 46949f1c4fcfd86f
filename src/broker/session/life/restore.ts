// A session and its row in the store: what is saved, and how the session comes back at the start of the broker.
import { invariant } from "../../../base/std/invariant.ts"
import { parseOwner } from "../../../metrics/ledger/Owner.ts"
import type { SessionRow, StoredSession } from "../../../store/Engine.ts"
import type { Subscription } from "../../router/Subscription.ts"
import { epochColumn, restoreEpoch } from "../access/sessionHolder.ts"
import { reachColumn, restoreReach } from "../access/tenantReach.ts"
import { changeOwner, setStored } from "../charges.ts"
import { deletionOf } from "../doubt/sessionEnd.ts"
import { DurableState, expiryColumns, leftAtOf, userColumns } from "../DurableState.ts"
import { hasClusterColumns, type SessionMove } from "../move/SessionMove.ts"
import { graceMillis } from "../outgoing/queueCapacity.ts"
import { restoreStale, staleColumn } from "../outgoing/StaleIdentifiers.ts"
import type { SubscribingSession } from "../subscriptions/subscriptionRequests.ts"
import { Subscriptions } from "../subscriptions/Subscriptions.ts"
import type { AttachedSession } from "./attachment.ts"
import { onDeadline, setTimer } from "./deadlines.ts"
import { owedColumn, restoreOwed } from "./lastValues.ts"
import { awaitClient, restoreWill } from "./wills.ts"

type RestoredSession = AttachedSession & SubscribingSession & {
  userName: string | null | undefined
  readonly move: SessionMove
  readonly lazyMove: SessionMove | null
}

export const sessionRowOf = (session: RestoredSession): Omit<SessionRow, "session"> => {
  const { clientId, connected, expiresAt, expiryMillis, services: { zone } } = session
  const will = session.lastWill?.row(clientId) ?? null
  const columns = {
    ...userColumns(session),
    ...session.isOfClient && expiryColumns(session),
    ...session.lazyMove?.columns,
    ...owedColumn(session),
    ...staleColumn(session.durable)
  }
  const login = { ...reachColumn(session), ...epochColumn(session) }
  return { clientId, expiryMillis, expiresAt, connected, will, zone, ...columns, ...login }
}

/**
 * Restores the session from the last committed batch, before the broker listens. `beginRestored` follows once all
 * sessions are read.
 */
export const restoreSession = (
  session: RestoredSession,
  stored: StoredSession,
  subscriptions: ReadonlyArray<Subscription>,
  committedAt: number
): void => {
  invariant(session.durable === null && session.client === null, "only a new session is restored")
  const { row } = stored
  session.durable = new DurableState(session.services.journal, row.session, stored.lastSequence, stored.pendingBytes)
  session.userName = row.userName
  restoreReach(session, row)
  restoreEpoch(session, row)
  restoreStale(session.durable, row)
  changeOwner(session, parseOwner(row.owner))
  if (hasClusterColumns(row)) session.move.restore(row)
  session.expiryMillis = row.expiryMillis
  session.expiresAt = row.connected ? committedAt + row.expiryMillis : row.expiresAt
  session.expirySetting = row.expirySetting
  session.leftAt = Math.min(session.leftAt, leftAtOf(row) ?? committedAt)
  setStored(session, stored.pending)
  if (stored.awaitingPubrel.length > 0) session.awaitingPubrel.restore(stored.awaitingPubrel)
  for (const subscription of subscriptions) (session.subscriptions ??= new Subscriptions(session)).set(subscription)
  restoreOwed(session, row, stored.subscriptions, false)
  restoreWill(session, row, committedAt)
}

/**
 * Since when the client could have returned. The grace period of its queue begins then (outgoing/queueCapacity.ts).
 * The downtime does not count against a client, unless its grace period had ended before the stop.
 */
export const awaitedSince = ({ leftAt, services: { scheduler, startedAt } }: RestoredSession): number => {
  const { stoppedAt } = scheduler.clock
  return stoppedAt > 0 && leftAt >= stoppedAt - graceMillis ? Math.max(leftAt, startedAt) : leftAt
}

/**
 * The deadlines of a restored session run from now on. `hadClient`: its client was connected when the broker crashed.
 */
export const beginRestored = (session: RestoredSession, hadClient: boolean): void => {
  if (session.isFinished) return
  if (hadClient) session.expiresAt = Math.max(session.expiresAt, awaitClient(session))
  // The session ends before a client can resume it.
  if (deletionOf(session) <= session.services.scheduler.now) {
    return session.command({ _tag: "Step", run: () => onDeadline(session) })
  }
  if (hadClient) session.save()
  if (session.lazyMove?.isOutdated !== true) session.giveBack()
  setTimer(session)
}
