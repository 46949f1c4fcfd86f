// The state of one message rule while it runs on one message or event: the fields, the names that AS has given, and the
// work that is left.
import { JsonError } from "../../../base/platform/json/readJson.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { type Decoded, decodePayload, type FormatSources } from "../../../broker/publish/decodePayload.ts"
import { isValidUtf8 } from "../../../mqtt/scanUtf8.ts"
import type { MetricNames } from "../../../mqtt/sparkplug/MetricNames.ts"
import { Budget, jsonSteps } from "./Budget.ts"
import { bytesOf, isSequence, partOf, readValue, sizeOf, type Value, type ValueMap } from "./Value.ts"

/** The fields of a message or an event. All rules share one object for a message, so its payload is decoded once. */
export interface Columns {
  /** Undefined: there is no such field. */
  get(name: string): Value | undefined
  /** The fields that `*` selects. */
  readonly names: ReadonlyArray<string>
  /** The size of the message in bytes. Undefined: it is the sum of the fields. */
  readonly size?: number
  /** The owner of the message. Events have no owner. */
  readonly owner?: string | undefined
  /** The Kafka topics that the message has crossed. */
  readonly crossed?: ReadonlyArray<string> | undefined
  /** The names from the last birth, if the topic is one of Sparkplug B. */
  metricNames?(): MetricNames | undefined
  /** The value of the payload, if its topic has a binary format. */
  decode?(): Decoded | undefined
}

export const columnsOf = (fields: ValueMap, formats?: FormatSources): Columns => ({
  get: (name) => Object.hasOwn(fields, name) ? fields[name] : undefined,
  names: Object.keys(fields),
  decode: () => {
    const { flags, payload, topic } = fields
    if (formats === undefined || typeof topic !== "string" || !isSequence(payload)) return undefined
    return decodePayload(formats, { topic, payload: bytesOf(payload), retain: partOf(flags, "retain") === true })
  }
})

export const messageSize = (columns: Columns): number =>
  columns.size ?? sumOf(columns.names, (name) => sizeOf(columns.get(name)))

/** A text or bytes that the rule has tried to read as JSON, or in the declared `format` of its topic. */
export interface Unreadable {
  readonly source: string | Uint8Array
  /** Only an error in JSON has a position. `at` is -1 for the others. */
  readonly error: Pick<JsonError, "at" | "message" | "reason">
  readonly format: string
}

/** Even the smallest message may take this much work, for example to unpack its payload. */
const baseSteps = 8 * 1024 * 1024

const looksStructured = (text: string): boolean => /^\s{0,64}[[{]/.test(text)

export class Scope {
  readonly columns: Columns
  /** The values of names and of expressions that FOREACH calculates once. compile.ts gives each its slot. */
  readonly slots: Array<Value | undefined> = []
  /** The first text that was not JSON. */
  unreadable: Unreadable | undefined = undefined
  /** The reason why bytes were not Sparkplug B. */
  notSparkplug: string | undefined = undefined
  /** The error of the first metric of Sparkplug B that has one. */
  badMetric: string | undefined = undefined
  private readonly memo: JsonMemo
  private readonly stepsPerByte: number
  private made: Budget | undefined = undefined

  constructor(columns: Columns, memo = new JsonMemo(), stepsPerByte = 32) {
    this.columns = columns
    this.memo = memo
    this.stepsPerByte = stepsPerByte
  }

  get budget(): Budget {
    return this.made ??= new Budget(baseSteps + messageSize(this.columns) * this.stepsPerByte)
  }

  /** Returns a field of the message. Null if there is none. */
  get(name: string): Value {
    return this.columns.get(name) ?? null
  }

  /** For a context that needs a list or a map: reads a text as JSON. Null if it is not JSON. Other values stay. */
  structured(value: Value): Value {
    return isSequence(value) ? this.read(value) ?? null : value
  }

  /** Undefined unless the topic has a binary format. */
  get decoded(): Decoded | undefined {
    return this.memo.decoded(this.columns)
  }

  /** True for the payload of a topic with a binary format. */
  isEncoded(value: Value | undefined): value is string | Uint8Array {
    return isSequence(value) && value === this.columns.get("payload") && this.decoded !== undefined
  }

  /** For an operand, as in `payload > 8`: a binary payload stands for its value. */
  operand(value: Value | undefined): Value | undefined {
    return this.isEncoded(value) ? this.read(value) : value
  }

  /** Undefined: the value is not JSON. An ordinary word within the payload does not count as unreadable. */
  read(source: string | Uint8Array): Value | undefined {
    const isPayload = source === this.columns.get("payload")
    const decoded = isPayload ? this.decoded : undefined
    if (decoded !== undefined) {
      if ("value" in decoded) return decoded.value
      const { error: reason, format } = decoded
      return void (this.unreadable ??= { source, error: { at: -1, reason, message: reason }, format: format.label })
    }
    const value = isPayload
      ? this.memo.payload(source)
      : typeof source === "string"
      ? this.memo.text(source, this.budget)
      : undefined
    if (!(value instanceof JsonError)) return value
    if (isPayload || (typeof source === "string" && looksStructured(source))) {
      this.unreadable ??= { source, error: value, format: "JSON" }
    }
    return undefined
  }

  /** For a step into a value. As in EMQX, JSON that was encoded twice is read twice. */
  opened(value: Value | undefined): Value | undefined {
    let found = value
    while (isSequence(found)) found = this.read(found)
    return found
  }
}

/** V8 gives longer texts of equal length the same hash, so a Map would compare a new one with all others. */
const longestHashed = 16_000

/** Its position counts bytes. */
const errorOfBytes = (bytes: Uint8Array): JsonError => {
  let at = 0
  while (at < bytes.length) {
    const first = bytes[at] ?? 0
    const length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
    if (length > 1 && (at + length > bytes.length || !isValidUtf8(bytes, at, at + length))) break
    at += length
  }
  return new JsonError(at, "a byte is not UTF-8")
}

/** Reads the texts of one message as JSON, each only once. All message rules of the message share it. */
export class JsonMemo {
  private ofPayload: Value | JsonError | undefined
  private ofTexts: Map<string, Value | JsonError> | undefined
  private longTexts = 0
  /** Null: not asked yet. */
  private ofFormat: Decoded | undefined | null = null

  decoded(columns: Columns): Decoded | undefined {
    if (this.ofFormat === null) this.ofFormat = columns.decode?.()
    return this.ofFormat
  }

  payload(payload: string | Uint8Array): Value | JsonError {
    if (this.ofPayload === undefined) {
      this.ofPayload = typeof payload === "string" ? readValue(payload) : errorOfBytes(payload)
    }
    return this.ofPayload
  }

  /** For a text within the payload, or one that the rule has made. */
  text(text: string, budget: Budget): Value | JsonError {
    budget.spend((text.length >> 5) * (text.length > longestHashed ? 1 + this.longTexts : 1))
    const known = this.ofTexts?.get(text)
    if (known !== undefined) return known
    budget.spend(text.length * jsonSteps)
    if (text.length > longestHashed) this.longTexts++
    const value = readValue(text)
    this.ofTexts ??= new Map()
    this.ofTexts.set(text, value)
    return value
  }
}
