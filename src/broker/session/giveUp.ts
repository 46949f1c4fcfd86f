// The one way in which the broker gives up a stored delivery that has not expired or overflowed. The delivery becomes a
// dead letter if a keeper takes it. A single one is copied. An ended queue stays in the store under a new row, so none of
// its messages is read or written.
// Invariant: the batch that ends a delivery or a queue also has its dead letters.
import { ruleZone } from "../../config/sessionIds.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { DurableDelivery } from "../../store/DurableDelivery.ts"
import type { DeadLettersRow, SessionRow, StoredSession } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { storedSize } from "../../store/storedMessage.ts"

/** The store has these names. */
export type GiveUpReason =
  | "clean_start"
  | "session_expired"
  | "session_crashed"
  | "session_conflict"
  | "group_ended"
  | "job_failed"
  | "rejected"
  | "too_large"
  | "withheld"
  | "not_sendable"

/** The receiver and the user of a delivery. `receiver` is a session id, a queue name or the key of a group. */
export type Addressee =
  & Pick<DeadLettersRow, "isGroup" | "receiver">
  & Pick<SessionRow, "owner" | "userEpoch" | "userName">

/** Takes the row of a client's session, or that of dead letters. */
export const addresseeOf = (
  { clientId, deadLetters, owner, userEpoch, userName }: Omit<SessionRow, "session">
): Addressee => ({
  receiver: deadLetters?.receiver ?? clientId,
  ...deadLetters?.isGroup === true && { isGroup: true },
  ...owner !== undefined && { owner },
  ...userName !== undefined && { userName },
  ...userEpoch !== undefined && { userEpoch }
})

/** `owner` is that of a member. */
export const groupAddressee = (key: string, owner = ""): Addressee => ({
  receiver: key,
  isGroup: true,
  ...owner !== "" && { owner }
})

export interface GivenUp {
  readonly message: Message
  readonly qos: number
  readonly retain: boolean
  readonly topicFilter: string
  /** True if the receiver may have the message all the same. */
  readonly isDoubtful?: boolean
}

export type DeadLetterQueue = Pick<StoredSession, "lastSequence" | "pending" | "pendingBytes" | "row">

export interface DeadLetterKeeper {
  readonly isKeeping: boolean
  /** Takes a queue of dead letters from the store, at the start of the node. */
  restore(queue: DeadLetterQueue): void
  /** Takes a queue that has just ended. */
  adopt(queue: DeadLetterQueue): void
  /** Records a copy of the delivery in the open batch. */
  add(addressee: Addressee, reason: GiveUpReason, delivery: GivenUp): void
  /** Remembers the messages that the sessions of this node have sent on the topics of `queue.latest_only`. */
  readonly sent: {
    /** The time of the newest message, or -Infinity. */
    newestAt(sessionId: string, topic: string): number
    /** False if `newestAt` may lack a newer message of this topic. */
    knowsAllAfter(message: Message): boolean
  }
}

export interface GiveUpServices {
  readonly deadLetters: { keeper: DeadLetterKeeper | null }
  readonly journal: Journal
  readonly scheduler: { readonly now: number }
}

const zone = ruleZone("$dead_letters")

/** Its id is that of a message rule, so that no client can open it. */
export const deadLettersRow = (
  session: number,
  { isGroup, receiver, ...user }: Addressee,
  details: Pick<DeadLettersRow, "at" | "isDoubtful" | "reason">
): SessionRow => ({
  session,
  clientId: `${zone} ${session}`,
  zone,
  expiryMillis: Infinity,
  expiresAt: Infinity,
  connected: false,
  will: null,
  ...user,
  deadLetters: { receiver, ...isGroup === true && { isGroup }, ...details }
})

const isOwed = ({ scheduler }: GiveUpServices, message: Message): boolean =>
  !message.topicName.isSystem && !message.isExpired(scheduler.now)

/** Returns true if the delivery is a dead letter now. In either case the caller ends the delivery in this turn. */
export const giveUp = (
  services: GiveUpServices,
  addressee: Addressee,
  reason: GiveUpReason,
  delivery: GivenUp
): boolean => {
  const { keeper } = services.deadLetters
  if (keeper?.isKeeping !== true || delivery.qos === 0 || !isOwed(services, delivery.message)) return false
  keeper.add(addressee, reason, delivery)
  return true
}

// --- ended queues ----------------------------------------------------------------------------------------------------

/** "deleted": an operator has ended the session, or it is the copy of one that has ended elsewhere. */
export type Fate = { readonly reason: GiveUpReason; readonly isDoubtful?: true } | "deleted"

/** A field would make each session larger. */
const fates = new WeakMap<object, Fate>()

/** The first fate of a session holds. */
export const noteFate = (session: object, fate: Fate | undefined): void => {
  if (fate !== undefined && !fates.has(session)) fates.set(session, fate)
}

export const fateOf = (session: object): Fate | undefined => fates.get(session)

/** The deliveries of a queue that are in memory. The message of one is null after its PUBREC. */
export type HeldDeliveries = Iterable<{ readonly message: Message | null; readonly record: DurableDelivery | null }>

export interface EndedQueue {
  readonly row: SessionRow
  readonly lastSequence: number
  readonly onDisk: { readonly messages: number; readonly bytes: number }
  readonly held: HeldDeliveries
}

/** The journal has `row` in place of the queue's own one. */
export const giveUpQueue = (services: GiveUpServices, { held, lastSequence, onDisk, row }: EndedQueue): void => {
  let { bytes: pendingBytes, messages: pending } = onDisk
  for (const { message, record } of held) {
    if (record?.session !== row.session || record.done) continue
    if (message === null || record.recorded.withdrawn || !isOwed(services, message)) services.journal.done(record)
    else {
      pending++
      pendingBytes += storedSize(message)
    }
  }
  services.deadLetters.keeper?.adopt({ row, lastSequence, pending, pendingBytes })
}
