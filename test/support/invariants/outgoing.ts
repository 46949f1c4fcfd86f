// Checks the invariants of src/broker/session/outgoing: queue, inflight window, backlog and the memory that they share.
import { ExchangeState } from "../../../src/broker/session/outgoing/InflightWindow.ts"
import { deliveryOverhead, messageOverhead, sizeOf } from "../../../src/broker/session/outgoing/MemoryHolder.ts"
import { rule, same, sum } from "./rule.ts"

const messagesOf = (deliveries) => deliveries.map(({ message }) => message).filter((message) => message !== null)

const checkQueue = (queue) => {
  const waiting = queue.toArray()
  same(queue.size, waiting.length, "the length of a queue")
  same(queue.bytes, sum(messagesOf(waiting), sizeOf), "the size of a queue")
  const qos0 = waiting.filter(({ message, route }) => message.qos === 0 || route.qos === 0)
  same(queue.qos0Size, qos0.length, "the number of QoS 0 messages in a queue")
  same(queue.qos0Bytes, sum(messagesOf(qos0), sizeOf), "the size of the QoS 0 messages in a queue")
  rule(queue.size <= queue.capacity, "queue.capacity holds")
  rule(queue.bytes <= queue.maxBytes || queue.size === 1, "queue.max_bytes holds")
  return waiting
}

const checkExchanges = ({ connection, inflight, outstanding }) => {
  const entries = [...inflight.unordered()]
  same(inflight.size, entries.length, "the number of exchanges")
  same(inflight.bytes, sum(messagesOf(entries), sizeOf), "the size of an inflight window")
  for (const entry of entries) {
    rule(inflight.get(entry.packetIdentifier) === entry, "a packet identifier names one exchange")
    rule(
      (entry.message === null) === (entry.state === ExchangeState.AwaitingPubcomp),
      "an exchange keeps its message until PUBACK or PUBREC, and no longer"
    )
  }
  if (connection !== null) {
    const sent = entries.filter((entry) => entry.sent)
    same(outstanding, sent.length, "the number of unacknowledged messages")
    rule(messagesOf(sent).length <= connection.receiveMaximum, "Receive Maximum holds")
  }
  return entries
}

const checkBacklog = (backlog) => {
  same(backlog.heldBytes, sum(messagesOf(backlog.fresh), sizeOf), "the memory of a backlog")
  rule(backlog.fresh.every(({ record }) => record.sequence > backlog.last), "new deliveries follow those on disk")
  return backlog.fresh
}

/** Returns the messages that the session has in memory. */
export const checkOutgoing = ({ backlog, exchanges, queue }) => {
  const waiting = [...checkQueue(queue), ...backlog === null ? [] : checkBacklog(backlog)]
  const sequences = waiting.flatMap(({ record }) => record?.sequence ?? [])
  rule(sequences.every((one, at) => at === 0 || sequences[at - 1] < one), "stored deliveries wait in their order")
  const all = [...checkExchanges(exchanges), ...waiting]
  rule(all.every(({ record }) => record?.done !== true), "the store keeps each unfinished delivery")
  return messagesOf(all)
}

/** `held` has a message once for each delivery, from all sessions that use this memory. */
export const checkQueuedMemory = (memory, held): void => {
  const holders = new Map()
  for (const message of held) holders.set(message, (holders.get(message) ?? 0) + 1)
  for (const [message, count] of holders) same(message.holders, count, "the number of holders of a message")
  const bytes = sum([...holders.keys()], sizeOf) + holders.size * messageOverhead + held.length * deliveryOverhead
  same(memory.used, bytes + sum([...memory.holders], ({ overhead = 0 }) => overhead), "the memory of queued messages")
}

/** The sub-queues in the queues of all shared groups. */
export const subQueuesOf = (groups) => [...groups.values()].flatMap(({ subQueues }) => subQueues.all)
