// The messages of this node that wait for their time, in memory and in the store. Plain state: publishers add to it, and
// DelayedPublisher.ts takes the messages that are due. Operators cancel them, and a node that leaves hands them over.
// Invariants: a message and its record come and go in the same turn. The limits refuse only new messages, never those
// that were acknowledged before, here or on another node.
import { randomInt } from "node:crypto"
import type { Effect } from "effect"
import { nobodyKnown } from "../../access/rules/Rule.ts"
import type { DelayedSettings } from "../../config/sections/delayed.ts"
import { shownId } from "../../config/sessionIds.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Message, Recorded } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import { errorMessage } from "../../platform/errors.ts"
import { Ranking } from "../../platform/Ranking.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { type PublishResult, refusedWith, unstorable } from "../publish.ts"
import type { Source } from "../Source.ts"
import { subjectText } from "../storedSubject.ts"
import { delayedKind, DelayedMessage, isDueBefore } from "./DelayedMessage.ts"

export interface DelayedMessagesParts {
  readonly journal: Journal
  readonly topics: TopicTable
  readonly counters: Counters
  readonly log: EventLog
}

interface Usage {
  readonly messages: number
  readonly bytes: number
}

const unused: Usage = { messages: 0, bytes: 0 }
const accepted = refusedWith(ReasonCode.Success)

/** A client can choose any number of client ids, so its checked user name counts if it has one. */
const shareOf = ({ message, userName }: DelayedMessage): string =>
  userName === undefined ? `client ${message.publisher}` : `user ${userName}`

/** Writes a number so that the order of the texts is that of the numbers. */
const digits = (value: number, length: number): string => (value % 36 ** length).toString(36).padStart(length, "0")

export class DelayedMessages {
  settings: DelayedSettings
  bytes = 0
  /** Called when a message has been added. */
  onAdded = (): void => {}
  private readonly parts: DelayedMessagesParts
  private readonly byId = new Map<string, DelayedMessage>()
  private readonly order = new Ranking<DelayedMessage>(isDueBefore)
  private readonly shares = new Map<string, Usage>()
  /** The publishers of these messages may still be refused, if the store fails. */
  private unconfirmed: Array<{ readonly delayed: DelayedMessage; readonly recorded: Recorded }> = []
  /** Makes the ids of this process differ from those of other nodes. */
  private readonly idEnding = digits(randomInt(36 ** 6), 6)
  private serial = 0

  constructor(parts: DelayedMessagesParts, settings: DelayedSettings) {
    this.parts = parts
    this.settings = settings
  }

  get size(): number {
    return this.byId.size
  }

  /** The next message that is due, without those that are taken. */
  get first(): DelayedMessage | undefined {
    return this.order.first
  }

  countDue(now: number): number {
    let count = 0
    for (const { dueAt } of this.byId.values()) if (dueAt <= now) count++
    return count
  }

  get(id: string): DelayedMessage | undefined {
    return this.byId.get(id)
  }

  values(): Iterable<DelayedMessage> {
    return this.byId.values()
  }

  /** The last step of `publish` for a delayed message. */
  keep(message: Message, { mountpoint, permissions }: Source, dueAt: number): PublishResult {
    const { counters, journal } = this.parts
    const subject = permissions === null ? undefined : permissions.subject ?? nobodyKnown(shownId(message.publisher))
    const by = subject && subjectText(subject, mountpoint, message)
    const id = digits(Math.floor(message.receivedAt), 9) + digits(++this.serial, 5) + this.idEnding
    const delayed = new DelayedMessage(id, dueAt, message, by)
    const limit = this.limitFor(delayed)
    if (limit !== undefined) return this.refuse(delayed, limit)
    counters.messages_delayed_total++
    this.add(delayed)
    if (message.qos === 0) {
      journal.putRecordLazily(delayedKind, id, delayed.toRecord())
      return accepted
    }
    const batch = delayed.batch = journal.putRecord(delayedKind, id, delayed.toRecord())
    const recorded = { batch, number: 0, users: 1, withdrawn: false }
    this.unconfirmed.push({ delayed, recorded })
    return { ...accepted, batch, recorded }
  }

  /** Takes a record of the own store. A damaged one stays there. */
  restore(engine: Engine, onUnreadable: (row: RecordRow) => void): Effect.Effect<void, StoreFailure>
  restore(id: string, record: Uint8Array): void
  restore(
    id: string | Engine,
    record: Uint8Array | ((row: RecordRow) => void)
  ): Effect.Effect<void, StoreFailure> | void {
    if (typeof id !== "string") return eachRecord(id, delayedKind, ({ key, value }) => this.restore(key, value))
    if (typeof record === "function") return
    const { log, topics } = this.parts
    try {
      this.add(DelayedMessage.read(id, record, topics))
    } catch (error) {
      log.error("store: a delayed message cannot be read and will not be published", {
        id,
        reason: errorMessage(error)
      })
    }
  }

  /** Takes a message of a node that leaves. */
  inherit(delayed: DelayedMessage): void {
    if (this.byId.has(delayed.id)) return
    this.add(delayed)
    delayed.batch = this.parts.journal.putRecord(delayedKind, delayed.id, delayed.toRecord())
  }

  /** The message stays here and in the store, but it is not `first` any more. */
  take(delayed: DelayedMessage): void {
    this.order.delete(delayed)
  }

  giveBack(delayed: DelayedMessage): void {
    delayed.isLeaving = false
    if (this.has(delayed)) this.order.update(delayed)
  }

  has(delayed: DelayedMessage): boolean {
    return this.byId.get(delayed.id) === delayed
  }

  /** Returns false if it is too late. */
  cancel(delayed: DelayedMessage): boolean {
    if (delayed.isLeaving || !this.has(delayed)) return false
    this.parts.counters.delayed_cancelled_total++
    this.remove(delayed)
    return true
  }

  remove(delayed: DelayedMessage): void {
    if (!this.has(delayed)) return
    this.byId.delete(delayed.id)
    this.order.delete(delayed)
    this.count(delayed, -1)
    this.parts.journal.deleteRecord(delayedKind, delayed.id)
  }

  /** Removes the messages whose publishers were refused because the store failed. They will send them again. */
  removeWithdrawn(): void {
    const { committed } = this.parts.journal
    this.unconfirmed = this.unconfirmed.filter(({ delayed, recorded }) => {
      if (recorded.withdrawn) this.remove(delayed)
      return !recorded.withdrawn && recorded.batch > committed
    })
  }

  private add(delayed: DelayedMessage): void {
    this.byId.set(delayed.id, delayed)
    this.order.update(delayed)
    this.count(delayed, 1)
    this.onAdded()
  }

  private count(delayed: DelayedMessage, sign: 1 | -1): void {
    const share = shareOf(delayed)
    const { bytes, messages } = this.shares.get(share) ?? unused
    this.bytes += sign * delayed.bytes
    if (messages + sign === 0) this.shares.delete(share)
    else this.shares.set(share, { messages: messages + sign, bytes: bytes + sign * delayed.bytes })
  }

  /** Returns the limit that the message would exceed. */
  private limitFor(delayed: DelayedMessage): string | undefined {
    const { parts: { journal }, settings } = this
    const own = this.shares.get(shareOf(delayed)) ?? unused
    if (own.messages >= settings.maxMessagesPerPublisher) return "delayed.max_messages_per_publisher"
    if (own.bytes + delayed.bytes > settings.maxBytesPerPublisher) return "delayed.max_bytes_per_publisher"
    if (this.size >= settings.maxMessages) return "delayed.max_messages"
    if (this.bytes + delayed.bytes > settings.maxBytes) return "delayed.max_bytes"
    if (journal.isOverQuota) return "store.max_size"
    return journal.failing === null ? undefined : "the store takes no changes"
  }

  private refuse({ message: { publisher, topic }, userName }: DelayedMessage, limit: string): PublishResult {
    const { counters, log } = this.parts
    counters.delayed_refused_total++
    counters.messages_refused_total++
    counters.quota_exceeded_total++
    log.about(publisher, "warning", "delayed message refused", {
      client_id: publisher,
      user_name: userName,
      topic,
      limit
    })
    log.history.droppedFrom(publisher, topic, `it cannot be delayed: ${limit}`)
    return unstorable
  }
}
