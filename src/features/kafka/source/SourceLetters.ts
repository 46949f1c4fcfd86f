// The dead letters of a Kafka source. They are kept among those of the message rules, so they have the same records,
// limits and hand-over.
import {
  bytesOf,
  type DeadLetters,
  isList,
  type RefusedResult,
  textOrBytes,
  type Value,
  type ValueMap
} from "../../messageRules/index.ts"
import type { KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { type Header, type KafkaRecord, sizeOf } from "./batches.ts"
import { shownRecord } from "./shownRecord.ts"

export interface DeadLetter {
  readonly id: string
  /** In ms since 1970. */
  readonly at: number
  readonly reason: string
  readonly clusterId: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Undefined if the record was too large to keep, or its batch was unreadable. */
  readonly record: KafkaRecord | undefined
}

/** It copies the bytes, because they would keep their whole fetch in memory. */
const stored = (bytes: Uint8Array | null): Value => bytes && textOrBytes(new Uint8Array(bytes))
const restored = (value: Value = null) => value === null ? null : bytesOf(value)

const fieldsOf = ({ headers, key, timestamp, value }: KafkaRecord): ValueMap => ({
  timestamp,
  key: stored(key),
  value: stored(value),
  headers: headers.map((header) => header.map(stored))
})

const letterOf = ({ at, reason, result: { fields, id, topic } }: RefusedResult): DeadLetter => {
  const { cluster, headers, key, offset, partition, timestamp, value } = fields
  const record = !isList(headers) ? undefined : {
    timestamp: Number(timestamp),
    key: restored(key),
    value: restored(value),
    headers: headers.filter(isList).map(([name = "", data]): Header => [bytesOf(name), restored(data)])
  }
  return {
    id,
    at,
    reason,
    clusterId: String(cluster),
    topic,
    partition: Number(partition),
    offset: Number(offset),
    record
  }
}

export class SourceLetters {
  private readonly letters: DeadLetters
  private readonly settings: KafkaSourceSettings
  /** No message rule can have this name. */
  private readonly name: string

  constructor(letters: DeadLetters, settings: KafkaSourceSettings) {
    this.letters = letters
    this.settings = settings
    this.name = `kafka:${settings.name}`
  }

  get count(): number {
    return this.letters.count(this.name)
  }

  get content() {
    return this.letters.contentOf(this.name, (refused) => {
      const { offset, partition, record } = letterOf(refused)
      return JSON.stringify({ ...record && shownRecord(record), partition, offset })
    })
  }

  /** The oldest first. */
  slice(from: number, to: number): ReadonlyArray<DeadLetter> {
    return this.letters.of(this.name).slice(from, to).map(letterOf)
  }

  /** A record that is read again replaces its dead letter. Returns the number of older ones that were dropped. */
  add({ at, clusterId, id, offset, partition, reason, record, topic }: DeadLetter): number {
    const { maxDeadLetterBytes: setAsideBytes, maxDeadLetters: setAsideMessages } = this.settings
    // JSON needs up to six characters for a byte.
    const isKept = record !== undefined && sizeOf(record) <= setAsideBytes / 8
    const fields = { cluster: clusterId, partition, offset, ...isKept ? fieldsOf(record) : {} }
    const result = { id, clientId: "", topic, hops: 0, fields }
    return this.letters.add({ name: this.name, setAsideBytes, setAsideMessages }, { at, reason, result })
  }

  excessOver({ maxDeadLetterBytes: setAsideBytes, maxDeadLetters: setAsideMessages }: KafkaSourceSettings): number {
    return this.letters.excessOver({ name: this.name, setAsideBytes, setAsideMessages })
  }

  remove(id: string): void {
    this.letters.remove(this.name, id)
  }

  /** Returns their number. */
  discard(until?: number): number {
    return this.letters.discard(this.name, until)
  }
}
