// The export to a collector of OpenTelemetry, from a real broker process to a receiver of this test.
import { assert, describe, it } from "@effect/vitest"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { EmqttdProcess } from "../../cli/EmqttdProcess.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { OtlpReceiver, type Received } from "./OtlpReceiver.ts"

const withBroker = async (
  variables: (url: string) => Readonly<Record<string, string>>,
  test: (
    receiver: OtlpReceiver,
    client: TestClient,
    broker: EmqttdProcess,
    connect: (clientId: string) => Promise<TestClient>
  ) => Promise<void>
) => {
  const receiver = await OtlpReceiver.start()
  const folder = mkdtempSync(join(tmpdir(), "emqttd-otlp-"))
  const port = await freePort()
  const args = ["--host", "127.0.0.1", "--port", `${port}`, "--set", "listeners.ws.enabled=false", "--data", folder]
  const environment = { OTEL_METRIC_EXPORT_INTERVAL: "100", OTEL_BSP_SCHEDULE_DELAY: "100", ...variables(receiver.url) }
  const broker = new EmqttdProcess(args, { environment })
  const clients: Array<TestClient> = []
  const connect = async (clientId: string) => {
    const client = await TestClient.open(port, 5)
    clients.push(client)
    return client.connect({ clientId })
  }
  try {
    await broker.told(/is ready/)
    await test(receiver, await connect("meter"), broker, connect)
  } finally {
    for (const client of clients) client.drop()
    broker.kill()
    await broker.ended
    await receiver.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}

interface Attribute {
  readonly key: string
  readonly value: object
}

const attributesOf = (attributes: ReadonlyArray<Attribute>) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]))

const metricIn = (name: string) => ({ body, path }: Received) => {
  if (path !== "/v1/metrics") return undefined
  const [{ resource, scopeMetrics }] = JSON.parse(body.toString()).resourceMetrics
  const metric = scopeMetrics[0].metrics.find((one: { readonly name: string }) => one.name === name)
  return metric === undefined ? undefined : { metric, resource: attributesOf(resource.attributes) }
}

const spansIn = ({ body, path }: Received) =>
  path === "/v1/traces" ? JSON.parse(body.toString()).resourceSpans[0].scopeSpans[0].spans : undefined

const traceId = "0af7651916cd43dd8448eb211c80319c"
const spanId = "b7ad6b7169203331"
const asking = (flags: string) => ({ userProperties: { traceparent: `00-${traceId}-${spanId}-${flags}` } })

describe("OpenTelemetry", () => {
  it("tells the log of a refusal", () =>
    withBroker((url) => ({ OTEL_EXPORTER_OTLP_ENDPOINT: url }), async (receiver, _client, broker) => {
      receiver.respond = (response) => response.writeHead(401).end()
      await broker.told(/the collector does not take the export.*signal=metrics.*status 401/)
    }))

  it("waits for a response only as long as its time-out says", () =>
    withBroker(
      (url) => ({ OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_EXPORTER_OTLP_METRICS_TIMEOUT: "1500" }),
      async (receiver, _client, broker) => {
        receiver.respond = () => {}
        await broker.told(/the collector does not take the export.*no response in 1500 ms/)
      }
    ))

  it.each([
    ["application/json", Buffer.from(`{"partialSuccess":{"rejectedDataPoints":"2"}}`)],
    ["application/x-protobuf", Buffer.from([0x0a, 0x02, 0x08, 0x02])]
  ])(
    "tells the log of rejected points in a response of type %s, and of the end of it",
    (type, body) =>
      withBroker((url) => ({ OTEL_EXPORTER_OTLP_ENDPOINT: url }), async (receiver, _client, broker) => {
        receiver.respond = (response) => response.writeHead(200, { "content-type": type }).end(body)
        await broker.told(/the collector does not take the export.*it rejects a part/)
        receiver.respond = (response) => response.writeHead(200).end(Buffer.from([0x0a, 0]))
        await broker.told(/the collector takes the export again/)
      })
  )

  it("gets the metrics, and a trace of the messages whose publisher asks for one", () =>
    withBroker(
      (url) => ({ OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_EXPORTER_OTLP_PROTOCOL: "http/json" }),
      async (receiver, client, _broker, connect) => {
        const subscriber = await connect("screen")
        await subscriber.subscribe("t", 1)
        await client.publish("t", "no trace", { qos: 1 })
        await client.publish("t", "no trace", { qos: 1, properties: asking("00") })
        await client.publish("t", "trace", { qos: 1, properties: asking("01") })
        const spans = await receiver.until(spansIn)
        assert.strictEqual(spans.length, 1)
        const [{ attributes, endTimeUnixNano, startTimeUnixNano, ...span }] = spans
        assert.deepInclude(span, { traceId, parentSpanId: spanId, name: "publish" })
        assert.isAtLeast(Number(endTimeUnixNano), Number(startTimeUnixNano))
        assert.deepInclude(attributesOf(attributes), {
          "messaging.system": "mqtt",
          "messaging.destination.name": "t",
          "messaging.client.id": "meter",
          "messaging.mqtt.qos": 1,
          "emqttd.receivers": 1
        })
        const { metric, resource } = await receiver.until((one) => {
          const found = metricIn("emqttd_messages_total")(one)
          const points = found?.metric.sum.dataPoints ?? []
          return points.some(({ asDouble }: { readonly asDouble: number }) => asDouble === 3) ? found : undefined
        })
        assert.isTrue(metric.sum.isMonotonic)
        assert.strictEqual(resource["service.name"], "emqttd")
        assert.isString(resource["service.instance.id"])
        const delays = await receiver.until(metricIn("emqttd_event_loop_delay_seconds"))
        const [{ bucketCounts, explicitBounds }] = delays.metric.histogram.dataPoints
        assert.strictEqual(delays.metric.unit, "s")
        assert.deepStrictEqual([bucketCounts.length, explicitBounds[0], explicitBounds.at(-1)], [17, 0.0001, 10])
      }
    ))

  it("gets protobuf by default, a trace of every message if the sampler says so, and the rest at the end", () =>
    withBroker(
      (url) => ({
        OTEL_EXPORTER_OTLP_ENDPOINT: url,
        OTEL_SERVICE_NAME: "plant",
        OTEL_TRACES_SAMPLER: "always_on",
        OTEL_BSP_SCHEDULE_DELAY: "600000"
      }),
      async (receiver, client, broker) => {
        await client.publish("boiler", "payload", { qos: 1 })
        broker.signal("SIGTERM")
        const { body, type } = await receiver.until((one) => one.path === "/v1/traces" ? one : undefined)
        assert.strictEqual(type, "application/x-protobuf")
        for (const text of ["boiler", "plant", "meter"]) assert.include(body.toString("latin1"), text)
      }
    ))

  it("names variables that it ignores", () =>
    withBroker(
      (url) => ({ OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }),
      async (_receiver, _client, broker) => {
        await broker.told(/OTEL_EXPORTER_OTLP_PROTOCOL: expected http\/protobuf or http\/json/)
      }
    ))
})
