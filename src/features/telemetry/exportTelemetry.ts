// Sends metrics, and traces of some messages, to a collector of OpenTelemetry by OTLP over HTTP. The broker loads this
// file only if the environment names a collector. Each worker sends its own metrics, with its own name as
// `service.instance.id`.
import { ConfigProvider, Context, Effect, Layer, Logger, Metric, Scope, Tracer } from "effect"
import { FetchHttpClient } from "effect/http"
import { OtlpMetrics, OtlpSerialization, OtlpTracer } from "effect/observability"
import packageJson from "../../../package.json" with { type: "json" }
import { isNearby } from "../../base/platform/addresses.ts"
import { fetchTrusting, type Trusting } from "../../base/platform/outbound/fetchTrusting.ts"
import { UploadTimes } from "../../base/std/progress.ts"
import { observe } from "../../manage/feature/observe.ts"
import type { Part } from "../../manage/feature/parts.ts"
import { telemetryFailing } from "../../manage/node/alerts.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Family, Sample } from "../../metrics/Family.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { bucketMillis } from "../../metrics/Histogram.ts"
import { MessageTracer } from "./MessageTracer.ts"
import type { OpenTelemetrySettings } from "./openTelemetry.ts"

/** Exports until the scope ends. Then it sends the remaining data. */
export const exportTelemetry = Effect.fn("exportTelemetry")(function* (
  broker: Parts<"counters" | "currentSettings" | "log" | "recorders">,
  settings: OpenTelemetrySettings
): Effect.fn.Return<void, never, Part<"observers"> | Scope.Scope> {
  const { counters, currentSettings: { node }, log } = broker
  const resource = { serviceVersion: packageJson.version, attributes: { "service.instance.id": node.name } }
  const { metrics } = broker.recorders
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
  // Effect's exporters retry a transient failure three times. Then they pause for a minute, and drop its spans.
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
  yield* observe(new MessageTracer(Context.get(context, Tracer.Tracer), settings.traces, counters))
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

type Entry = Metric.MetricRegistry extends Map<string, infer Value> ? Value : never

/**
 * Shows the metrics of this process to Effect's exporter, which reads a registry of metrics. The values are read when
 * the exporter asks, so nothing is copied between two exports.
 */
class LiveRegistry extends Map<string, Entry> {
  private readonly read: () => ReadonlyArray<Family>

  constructor(read: () => ReadonlyArray<Family>) {
    super()
    this.read = read
  }

  override values(): MapIterator<Entry> {
    const entries = this.read().flatMap((family) =>
      family.samples.map((sample, index): [string, Entry] => [`${family.name} ${index}`, entryOf(family, sample)])
    )
    return new Map(entries).values()
  }
}

const entryOf = ({ help, name, type }: Family, sample: Sample): Entry => ({
  id: name,
  description: help,
  attributes: sample.labels,
  type: type === "counter" ? "Counter" : type === "gauge" ? "Gauge" : "Histogram",
  hooks: { get: () => stateOf(type, sample), update: () => {}, modify: () => {} }
})

const stateOf = (type: Family["type"], { buckets = [], value }: Sample): object => {
  if (type === "counter") return { count: value, incremental: true }
  if (type === "gauge") return { value }
  let count = 0
  const reached = buckets.map((found, index) => {
    count += found
    const millis = bucketMillis[index]
    return [millis === undefined ? Infinity : millis / 1000, count]
  })
  return { buckets: reached, count, sum: value, min: undefined, max: undefined }
}

interface CollectorParts {
  readonly signal: "metrics" | "traces"
  readonly timeoutMillis: number
  readonly trusting: Trusting
  readonly log: EventLog
  readonly onFailure: () => void
}

/**
 * Sends the requests of the OTLP exporters. Effect's exporters wait for a response without a limit, and tell nobody of
 * a refusal, so this file does both. No log line has a header, the address or the response, because each of
 * them may contain a secret.
 */
const collectorFetch = (
  { log, onFailure, signal, timeoutMillis, trusting }: CollectorParts
): typeof globalThis.fetch => {
  const uploads = new UploadTimes()
  let lastError: string | undefined
  /** The log gets one line for each change. */
  const report = (host: string, reason: string | undefined): void => {
    const refused = "OpenTelemetry: the collector does not take the export"
    if (reason === undefined) log.alerts.resolve(telemetryFailing, signal)
    else {
      onFailure()
      log.alerts.report(telemetryFailing, signal, `The export to ${host} fails: ${reason}`)
    }
    if (reason === lastError) return
    lastError = reason
    if (reason === undefined) log.info("OpenTelemetry: the collector takes the export again", { signal, host })
    else log.warning(refused, { signal, host, reason }, raisedBeside)
  }
  const send = async (input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const { host, hostname, href } = new URL(input instanceof Request ? input.url : input)
    const bytes = typeof init?.body === "string" || init?.body instanceof Uint8Array ? Buffer.byteLength(init.body) : 0
    const [start, limitMillis] = [performance.now(), timeoutMillis + uploads.millisFor(bytes)]
    const late = AbortSignal.timeout(limitMillis)
    try {
      const response = await trusting.fetch(href, {
        ...init,
        // A collector on this machine or in the local network is reached without the proxy to the internet.
        ...trusting.optionsFor(href, isNearby(hostname)),
        signal: AbortSignal.any(init?.signal ? [init.signal, late] : [late])
      })
      const body = Buffer.from(await response.arrayBuffer())
      if (response.ok) uploads.completed(bytes, performance.now() - start)
      const isJson = response.headers.get("content-type")?.includes("json") === true
      report(
        host,
        !response.ok ? `status ${response.status}` : rejectsPart(body, isJson) ? "it rejects a part" : undefined
      )
      return new Response(null, { status: response.status, headers: response.headers })
    } catch (error) {
      if (late.aborted) uploads.timedOut()
      // The exporter aborts its request when the broker stops.
      if (init?.signal?.aborted !== true) {
        report(host, late.aborted ? `no response in ${timeoutMillis} ms` : codeOf(error))
      }
      throw error
    }
  }
  return Object.assign(send, { preconnect: () => {} })
}

const codeOf = (error: unknown): string =>
  error instanceof Error && "code" in error ? `no connection (${String(error.code)})` : "no connection"

/**
 * A collector responds with status 200 also if it has rejected some points or spans. Their number is then in field 1 of
 * `partial_success`, which is field 1 of the response. Protobuf leaves out a number that is 0.
 */
const rejectsPart = (body: Buffer, isJson: boolean): boolean => {
  if (isJson) return /"rejected(?:DataPoints|Spans)"\s*:\s*"?[1-9]/.test(body.toString())
  const lengthEnd = body.findIndex((byte, index) => index > 0 && byte < 0x80)
  return body[0] === 0x0a && body[lengthEnd + 1] === 0x08 && body[lengthEnd + 2] !== 0
}
