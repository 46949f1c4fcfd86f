// GET /api/v1/messages of a running broker: a subscription whose messages come as an endless HTTP response.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { adminCall } from "../../support/adminCall.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"

interface Data {
  readonly topic: string
  readonly payload: string
  readonly payload_encoding: string
  readonly retain: boolean
  readonly time: number
  readonly dropped: number
}

/** Reads events one by one, and skips heartbeats. */
class Reader {
  readonly response: Response
  readonly #aborting: AbortController
  #parts: ReadableStreamDefaultReader<Uint8Array> | undefined
  readonly #decoder = new TextDecoder()
  #text = ""

  constructor(response: Response, aborting: AbortController) {
    this.response = response
    this.#aborting = aborting
  }

  /** The next event as its name and data; "closed" at the end of the stream. */
  async next(): Promise<readonly [string, Data]> {
    for (;;) {
      const end = this.#text.indexOf("\n\n")
      if (end >= 0) {
        const lines = this.#text.slice(0, end).split("\n")
        this.#text = this.#text.slice(end + 2)
        const field = (name: string) => lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2)
        const data = field("data")
        if (data !== undefined) return [field("event") ?? "message", JSON.parse(data)]
        continue
      }
      this.#parts ??= this.response.body!.getReader()
      const { done, value } = await this.#parts.read()
      if (done) return ["closed", {} as Data]
      this.#text += this.#decoder.decode(value, { stream: true })
    }
  }

  close(): void {
    this.#aborting.abort()
  }
}

describe("GET /api/v1/messages", () => {
  let broker: HttpBroker
  beforeAll(async () => {
    broker = await startHttpBroker((settings) => ({
      ...settings,
      http: { ...settings.http, maxStreams: 4, streamBuffer: 16 * 1024 },
      authorization: { ...settings.authorization, sources: [{ type: "built_in", path: "" }] },
      listeners: settings.listeners.map((one) => ({ ...one, mountpoint: "%u/" }))
    }))
  })
  afterAll(() => broker.stop())

  const open = async (query: string, headers: Record<string, string> = broker.as.administrator) => {
    const aborting = new AbortController()
    const response = await fetch(`${broker.url}/api/v1/messages?${query}`, { headers, signal: aborting.signal })
    return new Reader(response, aborting)
  }
  const client = () => broker.connect(5, { username: "ann", password: Buffer.from("secret") })
  /** Resolves when no subscription is left, because the clients and streams of the test are closed. */
  const allClosed = async () => {
    const { services: { router }, streams } = broker.broker
    while (streams.size > 0 || router.subscriptionCount > 0) await new Promise((resolve) => setTimeout(resolve, 5))
  }

  it("sends each message that matches one of the filters, with its properties", async () => {
    const stream = await open("topic=ann/a/%2B&topic=ann/b", broker.as.administrator)
    assert.strictEqual(stream.response.headers.get("content-type"), "text/event-stream")
    const publisher = await client()
    await publisher.publish("a/1", "text ü", { qos: 1, properties: { contentType: "t", userProperties: { a: "b" } } })
    await publisher.publish("c", "no")
    await publisher.publish("b", Buffer.from([0xff]))
    const [name, { time, ...first }] = await stream.next()
    assert.strictEqual(name, "message")
    assert.closeTo(time, Date.now(), 60_000)
    assert.deepStrictEqual(first, {
      topic: "ann/a/1",
      payload: "text ü",
      payload_encoding: "text",
      qos: 1,
      retain: false,
      properties: { content_type: "t", user_properties: [["a", "b"]] }
    })
    const [, second] = await stream.next()
    assert.deepStrictEqual([second.topic, second.payload, second.payload_encoding], ["ann/b", "/w==", "base64"])
    stream.close()
    publisher.drop()
    await allClosed()
  })

  it("sends the retained messages first if the client asks for them, and lines of JSON", async () => {
    const publisher = await client()
    await publisher.publish("r/1", "kept", { retain: true })
    const without = await open("topic=r/%23", broker.as.user)
    const response = await fetch(`${broker.url}/api/v1/messages?topic=r/%23&retained=true`, {
      headers: { ...broker.as.user, accept: "application/x-ndjson" }
    })
    assert.strictEqual(response.headers.get("content-type"), "application/x-ndjson")
    const reader = response.body!.getReader()
    const line = JSON.parse(new TextDecoder().decode((await reader.read()).value))
    assert.deepStrictEqual([line.topic, line.payload, line.retain], ["r/1", "kept", true])
    await publisher.publish("r/2", "live", { retain: true })
    const live = JSON.parse(new TextDecoder().decode((await reader.read()).value))
    assert.deepStrictEqual([live.topic, live.retain], ["r/2", false])
    assert.strictEqual((await without.next())[1].topic, "r/2")
    await reader.cancel()
    without.close()
    publisher.drop()
    await allClosed()
  })

  it("tells a slow reader how many messages it has lost, at the place where they are missing", async () => {
    const stream = await open("topic=ann/slow")
    const publisher = await client()
    const payload = "x".repeat(10_000)
    const { counters } = broker.broker
    let sent = 0
    // The buffers of the sockets take the first ones.
    while (counters.event_streams_messages_dropped_total === 0) {
      for (let i = 0; i < 100; i++) {
        publisher.send({
          cmd: "publish",
          dup: false,
          qos: 0,
          retain: false,
          topic: "slow",
          payload: `${sent++} ${payload}`
        })
      }
      await publisher.ping()
    }
    let expected = 0
    let dropped = 0
    while (expected < sent) {
      const [name, data] = await stream.next()
      if (name === "dropped") {
        dropped += data.dropped
        expected += data.dropped
      } else assert.strictEqual(Number.parseInt(data.payload), expected++)
    }
    assert.isAbove(dropped, 0)
    assert.strictEqual(counters.event_streams_messages_dropped_total, dropped)
    stream.close()
    publisher.drop()
    await allClosed()
  })

  it("refuses filters that the principal may not read, invalid ones, other roles, and too many streams", async () => {
    const rule = { effect: "deny", action: "subscribe", topics: ["secret/#"] }
    const { body } = await adminCall(broker, "POST", "/api/v1/rules/", { rule })
    const status = async (query: string, headers = broker.as.user) => {
      const { response } = await open(query, headers)
      const text = response.status === 200 ? "" : await response.text()
      return [response.status, text === "" ? "" : JSON.parse(text)._tag]
    }
    assert.deepStrictEqual(await status("topic=secret/a"), [403, "MessageDenied"])
    assert.deepStrictEqual(await status("topic=a%23"), [400, "MessageInvalid"])
    assert.strictEqual((await status(""))[0], 400)
    assert.strictEqual((await status("topic=a", broker.as.publisher))[0], 403)
    const streams = await Promise.all([1, 2, 3, 4].map(() => open("topic=a")))
    assert.strictEqual((await status("topic=a", broker.as.administrator))[0], 503)
    for (const stream of streams) stream.close()
    await allClosed()
    await adminCall(broker, "DELETE", `/api/v1/rules/${body.number}`)
  })

  it("ends when the rules change so that the principal may no longer read, and sends nothing more", async () => {
    const stream = await open("topic=private", broker.as.user)
    const rule = { effect: "deny", action: "subscribe", topics: ["private"] }
    await adminCall(broker, "POST", "/api/v1/rules/", { rule })
    const publisher = await client()
    await publisher.publish("private", "secret")
    const [name, data] = await stream.next()
    assert.deepStrictEqual([name, data], ["end", { end: "not allowed any more to read private" }])
    assert.strictEqual((await stream.next())[0], "closed")
    publisher.drop()
    await allClosed()
  })

  it("stays subscribed after a crash of the router, and ends when the broker stops", async () => {
    const stream = await open("topic=ann/x")
    const { router } = broker.broker.services
    Reflect.get(router, "rebuild").call(router, undefined)
    const publisher = await client()
    await publisher.publish("x", "still here")
    assert.strictEqual((await stream.next())[1].payload, "still here")
    const stopped = Effect.runPromise(broker.broker.shutdown)
    assert.deepStrictEqual(await stream.next(), ["end", { end: "the broker stops" }])
    assert.strictEqual((await stream.next())[0], "closed")
    publisher.drop()
    await stopped
  })
})
