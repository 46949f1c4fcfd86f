// Reads one metric of Sparkplug B in the messages of a topic, for a chart.
// A message is read with the last birth before it, because each birth may give the aliases other meanings.
import { Effect } from "effect"
import { decodeSparkplug, valueAt, valuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"
import { MetricNames, noNames } from "../../mqtt/sparkplug/MetricNames.ts"
import { ProtobufError, ValueCount } from "../../mqtt/sparkplug/readProtobuf.ts"
import { unpackSparkplug } from "../../platform/unpackSparkplug.ts"
import type { StreamCursor } from "../../stream/reading/StreamCursor.ts"
import type { StreamMessage } from "../../stream/reading/StreamMessage.ts"
import { chartedNumber } from "../topicTree/chartedNumber.ts"
import type { ValueReader } from "./fieldValue.ts"

/** Decoding this many values takes some 10 ms. A larger payload is skipped. */
const mostValues = 50_000
const birthsAtOnce = 100

const metricValue = (field: string, names: MetricNames): ValueReader["valueOf"] => (payload, onUnpacked) => {
  const decoded = decodeSparkplug(unpackSparkplug(payload, onUnpacked), names, new ValueCount(mostValues))
  return decoded instanceof ProtobufError ? undefined : chartedNumber(valueAt(valuesByName(decoded.metrics), field))
}

/** Returns a function that gives the reader for a time. The times must ascend. `first` counts until the first birth. */
export const sparkplugMetric = (field: string, first: MetricNames, births: StreamCursor) => {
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
