// The functions of message rules that read Sparkplug B. The names of aliases come from the births that the broker knows.
import { decodeSparkplug, mostValues } from "../../../mqtt/sparkplug/decodeSparkplug.ts"
import { type MetricNames, noNames } from "../../../mqtt/sparkplug/MetricNames.ts"
import { orFault, ProtobufFault, ValueCount } from "../../../mqtt/sparkplug/readProtobuf.ts"
import { readWirePayload, type WireMetric } from "../../../mqtt/sparkplug/wirePayload.ts"
import { partSteps, RuleLimit } from "../Budget.ts"
import { bytesOf, textOrBytes, type Value, type ValueMap } from "../Value.ts"
import { define, type Functions } from "./define.ts"
import { bytes } from "./parameters.ts"

type Decode = (payload: Uint8Array, names: MetricNames, values: ValueCount) => Value | ProtobufFault

const decoding = (decode: Decode) =>
  define([bytes], ([payload], scope) => {
    const values = new ValueCount(mostValues)
    const result = decode(payload, scope.columns.metricNames?.() ?? noNames, values)
    if (result instanceof ProtobufFault && result.isLimit) {
      throw new RuleLimit(`the payload of Sparkplug B is too large: ${result.message}`)
    }
    scope.budget.spend(values.count * partSteps)
    if (!(result instanceof ProtobufFault)) return result
    scope.notSparkplug ??= result.message
    return undefined
  })

/** EMQX keeps the fields of the schema. It only adds the name, and writes `bytes_value` in base64. */
const emqxPayload: Decode = (payload, names, values) => {
  const metricOf = (metric: WireMetric): ValueMap => {
    const { alias, bytes_value, name: given, template_value: template } = metric
    const name = given || names.withAlias(alias)?.name
    values.add((name?.length ?? 0) >> 7)
    return {
      ...metric,
      ...(name !== undefined && { name }),
      ...(bytes_value && { bytes_value: bytesOf(bytes_value).toString("base64") }),
      ...(template && { template_value: { ...template, metrics: template.metrics.map(metricOf) } })
    }
  }
  return orFault(() => {
    const { body, metrics, ...head } = readWirePayload(payload, values)
    return { ...head, metrics: metrics.map(metricOf), ...(body && { body: textOrBytes(body) }) }
  })
}

/** A metric without a time of its own gets that of its payload. */
const typedMetrics: Decode = (payload, names, values) => {
  const decoded = decodeSparkplug(payload, names, values)
  if (decoded instanceof ProtobufFault) return decoded
  const { metrics, timestamp } = decoded
  return timestamp === undefined ? metrics : metrics.map((one) => ({ ...one, timestamp: one.timestamp ?? timestamp }))
}

export const sparkplugFunctions: Functions = {
  spb_decode: decoding(emqxPayload),
  spb_metrics: decoding(typedMetrics)
}
