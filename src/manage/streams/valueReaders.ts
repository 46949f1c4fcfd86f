// Reads one field in the messages of a topic, for charts and exports: a part of JSON or of a declared format, a metric of
// Sparkplug B, or the whole payload.
import { Effect } from "effect"
import { isUtf8 } from "node:buffer"
import { Decimal, type Json } from "../../base/platform/json/Json.ts"
import { lazyOf } from "../../base/platform/json/LazyJson.ts"
import { JsonError, readJson, readLazily } from "../../base/platform/json/readJson.ts"
import { decodeAs, formatOf, isDeletion, type PayloadFormat } from "../../broker/publish/decodePayload.ts"
import { unpackSparkplug } from "../../broker/publish/unpackSparkplug.ts"
import { Position } from "../../broker/stream/reading/Position.ts"
import type { StreamCursor } from "../../broker/stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { shownStream } from "../../broker/stream/tenantStreamNames.ts"
import { decodeSparkplug, valueAt, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { MetricNames, noNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError, ValueCount } from "../../mqtt/sparkplug/readProtobuf.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { Invalid } from "../errors.ts"
import { CurrentPrincipal } from "../Principal.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { ChartQuery } from "./api.ts"
import { keysOf } from "./fieldTable.ts"
import { locate, openCursor, ownMountpoint } from "./openRange.ts"

/** A payload is read in one step, which must stay short. A larger one is skipped. */
export const maxPayloadBytes = 1024 * 1024

/** The cost of reading a payload of this size, in steps (otp/inSlices.ts). */
export const costOfReading = (bytes: number): number => 3 + bytes / 30

/** Returns a function that gives the reader for the messages from a time on. */
export const valueReaders = Effect.fnUntraced(
  function* (
    node: Parts<"rules" | "services" | "streams" | "tenants">,
    name: string,
    query: ChartQuery,
    until: number
  ) {
    const { alias, datatype, field = "", topic } = query
    const mountpoint = yield* ownMountpoint
    const filter = sparkplugTopic(topic)?.birthTopic
    if (filter === undefined) {
      const valueOf = fieldValue(field, formatOf(node.services.publish.hooks, mountpoint + topic))
      return () => Effect.succeed<ValueReader>({ valueOf, validBefore: Infinity })
    }
    if (field === "") return yield* new Invalid({ message: "field: a topic of Sparkplug B needs the name of a metric" })
    const { name: principal, tenant } = yield* CurrentPrincipal
    const keepers = node.services.streams.covering(mountpoint + filter, tenant).map((one) => shownStream(one.name))
    const located = yield* locate(node, keepers.includes(name) ? name : keepers[0] ?? name, filter)
    const births = yield* openCursor(node, { ...located, position: new Position(0), until, principal })
    const known = node.services.publish.hooks.births?.of(mountpoint + topic)?.names ?? noNames
    // A member needs the aliases of its templates too, which the query cannot give.
    const names = alias === undefined && (datatype === undefined || known.withName(field)?.parent !== undefined)
      ? known
      : MetricNames.ofList([{ name: field, alias, datatype }])
    return sparkplugMetric(field, names, births)
  }
)

export interface ValueReader {
  /** Returns undefined if the payload has no such value. `onUnpacked` gets the real size of a compressed one. */
  readonly valueOf: (message: StreamMessage, onUnpacked?: (bytes: number) => void) => unknown
  /** Messages from this time on need another reader. */
  readonly validBefore: number
}

/** Above this length, it is faster to read only the parts on the path. */
const shortText = 4_096

const partOf = (value: Json | undefined, key: string): Json | undefined => {
  if (typeof value !== "object" || value === null || value instanceof Decimal) return undefined
  const name = !Array.isArray(value) ? key : /^\d+$/.test(key) ? Number(key) : -1
  const lazy = lazyOf(value)
  if (lazy !== undefined) return lazy.part(name)
  return Object.hasOwn(value, name) ? Reflect.get(value, name) : undefined
}

/** Returns a function that reads the field of a payload. An empty `field` stands for the whole payload. */
const fieldValue = (field: string, format: PayloadFormat | undefined): ValueReader["valueOf"] => {
  const keys = field === "" ? [] : keysOf(field)
  const fieldOf = (json: Json) => {
    const value = keys.reduce(partOf, json)
    return value instanceof Decimal ? value.text : value
  }
  return (message) => {
    if (format !== undefined) {
      const decoded = isDeletion(message) ? undefined : decodeAs(format, message)
      return decoded !== undefined && "value" in decoded ? fieldOf(decoded.value) : undefined
    }
    const { payload } = message
    const text = payload.toString()
    const json = text.length > shortText ? readLazily(text) : readJson(text)
    if (json instanceof JsonError) return keys.length > 0 ? undefined : isUtf8(payload) ? text : payload
    return fieldOf(json)
  }
}

/** Decoding this many values takes some 10 ms. A larger payload is skipped. */
const maxValues = 50_000
const birthsAtOnce = 100

const metricValue = (field: string, names: MetricNames): ValueReader["valueOf"] => ({ payload }, onUnpacked) => {
  const decoded = decodeSparkplug(unpackSparkplug(payload, onUnpacked), names, new ValueCount(maxValues))
  return decoded instanceof ProtobufError ? undefined : valueAt(valuesByName(decoded.metrics), field)
}

/**
 * Reads one metric of Sparkplug B in the messages of a topic. A message is read with the last birth before
 * it, because each birth may give the aliases other meanings. Returns a function that gives the reader for a time. The
 * times must ascend. `first` counts until the first birth.
 */
const sparkplugMetric = (field: string, first: MetricNames, births: StreamCursor) => {
  let names = first
  /** The births that were read and are not in force yet, the oldest last. */
  let coming: Array<StreamMessage> = []
  let hasAllBirths = false
  const nextBirthAt = () => coming.at(-1)?.time ?? (hasAllBirths ? Infinity : 0)
  return Effect.fnUntraced(function* (time: number): Effect.fn.Return<ValueReader> {
    let birth: StreamMessage | undefined
    while (nextBirthAt() <= time) {
      birth = coming.pop() ?? birth
      if (coming.length > 0 || hasAllBirths) continue
      const { isAtEnd, messages } = yield* births.next(birthsAtOnce)
      coming = messages.toReversed()
      hasAllBirths = isAtEnd
    }
    const read = birth === undefined ? names : MetricNames.ofBirth(unpackSparkplug(birth.payload))
    names = read instanceof ProtobufError ? noNames : read
    return { valueOf: metricValue(field, names), validBefore: nextBirthAt() }
  })
}
