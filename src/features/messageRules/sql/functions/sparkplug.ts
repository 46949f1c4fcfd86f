// The functions of message rules that read Sparkplug B. The names of aliases come from the births that the broker knows.
import { unpackSparkplug } from "../../../../broker/publish/unpackSparkplug.ts"
import { decodeSparkplug, firstError, maxValues } from "../../../../mqtt/sparkplug/decodeSparkplug.ts"
import { type MetricNames, noNames, type ResolvedMetric } from "../../../../mqtt/sparkplug/MetricNames.ts"
import { orError, ProtobufError, ValueCount } from "../../../../mqtt/sparkplug/readProtobuf.ts"
import { readWireEnvelope, readWirePayload, type WireMetric } from "../../../../mqtt/sparkplug/wirePayload.ts"
import { partSteps, RuleLimit } from "../Budget.ts"
import type { Scope } from "../Scope.ts"
import { bytesOf, textOrBytes, type Value, type ValueMap } from "../Value.ts"
import { define, type Functions } from "./define.ts"
import { zlibSteps } from "./encodings.ts"
import { bytes } from "./parameters.ts"

interface Decoding {
  readonly payload: Uint8Array
  /** The same as `payload`, unless that is compressed. */
  readonly unpacked: Uint8Array
  readonly names: MetricNames
  readonly values: ValueCount
}

type Decode = (decoding: Decoding, scope: Scope) => Value | ProtobufError

const decoding = (decode: Decode) =>
  define([bytes], ([payload], scope) => {
    const values = new ValueCount(maxValues)
    const names = scope.columns.metricNames?.() ?? noNames
    const unpacked = unpackSparkplug(payload, (size) => scope.budget.spend(zlibSteps + size))
    const result = unpacked instanceof ProtobufError ? unpacked : decode({ payload, unpacked, names, values }, scope)
    if (result instanceof ProtobufError && result.isLimit) {
      throw new RuleLimit(`the payload of Sparkplug B is too large: ${result.message}`)
    }
    scope.budget.spend(values.count * partSteps)
    if (!(result instanceof ProtobufError)) return result
    scope.notSparkplug ??= result.message
    return undefined
  })

/** EMQX keeps the fields of the schema. It only adds the name, and writes `bytes_value` in base64. */
const emqxPayload: Decode = ({ names, payload, unpacked, values }, scope) => {
  const metricOf = (metric: WireMetric, parent?: ResolvedMetric): ValueMap => {
    const { bytes_value, error, template_value: template } = metric
    const resolved = names.resolve(metric, parent)
    const { name, path } = resolved
    values.add(path.length >> 7)
    scope.badMetric ??= error
    return {
      ...metric,
      ...(name !== undefined && { name }),
      ...(bytes_value && { bytes_value: bytesOf(bytes_value).toString("base64") }),
      ...(template &&
        { template_value: { ...template, metrics: template.metrics.map((one) => metricOf(one, resolved)) } })
    }
  }
  return orError(() => {
    // `uuid` and `body` of an envelope stay, because a message rule may unpack the body itself.
    const envelope = unpacked === payload ? undefined : readWireEnvelope(payload, values)
    const { body, metrics, ...head } = { ...envelope, ...readWirePayload(unpacked, values) }
    return { ...head, metrics: metrics.map((one) => metricOf(one)), ...(body && { body: textOrBytes(body) }) }
  })
}

/** A metric without a time of its own gets that of its payload. */
const typedMetrics: Decode = ({ names, unpacked, values }, scope) => {
  const decoded = decodeSparkplug(unpacked, names, values)
  if (decoded instanceof ProtobufError) return decoded
  const { metrics, timestamp } = decoded
  scope.badMetric ??= firstError(metrics)
  return timestamp === undefined ? metrics : metrics.map((one) => ({ ...one, timestamp: one.timestamp ?? timestamp }))
}

export const sparkplugFunctions: Functions = {
  spb_decode: decoding(emqxPayload),
  spb_metrics: decoding(typedMetrics)
}
