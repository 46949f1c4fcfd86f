// Finds the messages of one queue for an administrator, and deletes some of them. Plain code, called in the turn of the
// queue's owner. Stored messages move between memory and disk, so the store gives their order. All others are numbered
// when they are first seen.
//
//   a message in flight    its client is connected    its client is away
//   QoS 1                  stays                      is deleted
//   QoS 2                  stays                      is deleted, and the client gets PUBREL to free the identifier
import { firstWhere } from "../../../base/std/SortedMap.ts"
import type { Message } from "../../../mqtt/Message.ts"
import { DurableDelivery } from "../../../store/DurableDelivery.ts"
import { DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import { storedMessage } from "./Backlog.ts"
import type { InflightEntry } from "./InflightWindow.ts"
import type { Outgoing } from "./Outgoing.ts"
import type { QueuedDelivery } from "./OutgoingQueue.ts"

/** The number of the last stored message, and that of the last message that is only in memory. */
export interface Position {
  readonly stored: number
  readonly memory: number
}

export interface WaitingMessage {
  readonly kind: keyof Position
  /** It ascends within its kind. */
  readonly number: number
  readonly message: Message
  readonly qos: number
  readonly isInFlight: boolean
  readonly place:
    | { readonly _tag: "Queue"; readonly delivery: QueuedDelivery }
    | { readonly _tag: "Window"; readonly entry: InflightEntry }
    | { readonly _tag: "Disk"; readonly row: StoredDelivery }
}

/** Some messages in their order. `last` is the number that the next part follows. */
interface Part {
  readonly messages: ReadonlyArray<WaitingMessage>
  readonly last: number
  readonly hasMore: boolean
}

const numbers = new WeakMap<QueuedDelivery, number>()
/** Messages in flight come first. Their numbers are their `order`. */
let lastNumber = 2 ** 40

const numberOf = (delivery: QueuedDelivery): number => {
  if (!numbers.has(delivery)) numbers.set(delivery, ++lastNumber)
  return numbers.get(delivery) ?? lastNumber
}

const inQueue = (kind: keyof Position, number: number, delivery: QueuedDelivery): WaitingMessage => {
  const { message, route } = delivery
  const qos = Math.min(message.qos, route.qos)
  return { kind, number, message, qos, isInFlight: false, place: { _tag: "Queue", delivery } }
}

/** After PUBREC the client has the message. */
const inWindow = (kind: keyof Position, number: number, entry: InflightEntry): ReadonlyArray<WaitingMessage> => {
  const { message, qos } = entry
  return message === null ? [] : [{ kind, number, message, qos, isInFlight: true, place: { _tag: "Window", entry } }]
}

/** A session without a store may have records of a shared group. */
const isStored = ({ durable }: Outgoing, record: DurableDelivery | null): record is DurableDelivery =>
  record !== null && record.session === durable?.number

const storedPart = (outgoing: Outgoing, rows: ReadonlyArray<StoredDelivery>): ReadonlyArray<WaitingMessage> => {
  const { backlog, inflight, services, session, withheld } = outgoing
  const [first, last] = [rows[0]?.sequence ?? Infinity, rows.at(-1)?.sequence ?? 0]
  const isWanted = (record: DurableDelivery | null): record is DurableDelivery =>
    isStored(outgoing, record) && first <= record.sequence && record.sequence <= last
  const held: Array<WaitingMessage> = []
  for (const one of outgoing.queuedInMemory()) {
    if (isWanted(one.record)) held.push(inQueue("stored", one.record.sequence, one))
  }
  for (const one of inflight.unordered()) {
    if (isWanted(one.record)) held.push(...inWindow("stored", one.record.sequence, one))
  }
  const inMemory = new Map(held.map((one) => [one.number, one]))
  backlog?.leaveFreshOnDisk()
  return rows.flatMap((row): WaitingMessage | ReadonlyArray<WaitingMessage> => {
    if (backlog?.has(row) !== true && withheld?.has(row) !== true) return inMemory.get(row.sequence) ?? []
    const isInFlight = row.state !== DeliveryState.Queued && session.isSubQueue !== true
    if (isInFlight && row.state === DeliveryState.AwaitingPubcomp) return []
    const message = storedMessage(row, session.clientId, services)
    if (message === undefined) return []
    return { kind: "stored", number: row.sequence, message, qos: row.qos, isInFlight, place: { _tag: "Disk", row } }
  })
}

const memoryPart = (outgoing: Outgoing, after: number, limit: number): Part => {
  const sent = outgoing.inflight.inOrder().filter(({ order, record }) => order > after && !isStored(outgoing, record))
  const queued = outgoing.queuedInMemory().filter(({ record }) => !isStored(outgoing, record))
  const from = firstWhere(queued, (delivery) => (numbers.get(delivery) ?? Number.MAX_SAFE_INTEGER) > after)
  const messages = [
    ...sent.flatMap((entry) => inWindow("memory", entry.order, entry)),
    ...queued.slice(from, from + limit).map((delivery) => inQueue("memory", numberOf(delivery), delivery))
  ]
  return { messages, last: messages.at(-1)?.number ?? after, hasMore: from + limit < queued.length }
}

/**
 * Returns the next messages after a position, oldest first, and the position after them. It is null at the end.
 * `page` has the next rows of the store. `limit` applies to the messages that are only in memory.
 */
export const waitingMessages = (
  outgoing: Outgoing,
  after: Position,
  page: { readonly rows: ReadonlyArray<StoredDelivery>; readonly hasMore: boolean },
  limit: number
): { readonly messages: ReadonlyArray<WaitingMessage>; readonly next: Position | null } => {
  const last = page.rows.at(-1)?.sequence ?? after.stored
  const parts: Record<keyof Position, Part> = {
    stored: { messages: storedPart(outgoing, page.rows), last, hasMore: page.hasMore },
    memory: memoryPart(outgoing, after.memory, limit)
  }
  const taken = { stored: 0, memory: 0 }
  const messages: Array<WaitingMessage> = []
  for (;;) {
    const [stored, memory] = [parts.stored.messages[taken.stored], parts.memory.messages[taken.memory]]
    if ((stored === undefined && page.hasMore) || (memory === undefined && parts.memory.hasMore)) break
    const isLater = stored === undefined || (memory?.message.receivedAt ?? Infinity) < stored.message.receivedAt
    const oldest = isLater ? memory : stored
    if (oldest === undefined) return { messages, next: null }
    messages.push(oldest)
    taken[oldest.kind]++
  }
  const reached = (kind: keyof Position) => {
    const { last, messages } = parts[kind]
    return taken[kind] === messages.length ? last : messages[taken[kind] - 1]?.number ?? after[kind]
  }
  return { messages, next: { stored: reached("stored"), memory: reached("memory") } }
}

export const isDeletable = ({ connection }: Outgoing, { isInFlight }: WaitingMessage): boolean =>
  !isInFlight || connection === null

/** The messages must have been found in this turn, in a page that the backlog counts as current. */
export const deleteWaiting = (
  outgoing: Outgoing,
  messages: ReadonlyArray<WaitingMessage>,
  event: "cancelled" | "deleted" = "deleted"
): void => {
  const { backlog, exchanges, queue, services: { counters, journal, memory }, withheld } = outgoing
  const queued = new Set<QueuedDelivery>()
  for (const { isInFlight, message, place, qos } of messages) {
    const via = place._tag === "Disk" ? place.row : (place._tag === "Queue" ? place.delivery : place.entry).route
    if (via !== null) outgoing.drops.track(message, via, event)
    const needsPubrel = isInFlight && qos === 2
    if (place._tag === "Queue") queued.add(place.delivery)
    else if (place._tag === "Window") {
      const { entry, entry: { packetIdentifier, record } } = place
      if (!needsPubrel) outgoing.forget(record)
      else if (record !== null) entry.batch = journal.exchange(record, DeliveryState.AwaitingPubcomp, packetIdentifier)
      exchanges.abandon(entry)
    } else if (needsPubrel) {
      journal.exchange(DurableDelivery.stored(place.row), DeliveryState.AwaitingPubcomp, place.row.packetIdentifier)
      backlog?.outdatePages()
    } else {
      journal.done(DurableDelivery.stored(place.row))
      if (withheld?.has(place.row) === true) withheld.remove(place.row)
      else backlog?.remove(place.row)
    }
  }
  for (const list of queued.size > 0 ? [queue, withheld?.inMemory] : []) {
    for (const { record } of list?.removeWhere((one) => queued.has(one)) ?? []) outgoing.forget(record)
  }
  counters.deliveries_deleted_total += messages.length
  outgoing.settle()
  memory.backpressure.resume(outgoing)
  outgoing.wake()
}
