// The memtable: the changes in the log that the tables may not have yet, by their keys. It has only the last change of
// each row. Reads lay it over the tables, and a Checkpoint empties it into them. Plain state of the LogStore.
// Invariant: the tables with the tail give the same result if the tables have some of its changes already. So a start
// can replay the whole log, wherever a checkpoint was interrupted.
import { invariant } from "../../base/std/invariant.ts"
import { SortedMap } from "../../base/std/SortedMap.ts"
import type { StoredHighest } from "../Engine.ts"
import { messageNumberOf } from "./deliveryRecords.ts"
import { type LogRecord, Operation } from "./LogRecord.ts"
import { exchangeStep, recordKeyOf, topicOf } from "./packBatch.ts"
import { PendingQueue } from "./PendingQueue.ts"
import { lastSequence } from "./Tables.ts"

export class PendingSession {
  /** The session has ended. The other fields belong to a later session with the same number. */
  readonly end: LogRecord | undefined
  row: LogRecord | undefined
  readonly subscriptions = new Map<string, LogRecord>()
  readonly awaitingPubrel = new Map<number, LogRecord>()

  constructor(end?: LogRecord) {
    this.end = end
  }
}

export class Tail {
  /** Sessions and shared messages raise it too, because the first record of their batch may be damaged. */
  highest: StoredHighest
  readonly sessions = new Map<number, PendingSession>()
  readonly queues = new Map<number, PendingQueue>()
  readonly retained = new SortedMap<LogRecord>()
  /** By kind and key. */
  readonly records = new Map<string, SortedMap<LogRecord>>()
  /** True if a change has deleted a row that may be in the tables. Then a checkpoint gives space back. */
  frees = false

  constructor(highest: StoredHighest) {
    this.highest = highest
  }

  apply(records: ReadonlyArray<LogRecord>): void {
    const messages = new Map<number, LogRecord>()
    for (const record of records) {
      const { a, b, operation } = record
      if (operation === Operation.PutDelivery) this.queueOf(a).add(record, undefined)
      else if (operation === Operation.PutSharedDelivery) {
        this.queueOf(a).add(record, messages.get(messageNumberOf(record)))
      } else if (operation === Operation.PutMessage) {
        messages.set(a, record)
        if (a > this.highest.message) this.highest = { ...this.highest, message: a }
      } else if (operation === Operation.EndDeliveries) {
        this.queueOf(a).finish(b, b + record.read().varint() - 1)
      } else if (operation === Operation.SetExchanges) this.setExchanges(record)
      else this.applyToRow(record)
    }
  }

  /** True if a checkpoint would give the space of finished deliveries back. */
  get hasShrinkingQueue(): boolean {
    for (const queue of this.queues.values()) if (queue.isShrinking) return true
    return false
  }

  queueOf(session: number): PendingQueue {
    let queue = this.queues.get(session)
    if (queue === undefined) this.queues.set(session, queue = new PendingQueue())
    return queue
  }

  private setExchanges(record: LogRecord): void {
    const from = record.read()
    const count = from.varint()
    const exchange = from.varint()
    const queue = this.queueOf(record.a)
    for (let index = 0; index < count; index++) queue.setExchange(record.b + index, exchange + index * exchangeStep)
  }

  private applyToRow(record: LogRecord): void {
    const { a, b, operation } = record
    switch (operation) {
      case Operation.Batch: {
        const { message, session } = this.highest
        const committedAt = record.read().float64()
        this.highest = { session: Math.max(session, a), message: Math.max(message, b), committedAt }
        return
      }
      case Operation.EndSession:
        this.sessions.set(a, new PendingSession(record))
        this.queueOf(a).finish(0, lastSequence)
        this.frees = true
        return
      case Operation.PutSession:
        this.sessionOf(a).row = record
        if (a > this.highest.session) this.highest = { ...this.highest, session: a }
        return
      case Operation.PutSubscription:
      case Operation.EndSubscription:
        this.sessionOf(a).subscriptions.set(topicOf(record), record)
        return
      case Operation.PutAwaitingPubrel:
      case Operation.EndAwaitingPubrel:
        this.sessionOf(a).awaitingPubrel.set(b, record)
        return
      case Operation.PutRetained:
      case Operation.EndRetained:
        this.frees ||= operation === Operation.EndRetained
        return this.retained.set(topicOf(record), record)
      case Operation.PutRecord:
      case Operation.EndRecord: {
        const [kind, key] = recordKeyOf(record)
        let records = this.records.get(kind)
        if (records === undefined) this.records.set(kind, records = new SortedMap())
        this.frees ||= operation === Operation.EndRecord
        return records.set(key, record)
      }
      case Operation.RecordInTable: {
        const [kind, key] = recordKeyOf(record)
        return this.records.get(kind)?.delete(key)
      }
      default:
        invariant(false, `the log has only known operations, not ${operation}`)
    }
  }

  private sessionOf(session: number): PendingSession {
    let pending = this.sessions.get(session)
    if (pending === undefined) this.sessions.set(session, pending = new PendingSession())
    return pending
  }
}
