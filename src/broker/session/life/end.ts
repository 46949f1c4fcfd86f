// The end of a session: what it gives back, drops and deletes. `terminate` and `discard` stop the actor, whose finalizer
// then calls `cleanUp`.
import { ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { SessionRow } from "../../../store/Engine.ts"
import { isShared } from "../../router/Subscription.ts"
import type { AwaitingPubrel } from "../AwaitingPubrel.ts"
import { charge, setStored } from "../charges.ts"
import { expiryOf } from "../doubt/sessionEnd.ts"
import {
  type Addressee,
  deadLettersRow,
  type Fate,
  fateOf,
  giveUpQueue,
  type GiveUpReason,
  noteFate
} from "../giveUp.ts"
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
  readonly addressee: Addressee
  stop(): void
}

/**
 * Ends the session and removes its subscriptions. A waiting will is published [MQTT5-3.1.2-8]. Messages of shared
 * subscriptions go back to their groups.
 */
export const terminate = (session: EndingSession, reasonCode: number, reason: string, detail: string): void => {
  noteFate(session, fateAtEnd(session, reasonCode))
  session.inCluster?.ends()
  if (session.client !== null) {
    session.client.post({ _tag: "Close", reasonCode, reason, detail })
    loseConnection(session)
  } else if (session.inbox.messageCount > 0) session.inbox.deliverTo(session.outgoing)
  recordEnd(session, reasonCode, detail)
  conclude(session)
}

const fateAtEnd = (session: EndingSession, reasonCode: number): Fate | undefined => {
  // An administrator calls `endInStore` first. Without that, the fiber of the session was interrupted.
  if (session.hasCrashedOut || reasonCode === ReasonCode.AdministrativeAction) {
    return fateFor(session, "session_crashed")
  }
  if (reasonCode === ReasonCode.SessionTakenOver) return fateFor(session, "clean_start")
  return expiryOf(session) <= session.services.scheduler.now ? fateFor(session, "session_expired") : undefined
}

/** Undefined if the session was meant to end with its connection. */
const fateFor = (session: EndingSession, reason: GiveUpReason): Fate | undefined => {
  if (session.durable === null || session.expiryMillis === 0) return undefined
  if (session.movedMessages?.isLingering === true) return "deleted"
  const move = session.inCluster
  return move !== null && (move.isLeaving || move.isOutdated || move.mayBeCopy)
    ? { reason, isDoubtful: true }
    : { reason }
}

/** The rows under which the store keeps the queues of ended sessions. */
const keptRows = new WeakMap<EndingSession, SessionRow>()

/** Replaces the session's row by one of dead letters, if its fate says so. Returns false if it changes nothing. */
const keepsQueue = (session: EndingSession, subscriptions = session.subscriptions): boolean => {
  const { durable, services: { deadLetters, scheduler } } = session
  if (durable === null || durable.isOver || session.pending + session.inbox.messageCount === 0) return false
  const fate = fateOf(session)
  if (typeof fate !== "object" || deadLetters.keeper?.isKeeping !== true) return false
  const row = deadLettersRow(durable.number, session.addressee, { ...fate, at: Math.floor(scheduler.now) })
  keptRows.set(session, row)
  durable.replaceWith(row, subscriptions?.topicFilters())
  return true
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
  if (!leavesShared(session) && !keepsQueue(session)) session.durable?.leave()
  session.keptWill?.forget()
  session.movedMessages?.end()
  leaveRegistry()
  session.movedMessages?.runDeferred()
  session.lazyAwaitingPubrel?.close()
  session.services.router.crowded.delete(session)
  session.services.groups.sessionEnded(session)
  const { subscriptions } = session
  session.services.groups.takeBack(session, () => dropMessages(session, subscriptions))
  if (session.subscriptions !== null) {
    session.services.router.removeSubscriber(session, session.subscriptions.keys())
    session.subscriptions = null
    session.chargeReaders()
  }
  publishWill(session)
  cancelTimer(session)
  if (session.isOfClient) session.services.counters.sessions_ended_total++
}

/** The session may have given up its `subscriptions` by now, but the store still has them. */
const dropMessages = (session: EndingSession, subscriptions: Subscriptions | null): void => {
  const { durable, inbox, lazyOutgoing: outgoing, services, storedLoad } = session
  if (!keepsQueue(session, subscriptions)) durable?.leave()
  const row = keptRows.get(session)
  if (durable !== null && row !== undefined) {
    const { bytes, messages } = outgoing?.onDisk ??
      { messages: storedLoad.storedMessages, bytes: storedLoad.storedBytes }
    const onDisk = { bytes, messages: messages + inbox.sequences.length }
    giveUpQueue(services, { row, lastSequence: durable.lastSequence, onDisk, held: outgoing?.held ?? [] })
  } else if (durable !== null) services.budget.willFree(storedSizeOf(storedLoad))
  session.services.observers.ended?.(session, "session_ended")
  countDropped(session, session.pending, () => session.countPromised())
  setStored(session, 0)
  // Without a store of its own, the session may have records of the queue of a shared group.
  if (durable === null) outgoing?.finishLoans(fateOf(session) !== "deleted")
  outgoing?.release()
}

/**
 * Ends the session in the store at once, because a new session replaces it or an administrator removes it. Returns the
 * batch for which the CONNACK of a new session has to wait.
 */
export const endInStore = (session: EndingSession, by: "new session" | "administrator"): number => {
  if (!session.isFinished) noteFate(session, by === "administrator" ? "deleted" : fateFor(session, "clean_start"))
  // If the session has messages of shared subscriptions, it first gives them back. If the broker
  // restarts in between, the store has two sessions of one client, and the later one counts.
  if (leavesShared(session)) return 0
  keepsQueue(session)
  return session.durable?.end() ?? 0
}

/** Deliveries of shared subscriptions may be in the store. */
const leavesShared = (session: EndingSession): boolean => {
  if (session.durable === null || session.pending + session.inbox.messageCount === 0) return false
  return session.subscriptions !== null && session.subscriptions.topicFilters().some(isShared)
}
