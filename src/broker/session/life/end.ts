// The end of a session: what it gives back, drops and deletes. `terminate` and `discard` stop the actor, whose finalizer
// then calls `cleanUp`.
import { isShared } from "../../router/Subscription.ts"
import type { AwaitingPubrel } from "../AwaitingPubrel.ts"
import { charge, setStored } from "../charges.ts"
import { countDropped, recordEnd } from "../outgoing/DropLog.ts"
import type { Outgoing } from "../outgoing/Outgoing.ts"
import { storedSizeOf } from "../outgoing/queueCapacity.ts"
import type { Subscriptions } from "../subscriptions/Subscriptions.ts"
import { type AttachedSession, loseConnection } from "./attachment.ts"
import { cancelTimer } from "./deadlines.ts"
import { publishWill } from "./wills.ts"

type EndingSession = AttachedSession & {
  isFinished: boolean
  subscriptions: Subscriptions | null
  lazyOutgoing: Outgoing | null
  readonly lazyAwaitingPubrel: AwaitingPubrel | null
  readonly storedLoad: Pick<Outgoing, "storedBytes" | "storedMessages">
  stop(): void
}

/**
 * Ends the session and removes its subscriptions. A waiting will is published [MQTT5-3.1.2-8]. Messages of shared
 * subscriptions go back to their groups.
 */
export const terminate = (session: EndingSession, reasonCode: number, reason: string, detail: string): void => {
  session.inCluster?.ends()
  if (session.client !== null) {
    session.client.post({ _tag: "Close", reasonCode, reason, detail })
    loseConnection(session)
  } else if (session.inbox.messageCount > 0) session.inbox.deliverTo(session.outgoing)
  recordEnd(session, reasonCode, detail)
  conclude(session)
}

/** Ends the session without its will and without giving messages back. Returns the batch of its end. */
export const discard = (session: EndingSession): number => {
  session.lastWill = null
  session.services.observers.ended?.(session, "moved")
  const bytes = storedSizeOf(session.storedLoad)
  session.lazyOutgoing?.release()
  session.lazyOutgoing = null
  setStored(session, 0)
  const batch = session.durable?.end() ?? 0
  if (session.durable !== null) session.services.budget.willFree(bytes)
  conclude(session)
  return batch
}

const conclude = (session: EndingSession): void => {
  charge(session, "nothing")
  session.isFinished = true
  session.stop()
}

/** `leaveRegistry` takes the session out of the registry, and refuses the commands that came too late. */
export const cleanUp = (session: EndingSession, leaveRegistry: () => void): void => {
  // The most important steps come first, because a later step may throw.
  if (!leavesShared(session)) session.durable?.leave()
  session.keptWill?.forget()
  session.movedMessages?.end()
  leaveRegistry()
  session.movedMessages?.runDeferred()
  session.lazyAwaitingPubrel?.close()
  session.services.router.crowded.delete(session)
  session.services.groups.sessionEnded(session)
  session.services.groups.takeBack(session, () => dropMessages(session))
  if (session.subscriptions !== null) {
    session.services.router.removeSubscriber(session, session.subscriptions.keys())
    session.subscriptions = null
    session.chargeReaders()
  }
  publishWill(session)
  cancelTimer(session)
  if (session.isOfClient) session.services.counters.sessions_ended_total++
}

const dropMessages = (session: EndingSession): void => {
  session.durable?.leave()
  if (session.durable !== null) session.services.budget.willFree(storedSizeOf(session.storedLoad))
  session.services.observers.ended?.(session, "session_ended")
  countDropped(session, session.pending, () => session.countPromised())
  setStored(session, 0)
  // Without a store of its own, the session may have records of the queue of a shared group.
  if (session.durable === null) session.lazyOutgoing?.finishRecords()
  session.lazyOutgoing?.release()
}

/**
 * Ends the session in the store at once, because a new session replaces it or an administrator removes it. Returns the
 * batch for which the CONNACK of a new session has to wait.
 */
export const endInStore = (session: EndingSession): number => {
  // If the session has messages of shared subscriptions, it first gives them back. If the broker
  // restarts in between, the store has two sessions of one client, and the later one counts.
  return leavesShared(session) ? 0 : session.durable?.end() ?? 0
}

/** Deliveries of shared subscriptions may be in the store. */
const leavesShared = (session: EndingSession): boolean => {
  if (session.durable === null || session.pending + session.inbox.messageCount === 0) return false
  return session.subscriptions !== null && session.subscriptions.topicFilters().some(isShared)
}
