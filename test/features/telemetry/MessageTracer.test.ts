// Which messages get a trace, and how many. And the variables that say so.
import { assert, describe, it } from "@effect/vitest"
import { Tracer } from "effect"
import { MessageTracer, parseTraceParent } from "../../../src/features/telemetry/MessageTracer.ts"
import { openTelemetrySettings, type Sampler } from "../../../src/features/telemetry/openTelemetry.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Message } from "../../../src/mqtt/Message.ts"

const low = "00000000000000000000000000000001"
const high = "ffffffffffffffffffffffffffffffff"

const traced = (sampler: Sampler, ratio: number, most = 10) => {
  const spans: Array<Tracer.Span> = []
  const tracer = Tracer.make({
    span: (options) => {
      const span = new Tracer.NativeSpan(options)
      spans.push(span)
      return span
    }
  })
  const counters = new Counters()
  const scheduler = { now: 1, turns: 0, enqueue: (task: { run(): void }) => task.run() }
  const made = new MessageTracer(tracer, { isOn: true, sampler, ratio, most, everyMillis: 1_000 }, counters)
  const publish = (traceparent?: string) => {
    const properties = traceparent === undefined ? null : { userProperties: [["traceparent", traceparent]] as const }
    const before = spans.length
    made.published(
      Message.make({
        topic: "t",
        payload: new Uint8Array(1),
        qos: 0,
        retain: false,
        publisher: "c",
        properties,
        now: 0
      }),
      1,
      scheduler
    )
    return spans.length > before
  }
  return { counters, publish, scheduler }
}

const parent = (traceId: string, flags: string) => `00-${traceId}-00000000000000aa-${flags}`

describe("MessageTracer", () => {
  it("decides as the sampler says", () => {
    const wishes = [undefined, parent(low, "00"), parent(high, "01")]
    const decided = (sampler: Sampler, ratio = 0.5) => {
      const { publish } = traced(sampler, ratio)
      return wishes.map(publish)
    }
    assert.deepStrictEqual(decided("parentbased_always_off"), [false, false, true])
    assert.deepStrictEqual(decided("parentbased_always_on"), [true, false, true])
    assert.deepStrictEqual(decided("always_on"), [true, true, true])
    assert.deepStrictEqual(decided("always_off"), [false, false, false])
    assert.deepStrictEqual(decided("traceidratio").slice(1), [true, false])
    assert.deepStrictEqual(decided("parentbased_traceidratio", 0), [false, false, true])
    assert.deepStrictEqual(decided("parentbased_traceidratio", 1), [true, false, true])
  })

  it("makes no more spans than its limit, and counts the others", () => {
    const { counters, publish, scheduler } = traced("always_on", 1, 2)
    assert.deepStrictEqual([publish(), publish(), publish()], [true, true, false])
    assert.strictEqual(counters.traces_dropped_total, 1)
    scheduler.now += 1_000
    assert.isTrue(publish())
  })

  it("reads only valid trace contexts", () => {
    const valid = { traceId: low, spanId: "00000000000000aa", sampled: true }
    assert.deepStrictEqual(parseTraceParent(parent(low, "01")), valid)
    assert.deepStrictEqual(parseTraceParent(`01${parent(low, "03").slice(2)}-more`), valid)
    for (const text of ["", "x", parent(low, "1"), parent("0".repeat(32), "01"), `ff${parent(low, "01").slice(2)}`]) {
      assert.isUndefined(parseTraceParent(text), text)
    }
  })
})

describe("openTelemetrySettings", () => {
  const endpoint = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:1" }

  it("returns nothing unless a collector is named", () => {
    assert.isUndefined(openTelemetrySettings({}))
    assert.isUndefined(openTelemetrySettings({ OTEL_SERVICE_NAME: "a", OTEL_EXPORTER_OTLP_ENDPOINT: "" }))
    assert.isUndefined(openTelemetrySettings({ ...endpoint, OTEL_SDK_DISABLED: "true" }))
    const found = openTelemetrySettings(endpoint)
    assert.deepInclude(found, { format: "protobuf", errors: [] })
    assert.strictEqual(found?.variables["OTEL_SERVICE_NAME"], "emqttd")
    assert.strictEqual(found?.traces.sampler, "parentbased_always_off")
  })

  it("names each value that is not valid, and uses the default", () => {
    const found = openTelemetrySettings({
      ...endpoint,
      OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "collector",
      OTEL_METRIC_EXPORT_INTERVAL: "1m",
      OTEL_TRACES_SAMPLER: "some",
      OTEL_TRACES_SAMPLER_ARG: "2"
    })
    assert.deepStrictEqual(found?.errors.map((error) => error.split(":")[0]), [
      "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
      "OTEL_METRIC_EXPORT_INTERVAL",
      "OTEL_TRACES_SAMPLER",
      "OTEL_TRACES_SAMPLER_ARG"
    ])
    assert.strictEqual(found?.variables["OTEL_METRIC_EXPORT_INTERVAL"], "60000")
  })
})
