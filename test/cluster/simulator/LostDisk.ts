// What lay on one disk alone at the moment when that disk was lost. Only this is covered by the excuse "lost disk".
// It reads the rows of the stores.
import { nowhere } from "../../../src/cluster/forward/Entry.ts"
import { messagesOf } from "../../../src/cluster/forward/forwardFrames.ts"
import { outboxEntry, outboxKind, parseOutboxKey } from "../../../src/cluster/forward/outboxRecords.ts"
import { groupOfRow } from "../../../src/broker/session/groups/SubQueue.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import type { Sent } from "./Client.ts"
import type { Machine } from "./Machine.ts"
import { type Stored, storedIn } from "./storedDeliveries.ts"

const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1")

/** The queued packets as text, by the client id of their session or the key of their shared group. */
const queuesOn = ({ disk: { content: { engine } } }: Machine): ReadonlyArray<[string, ReadonlyArray<string>]> =>
  Array.from(engine.sessions.values(), ({ deliveries, row }) => [
    groupOfRow(row) ?? row.clientId,
    Array.from(deliveries.values(), ({ message }) => textOf(engine.messages.get(message).row.packet))
  ])

const recordsOn = ({ disk: { content: { engine } } }: Machine) =>
  [...engine.records.values()].flatMap((rows) => [...rows.values()])
    .map(({ key, kind, value }) => ({ key, kind, text: textOf(value), value }))

/** A row that the peer has acknowledged stays on disk until the next commit, but is not kept any more. */
const keptOn = (machine: Machine, peer: string) => {
  const open = machine.broker?.clusteredNode.routes.forwarder.known(peer)?.entriesAfter(nowhere, Infinity)
  return recordsOn(machine).filter(({ key, kind }) => {
    const row = kind === outboxKind ? parseOutboxKey(key) : undefined
    if (row?.peer !== peer) return false
    return open?.some(({ epoch, sequence }) => epoch === row.position.epoch && sequence === row.position.sequence) ??
      true
  })
}

const topics = new TopicTable({ slots: 256, maximumBytes: 256 })

/** The bytes after the last message of an outbox's row can look like digits, so that row is decoded. */
const payloadsIn = (value: Uint8Array): ReadonlyArray<string> =>
  Array.from(
    messagesOf(outboxEntry(nowhere, value, topics, 0, { nameOf: () => "", numberOf: () => 0 }), topics),
    ({ payload }) => textOf(payload)
  )

/** A record can have several messages. The next PUBLISH begins with a byte that looks like a digit. */
const mentions = ({ kind, text, value }: ReturnType<typeof recordsOn>[number], { payload }: Sent) =>
  text.includes(payload) &&
  (kind === outboxKind
    ? payloadsIn(value).some((one) => one.endsWith(payload))
    : new RegExp(`${payload}(?!\\d(?![^]\\0))`).test(text))

/** An entry of an outbox is either for the shared groups that it names, or for sessions. */
const isFor = ({ text }: { readonly text: string }, receivers: ReadonlyArray<string>) =>
  receivers[0].startsWith("$share/") ? text.includes(receivers[0]) : !text.includes("$share/")

export class LostDisk {
  readonly node: string
  readonly at: number
  private readonly queues: ReturnType<typeof queuesOn>
  private readonly letters: ReadonlyArray<Stored>
  private readonly records: ReturnType<typeof recordsOn>
  private readonly otherQueues: ReturnType<typeof queuesOn>
  /** The messages that other nodes have stored for this one. */
  private readonly kept: ReturnType<typeof recordsOn>
  /** The sessions that were on their way here. No other node can know whether they had arrived. */
  private readonly sentHere: Array<string>

  constructor(machine: Machine, others: ReadonlyArray<Machine>, at: number) {
    this.node = machine.name
    this.at = at
    this.queues = queuesOn(machine)
    this.letters = storedIn(machine.disk.content).filter(({ row }) => row.deadLetters !== undefined)
    this.records = recordsOn(machine)
    this.otherQueues = others.flatMap(queuesOn)
    this.kept = others.flatMap((other) => keptOn(other, machine.name))
    this.sentHere = others.flatMap(({ broker }) => [...broker?.sessions.withDeparting() ?? []])
      .flatMap(({ clientId, move }) => move.sentTo === machine.name ? clientId : [])
  }

  hadSession(clientId: string): boolean {
    return this.queues.some(([owner]) => owner === clientId) || this.sentHere.includes(clientId)
  }

  hadLetter(receiver: string, { payload }: Sent): boolean {
    return this.letters.some((one) => one.receiver === receiver && one.tail.endsWith(payload.trimStart()))
  }

  /** True if a record of a kind with this prefix had the message. */
  hadRecord(prefix: string, sent: Sent): boolean {
    return sent.at <= this.at && this.records.some((record) => record.kind.startsWith(prefix) && mentions(record, sent))
  }

  /** True if the message waited here for one session, or for a group or its members, and on no other disk. */
  hadAlone(receivers: ReadonlyArray<string>, sent: Sent): boolean {
    const isIn = (queues: typeof this.queues) =>
      queues.some(([owner, packets]) => receivers.includes(owner) && packets.some((one) => one.endsWith(sent.payload)))
    const isInOutbox = sent.at <= this.at &&
      this.records.some((record) => record.kind === outboxKind && mentions(record, sent) && isFor(record, receivers))
    const wasHere = isIn(this.queues) || isInOutbox || this.hadRecord("delayed", sent)
    const isKept = this.kept.some((record) => mentions(record, sent) && isFor(record, receivers))
    return wasHere && !isIn(this.otherQueues) && !isKept
  }
}
