// Sends metrics, and traces of some messages, to a collector of OpenTelemetry by OTLP over HTTP. startTelemetry.ts loads
// this file only if the environment names a collector. Each worker sends its own metrics, with its own name as
// `service.instance.id`.
import packageJson from "../../../package.json" with { type: "json" }
import { ConfigProvider, Context, Effect, Layer, Logger, Metric, Scope, Tracer } from "effect"
import { FetchHttpClient } from "effect/http"
import { OtlpMetrics, OtlpSerialization, OtlpTracer } from "effect/observability"
import type { OpenTelemetrySettings } from "../../config/openTelemetry.ts"
import { processMetrics } from "../../manage/metrics/processMetrics.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { fetchTrusting } from "../../platform/outbound/fetchTrusting.ts"
import { collectorFetch } from "./collectorFetch.ts"
import { LiveRegistry } from "./LiveRegistry.ts"
import { MessageTracer } from "./MessageTracer.ts"

/** Exports until the scope ends. Then it sends the remaining data. */
export const exportTelemetry = Effect.fn("exportTelemetry")(function* (
  broker: ManagedNode,
  settings: OpenTelemetrySettings
): Effect.fn.Return<void, never, Scope.Scope> {
  const { counters, log, settings: { node } } = broker.services
  const resource = { serviceVersion: packageJson.version, attributes: { "service.instance.id": node.name } }
  const metrics = processMetrics(broker)
  const registry = new LiveRegistry(() => {
    // The number of open files arrives later, for the next export.
    void metrics.read()
    return metrics.readNow().families
  })
  const trusting = fetchTrusting({ dialLimits: undefined })
  yield* Effect.addFinalizer(() => Effect.sync(trusting.close))
  const onFailure = () => void counters.telemetry_exports_failed_total++
  const clientFor = (signal: "metrics" | "traces") => {
    const fetch = collectorFetch({ signal, timeoutMillis: settings.timeoutMillis[signal], trusting, log, onFailure })
    return Layer.provide(Layer.fresh(FetchHttpClient.layer), Layer.succeed(FetchHttpClient.Fetch)(fetch))
  }
  const exporters = Layer.mergeAll(
    Layer.provide(OtlpMetrics.layerFromConfig({ resource }), clientFor("metrics")),
    Layer.provide(OtlpTracer.layerFromConfig({ resource }), clientFor("traces"))
  )
  const context = yield* Layer.build(exporters.pipe(
    Layer.provide([
      settings.format === "json" ? withUnits(OtlpSerialization.layerJson) : withUnits(OtlpSerialization.layerProtobuf),
      // The exporters would log a failure a second time, and with the whole address.
      Layer.succeed(Logger.CurrentLoggers)(new Set()),
      Layer.succeed(Metric.MetricRegistry)(registry),
      ConfigProvider.layer(ConfigProvider.fromEnv({ env: settings.variables }))
    ])
  ))
  if (!settings.traces.isOn) return
  counters.times.publish.tracer = new MessageTracer(Context.get(context, Tracer.Tracer), settings.traces, counters)
  yield* Effect.addFinalizer(() => Effect.sync(() => void (counters.times.publish.tracer = null)))
})

/**
 * Derives each unit from the metric's name. Effect's exporter gives every metric the unit "1", which makes Prometheus
 * rename the metric.
 */
const withUnits = (layer: typeof OtlpSerialization.layerJson): typeof OtlpSerialization.layerJson =>
  Layer.effect(OtlpSerialization.OtlpSerialization)(
    Effect.map(OtlpSerialization.OtlpSerialization, (inner) => ({
      ...inner,
      metrics: (data: OtlpMetrics.MetricsData) => {
        for (const { scopeMetrics } of data.resourceMetrics) {
          for (const metric of scopeMetrics.flatMap(({ metrics }) => metrics)) metric.unit = unitOf(metric.name)
        }
        return inner.metrics(data)
      }
    }))
  ).pipe(Layer.provide(layer))

const unitOf = (name: string): string =>
  /_seconds(?:_total)?$/.test(name) ? "s" : /_bytes(?:_total)?$/.test(name) ? "By" : ""
