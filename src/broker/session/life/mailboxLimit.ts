// The limit of a session's inbox, and the report of a message that exceeds it. It runs in the turn of the publisher.
import { trackRefusal } from "../../../metrics/DeliveryTracker.ts"
import { dropReasons } from "../../../metrics/dropReasons.ts"
import { raisedBeside } from "../../../metrics/generalAlerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { Route } from "../../router/Route.ts"
import { queueFull } from "../alerts.ts"
import type { MovingSession } from "../move/SessionMove.ts"
import { costOf, sizeOf } from "../outgoing/MemoryHolder.ts"
import { burstCapacity } from "../outgoing/queueCapacity.ts"
import { countDrop } from "../outgoing/ZoneDrops.ts"
import { reportDrops } from "../reportDrops.ts"

interface CrowdedSession extends MovingSession {
  wakeNext(): void
}

const isHolding = ({ awaitsConnack, movedMessages }: CrowdedSession): boolean =>
  movedMessages?.holdsInbox === true || awaitsConnack

export const inboxLimit = (session: CrowdedSession, message: Message): number => {
  const { memory, settings: { queue, session: { mailboxCapacity } } } = session.services
  // The ledger does not see the inbox. So it gets as many messages of this size as would fit into the ledger.
  const held = queue.capacity || Math.min(burstCapacity, memory.limit / costOf(sizeOf(message), 1))
  return Math.max(mailboxCapacity * 2, isHolding(session) ? held : burstCapacity)
}

/**
 * The inbox has reached `session.mailbox_capacity`. The session runs next, before any other sender gets a turn.
 * A sender cannot stop within its batch, such as the frames of a link. So the inbox takes a whole burst, and leaves
 * the decision to the queue. During a move and before CONNACK it serves as the queue, and holds as many messages.
 * Returns false if the message is dropped. That concerns only messages whose publishers could not be refused.
 */
export const makesRoom = (session: CrowdedSession, message: Message, route: Route, waiting: number): boolean => {
  const { counters, log, observers, router, settings: { session: { mailboxCapacity } } } = session.services
  router.crowded.add(session)
  if (waiting < inboxLimit(session, message)) {
    if (waiting === mailboxCapacity) session.wakeNext()
    return true
  }
  if (!message.topicName.isSystem) {
    counters.deliveries_dropped_mailbox_full_total++
    const qos = Math.min(message.qos, route.qos)
    reportDrops(session.services, session, { kind: queueFull, qos, reason: dropReasons.mailbox_full })
  }
  countDrop(session.services.drops, "mailbox_full")
  trackRefusal(observers, session, message, route, "mailbox_full")
  const limit = isHolding(session) ? "queue.capacity" : "session.mailbox_capacity"
  log.warning("mailbox of a session full: message dropped", {
    client_id: session.clientId,
    topic: message.topic,
    limit
  }, raisedBeside)
  log.history.record(session.clientId, { event: "messages_dropped", reason: "the mailbox is full", by: limit })
  return false
}
