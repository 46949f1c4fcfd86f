// The endpoint for the metrics of one process. The first worker of a node uses it to get the metrics of the other
// workers. Prometheus reads /metrics instead (web/metrics/).
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { declared, group } from "../endpoint.ts"

const Family = Schema.Struct({
  name: Schema.String,
  type: Schema.Literals(["counter", "gauge", "histogram"]),
  help: Schema.String,
  /** Says how the values of several workers are combined. */
  across: Schema.Literals(["sum", "same", "each"]),
  samples: Schema.Array(Schema.Struct({
    labels: Schema.Record(Schema.String, Schema.String),
    /** In a histogram, this is the sum of all values. */
    value: Schema.Finite,
    /** The number of values in each bucket of a histogram. */
    buckets: Schema.optional(Schema.Array(Schema.Finite))
  }))
})

export const ProcessMetrics = Schema.Struct({
  /** The start of the process, in ms since 1970. */
  started_at: Schema.Finite,
  families: Schema.Array(Family)
})
export type ProcessMetrics = typeof ProcessMetrics.Type

export const MetricsApi = group("metrics", {
  prefix: "/api/v1/metrics",
  summary: "Metrics",
  description: "Counters, times and limits of the node."
}, [
  HttpApiEndpoint.get("metrics", "/", { success: ProcessMetrics }).pipe(declared({
    summary: "Read the metrics as JSON",
    description: "Has the metrics of one process. Prometheus reads /metrics, which adds up all workers of the node.",
    combining: alone
  }))
])
