// Compares what the publishers sent with what each receiver got, and with the losses that the operator was told by mail.
// It is a pure function.
import { increment, sumOf } from "../../../src/base/std/collections.ts"

export interface Message {
  /** Empty for the operator's own messages. */
  readonly tenant: string
  readonly publisher: string
  /** Without the tenant's mount point. */
  readonly topic: string
  /** No two messages have the same. */
  readonly payload: string
  readonly qos: 1 | 2
  state: "open" | "acknowledged" | "refused"
  /** These receivers may get it twice with QoS 2, because they or its publisher got a new session while it was under way. */
  mayRepeatFor?: ReadonlyArray<string>
}

export interface Receiver {
  /** As the subject of an alert has it. */
  readonly name: string
  /** Empty for the operator's receivers, which may see all tenants. */
  readonly tenant: string
  readonly qos: 1 | 2
  /** With repetitions. */
  readonly payloads: ReadonlyArray<string>
  readonly wants: (message: Message) => boolean
  /** The index of the first message that was published after all nodes knew this receiver. */
  owedFrom: number
}

export interface ToldLoss {
  readonly subject: string
  readonly count: number
}

export interface Findings {
  /** Acknowledged and missing, and the alerts name fewer messages for this receiver. */
  readonly lost: ReadonlyArray<string>
  /** QoS 2 from end to end, and came more than once. */
  readonly doubled: ReadonlyArray<string>
  /** A tenant got a message from outside. */
  readonly foreign: ReadonlyArray<string>
  /** Nobody has published this payload for this receiver. A changed payload is stray, and its original is lost. */
  readonly stray: ReadonlyArray<string>
  /** An alert names a loss, but its subject misses nothing. */
  readonly falseAlarms: ReadonlyArray<string>
}

export const missingAt = (receiver: Receiver, messages: ReadonlyArray<Message>): ReadonlyArray<Message> => {
  const got = new Set(receiver.payloads)
  return messages.slice(receiver.owedFrom)
    .filter((message) => message.state === "acknowledged" && receiver.wants(message) && !got.has(message.payload))
}

/** The number of lost messages that the alerts name for this receiver. */
export const toldFor = ({ name }: Receiver, losses: ReadonlyArray<ToldLoss>): number =>
  sumOf(losses, ({ count, subject }) => subject === name ? count : 0)

/** Only the messages before the index `until` have to be there. Later ones may be on their way. */
export const count = (
  { losses, messages, receivers, until = messages.length }: {
    readonly messages: ReadonlyArray<Message>
    readonly until?: number
    readonly receivers: ReadonlyArray<Receiver>
    readonly losses: ReadonlyArray<ToldLoss>
  }
): Findings => {
  const [lost, doubled, foreign, stray]: [Array<string>, Array<string>, Array<string>, Array<string>] = [[], [], [], []]
  const known = new Map(messages.map((message) => [message.payload, message]))
  const losers = new Set<string>()
  for (const receiver of receivers) {
    const { name, payloads, qos, tenant, wants } = receiver
    const missing = missingAt(receiver, messages.slice(0, until))
    const told = toldFor(receiver, losses)
    if (missing.length > 0) losers.add(name)
    if (missing.length > told) { for (const { payload } of missing) lost.push(`${name}: ${payload}`) }
    const seen = new Set<string>()
    for (const payload of payloads) {
      const message = known.get(payload)
      if (message !== undefined && tenant !== "" && message.tenant !== tenant) foreign.push(`${name}: ${payload}`)
      else if (message === undefined || !wants(message)) stray.push(`${name}: ${payload}`)
      else if (seen.has(payload) && qos === 2 && message.qos === 2 && !message.mayRepeatFor?.includes(name)) {
        doubled.push(`${name}: ${payload}`)
      }
      seen.add(payload)
    }
  }
  const falseAlarms = losses.map(({ subject }) => subject).filter((subject) => !losers.has(subject))
  return { lost, doubled, foreign, stray, falseAlarms }
}

const copiesAt = ({ payloads }: Receiver): ReadonlyMap<string, number> => {
  const copies = new Map<string, number>()
  for (const payload of payloads) increment(copies, payload)
  return copies
}

/**
 * The copies that `witness`, which subscribes to all topics, has got and `loser` has not. An alert counts them all,
 * although only those in `lost` were promised.
 */
export const droppedCopies = (loser: Receiver, witness: Receiver, messages: ReadonlyArray<Message>) => {
  const [got, all] = [copiesAt(loser), copiesAt(witness)]
  const dropped = { lost: missingAt(loser, messages).length, unacknowledged: 0, duplicates: 0 }
  for (const { payload, state } of messages.slice(loser.owedFrom).filter(loser.wants)) {
    const copies = all.get(payload) ?? 0
    if (copies > 0 && !got.has(payload) && state !== "acknowledged") dropped.unacknowledged++
    dropped.duplicates += Math.max(0, copies - (got.get(payload) ?? 1))
  }
  return dropped
}
