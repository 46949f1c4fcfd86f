// The messages of this node that wait for their time. Memory has an index of all, and the records of those that are due
// next or not committed yet. Publishers add messages, and DelayedPublisher.ts takes those that are due. Operators
// cancel them, and a node that leaves hands them over.
// Invariants: a message and its record come and go in the same turn. The limits refuse only new messages, never those
// that were acknowledged before, here or on another node.
import { Cause, Effect } from "effect"
import { randomInt } from "node:crypto"
import { stolenMessagesDropped } from "../../../access/alerts.ts"
import type { Leaks } from "../../../access/leaks/Leaks.ts"
import type { Downtimes } from "../../../base/otp/Downtimes.ts"
import { BinaryHeap, type HeapIndexes } from "../../../base/std/BinaryHeap.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { Signal } from "../../../base/std/hooks.ts"
import type { DelayedSettings } from "../../../config/Settings.ts"
import type { Alerting } from "../../../metrics/AlertKind.ts"
import type { Counters } from "../../../metrics/Counters.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { lostByFailure } from "../../../metrics/generalAlerts.ts"
import type { Ledger } from "../../../metrics/ledger/Ledger.ts"
import { quotaAlertOr } from "../../../metrics/ledger/limitAlertOf.ts"
import { shownOwner } from "../../../metrics/ledger/Owner.ts"
import { reserveOf, Tally } from "../../../metrics/ledger/Tally.ts"
import type { Message, Recorded } from "../../../mqtt/Message.ts"
import { levelsOf } from "../../../mqtt/Topic.ts"
import type { TopicTable } from "../../../mqtt/TopicTable.ts"
import { storeTrouble } from "../../../store/alerts.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { overheadOf } from "../../retain/RetainedTallies.ts"
import type { Retainer } from "../../retain/Retainer.ts"
import { keepingLimit } from "../alerts.ts"
import { type PublishResult, refusedForOwner, unstorable } from "../publish.ts"
import { AckMode, type Source } from "../Source.ts"
import { subjectOfSession, subjectText } from "../storedSubject.ts"
import {
  decodeDelayed,
  type DelayedContent,
  delayedKind,
  DelayedMessage,
  encodeDelayed,
  isDueBefore
} from "./DelayedMessage.ts"

export interface DelayedMessagesParts {
  readonly journal: Journal
  readonly topics: TopicTable
  readonly counters: Counters
  readonly retainer: Pick<Retainer, "limitForDelayed" | "promised">
  readonly ledger: Ledger
  readonly leaks: Leaks
  readonly log: EventLog
}

interface Usage {
  readonly messages: number
  readonly bytes: number
}

interface Uncommitted {
  readonly delayed: DelayedMessage
  /** The publisher may still be refused, if the store fails. */
  readonly recorded: Recorded
}

/** A message that is due within this time may have its record in memory, in ms. */
export const soonMillis = 2_000
/** The back-off after a failed read, in ms. */
const retryMillis = 1_000

/** A map of all messages would take a fifth more memory. */
const indexes: HeapIndexes<DelayedMessage> = {
  get: ({ heapIndex }) => heapIndex,
  set: (delayed, index) => delayed.heapIndex = index,
  delete: (delayed) => delayed.heapIndex = undefined
}

/** For the limits of each publisher. An unverified name must not use up the limits of the user with that name. */
const publisherKey = ({ owner, publisher, userName }: DelayedMessage): string => {
  if (userName === undefined) return `client ${publisher}`
  return owner.startsWith("address ") ? `name ${userName}` : `user ${userName}`
}

/** Writes a number so that the order of the texts is that of the numbers. */
const digits = (value: number, length: number): string => (value % 36 ** length).toString(36).padStart(length, "0")

export class DelayedMessages {
  settings: DelayedSettings
  readonly onAdded = new Signal()
  private readonly parts: DelayedMessagesParts
  private readonly byId = new Map<string, DelayedMessage>()
  private readonly order = new BinaryHeap<DelayedMessage>(isDueBefore, indexes)
  private readonly byPublisher = { delayed_messages: new Tally<string>(), delayed_bytes: new Tally<string>() }
  private readonly storedDueAt = new WeakMap<DelayedMessage, number>()
  private uncommitted: Array<Uncommitted> = []
  /** Makes the ids of this process differ from those of other nodes. */
  private readonly idEnding = digits(randomInt(36 ** 6), 6)
  private serial = 0
  private arrivals = 0
  /** Undefined without a store. All records stay in memory then. */
  private engine: Engine | undefined
  private isLoading = false

  constructor(parts: DelayedMessagesParts, settings: DelayedSettings) {
    this.parts = parts
    this.settings = settings
  }

  get size(): number {
    return this.byId.size
  }

  get bytes(): number {
    return this.byPublisher.delayed_bytes.total
  }

  /** The next message that is due, without those that are taken. */
  get first(): DelayedMessage | undefined {
    return this.order.first
  }

  countDue(now: number): number {
    return sumOf(this.byId.values(), ({ dueAt }) => dueAt <= now ? 1 : 0)
  }

  get(id: string): DelayedMessage | undefined {
    return this.byId.get(id)
  }

  values(): Iterable<DelayedMessage> {
    return this.byId.values()
  }

  /** The last step of `publish` for a delayed message. Returns its record, or a refusal. */
  keep(message: Message, { ackMode, mountpoint, permissions }: Source, dueAt: number): Recorded | PublishResult {
    const { counters, journal, retainer } = this.parts
    const subject = permissions === null ? undefined : permissions.subject ?? subjectOfSession(message.publisher)
    const by = subject && subjectText(subject, mountpoint, message)
    const id = [digits(Math.floor(message.receivedAt), 9), digits(++this.serial, 5), this.idEnding].join("")
    const delayed = new DelayedMessage(id, { dueAt, message, by })
    const limit = this.limitFor(delayed) ?? (message.retain ? retainer.limitForDelayed(message) : undefined)
    if (limit !== undefined) {
      // Only `unstorable` keeps PUBACK from a client of MQTT 3.
      return this.refuse(
        delayed,
        limit,
        ackMode === AckMode.ReasonCode ? refusedForOwner(delayed.owner, limit) : unstorable
      )
    }
    if (journal.admission.isOverQuota) return this.refuse(delayed, "the store is full")
    if (journal.failing !== null) return this.refuse(delayed, "the store takes no changes")
    counters.messages_delayed_total++
    const crossed = typeof message.origin === "string" ? undefined : message.origin.crossed
    return this.store(delayed, encodeDelayed({ dueAt, message, by, crossed }), message.qos > 0)
  }

  /** Builds the index from the own store. */
  restore(engine: Engine, onUnreadable: (row: RecordRow) => void): Effect.Effect<void, StoreFailure> {
    const { log, topics } = this.parts
    this.engine = engine
    return eachRecord(engine, delayedKind, (row) => {
      try {
        this.add(new DelayedMessage(row.key, decodeDelayed(row.value, topics)))
      } catch (error) {
        const fields = { id: row.key, reason: errorMessage(error) }
        log.error("store: a delayed message cannot be read and will not be published", fields, lostByFailure)
        onUnreadable(row)
      }
    })
  }

  /** Applies the downtimes that are in doubt or refunded. Call it after `restore`, and when they change. */
  reschedule(downtimes: Downtimes): void {
    for (const delayed of downtimes.all.length === 0 ? [] : this.byId.values()) {
      const stored = this.storedDueAt.get(delayed) ?? delayed.dueAt
      const dueAt = downtimes.actionAt(delayed.receivedAt, stored)
      if (dueAt === delayed.dueAt || delayed.heapIndex === undefined) continue
      this.storedDueAt.set(delayed, stored)
      delayed.dueAt = dueAt
      this.order.update(delayed)
    }
    this.onAdded.emit()
  }

  /** Takes a message of a node that leaves. */
  inherit(id: string, content: DelayedContent): void {
    if (!this.byId.has(id)) this.store(new DelayedMessage(id, content), encodeDelayed(content), true)
  }

  /** Returns undefined if the store does not have the message any more. */
  read(delayed: DelayedMessage): Effect.Effect<DelayedContent | undefined, StoreFailure> {
    const { id, record: kept } = delayed
    return Effect.map(readDelayedRecords(this.engine, kept === undefined ? [delayed] : []), (records) => {
      const record = kept ?? records.get(id)
      return record && decodeDelayed(record, this.parts.topics)
    })
  }

  /**
   * Brings the records into memory, and drops the messages whose records are lost. During another read or after a
   * failure it does not call `done`, so ask again at the next tick.
   */
  load(messages: ReadonlyArray<DelayedMessage>, done: () => void): void {
    if (this.isLoading) return
    this.isLoading = true
    const wanted = messages.filter(({ record }) => record === undefined)
    const onSuccess = (records: ReadonlyMap<string, Uint8Array>) =>
      Effect.sync(() => {
        for (const delayed of wanted) {
          delayed.record = records.get(delayed.id)
          if (delayed.record === undefined && this.has(delayed)) {
            this.drop(delayed, "the store has lost it", lostByFailure)
          }
        }
        done()
      })
    const onFailure = (cause: Cause.Cause<StoreFailure>) => {
      this.parts.log.warning(
        "store: delayed messages cannot be read and wait",
        { reason: Cause.pretty(cause) },
        storeTrouble
      )
      return Effect.sleep(retryMillis)
    }
    Effect.runFork(Effect.matchCauseEffect(readDelayedRecords(this.engine, wanted), { onSuccess, onFailure }))
      .addObserver(() => this.isLoading = false)
  }

  /** The next messages in their order, within these limits. The first one may be larger. */
  next(most: Usage, dueBy = Infinity): ReadonlyArray<DelayedMessage> {
    const messages: Array<DelayedMessage> = []
    let room = most.bytes
    for (let next = this.first; next !== undefined && next.dueAt <= dueBy; next = this.first) {
      room -= next.bytes
      if (messages.length === most.messages || (room < 0 && messages.length > 0)) break
      messages.push(next)
      this.order.delete(next)
    }
    for (const message of messages) this.order.update(message)
    return messages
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

  drop(delayed: DelayedMessage, reason: string, alerting: Alerting): void {
    const { counters, log } = this.parts
    counters.delayed_dropped_total++
    this.report("delayed message dropped", delayed, reason, alerting)
    log.history.droppedFrom(delayed.publisher, delayed.topic, `after its delay: ${reason}`)
    this.remove(delayed)
  }

  /** Returns true if it has dropped the message. */
  stopIfStolen(delayed: DelayedMessage): boolean {
    const { leaks } = this.parts
    const credential = delayed.login && leaks.stolenCredentialOf(delayed.login)
    if (credential === undefined || delayed.isLeaving || !this.has(delayed)) return false
    leaks.countStopped(credential, "delayed_messages")
    this.drop(delayed, "its credential was revoked or has leaked", stolenMessagesDropped)
    return true
  }

  report(event: string, { publisher, topic, userName }: DelayedMessage, reason: string, alerting: Alerting): void {
    const fields = { client_id: publisher, user_name: userName, topic, reason }
    this.parts.log.about(publisher, "warning", event, fields, alerting)
  }

  /**
   * Frees the records that the store has now. Removes the messages whose publishers were refused because the store
   * failed. They will send them again.
   */
  followCommits(now: number): void {
    const { committed } = this.parts.journal
    this.uncommitted = this.uncommitted.filter(({ delayed, recorded }) => {
      if (recorded.withdrawn) this.remove(delayed)
      else if (recorded.batch > committed) return true
      else if (this.engine !== undefined && delayed.dueAt > now + soonMillis) delayed.record = undefined
      return false
    })
  }

  private store(delayed: DelayedMessage, record: Uint8Array, isAwaited: boolean): Recorded {
    const { journal } = this.parts
    const batch = journal[isAwaited ? "putRecord" : "putRecordLazily"](delayedKind, delayed.id, record)
    const recorded = { batch, number: 0, users: 1, withdrawn: false }
    delayed.record = record
    if (isAwaited) delayed.batch = batch
    this.uncommitted.push({ delayed, recorded })
    this.add(delayed)
    return recorded
  }

  private add(delayed: DelayedMessage): void {
    delayed.arrival = ++this.arrivals
    this.byId.set(delayed.id, delayed)
    this.order.update(delayed)
    this.count(delayed, 1)
    this.onAdded.emit()
  }

  private count(delayed: DelayedMessage, sign: 1 | -1): void {
    const { byPublisher, parts: { ledger: { held }, retainer } } = this
    const publisher = publisherKey(delayed)
    held.delayed_messages.add(delayed.owner, sign)
    held.delayed_bytes.add(delayed.owner, sign * delayed.bytes)
    byPublisher.delayed_messages.add(publisher, sign)
    byPublisher.delayed_bytes.add(publisher, sign * delayed.bytes)
    if (!delayed.retain || delayed.payloadLength === 0) return
    const overhead = overheadOf({ levels: levelsOf(delayed.topic), text: delayed.topic })
    retainer.promised.add(delayed.owner, sign, delayed.bytes, overhead)
  }

  private limitFor(delayed: DelayedMessage): string | undefined {
    const { byPublisher, parts: { ledger }, settings } = this
    const { bytes, owner } = delayed
    const publisher = publisherKey(delayed)
    // A modest publisher may have the address of a greedy one. New client ids are free, so it gets only half the
    // reserve.
    const admits = (resource: keyof typeof byPublisher, amount: number, limit: number): boolean =>
      ledger.held[resource].admits(owner, amount, limit) ||
      byPublisher[resource].admits(publisher, amount, limit, Math.floor(reserveOf(limit) / 2))
    const quota = ledger.exceededQuota("delayed_messages", owner, 1)
    if (quota !== undefined) return quota
    if (byPublisher.delayed_messages.of(publisher) >= settings.maxMessagesPerPublisher) {
      return "delayed.max_messages_per_publisher"
    }
    if (byPublisher.delayed_bytes.of(publisher) + bytes > settings.maxBytesPerPublisher) {
      return "delayed.max_bytes_per_publisher"
    }
    if (!admits("delayed_messages", 1, settings.maxMessages)) return "delayed.max_messages"
    return admits("delayed_bytes", bytes, settings.maxBytes) ? undefined : "delayed.max_bytes"
  }

  private refuse(
    { owner, publisher, topic, userName }: DelayedMessage,
    limit: string,
    result = unstorable
  ): PublishResult {
    const { counters, log } = this.parts
    counters.delayed_refused_total++
    counters.messages_refused_total++
    counters.quota_exceeded_total++
    log.about(publisher, "warning", "delayed message refused", {
      client_id: publisher,
      user_name: userName,
      topic,
      limit,
      owner: shownOwner(owner) || undefined
    }, quotaAlertOr(keepingLimit, owner, limit))
    log.history.droppedFrom(publisher, topic, `it cannot be delayed: ${limit}`)
    return result
  }
}

// --- reading records -------------------------------------------------------------------------------------------------
// Reads the records of delayed messages back from the store, when they are due, shown or handed over.

const readsAtATime = 4

/** All ids have the same length, so no id lies between this key and the id. */
const keyBefore = (id: string): string => id.slice(0, -1) + String.fromCharCode(id.charCodeAt(id.length - 1) - 1)

/** Messages that arrived one after the other are usually neighbours in the store. */
const runsOf = (messages: ReadonlyArray<DelayedMessage>): ReadonlyArray<ReadonlyArray<DelayedMessage>> => {
  const runs: Array<Array<DelayedMessage>> = []
  for (const message of messages.toSorted((one, other) => one.arrival - other.arrival)) {
    const run = runs.at(-1)
    if (run?.at(-1)?.arrival === message.arrival - 1) run.push(message)
    else runs.push([message])
  }
  return runs
}

/** Returns the records by id. A record that the store has lost is missing. */
const readDelayedRecords = Effect.fnUntraced(function* (
  engine: Engine | undefined,
  messages: ReadonlyArray<DelayedMessage>
): Effect.fn.Return<ReadonlyMap<string, Uint8Array>, StoreFailure> {
  const records = new Map<string, Uint8Array>()
  if (engine === undefined) return records
  const readRun = Effect.fnUntraced(function* (run: ReadonlyArray<DelayedMessage>) {
    const ids = new Set(run.map(({ id }) => id))
    let limit = ids.size
    for (const id of ids) {
      if (records.has(id)) continue
      const page = yield* engine.readRecords(delayedKind, keyBefore(id), limit)
      for (const { key, value } of page) if (ids.has(key)) records.set(key, value)
      limit = 1
    }
  })
  yield* Effect.forEach(runsOf(messages), readRun, { concurrency: readsAtATime, discard: true })
  return records
})
