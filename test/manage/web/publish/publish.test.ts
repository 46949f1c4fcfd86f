// POST /api/v1/publish of a running broker: a message over HTTP means the same as a PUBLISH, with the rights of its
// principal.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { readMessage } from "../../../../src/manage/messages/readMessages.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { basic, type HttpBroker, startHttpBroker } from "../../../support/httpBroker.ts"

describe("POST /api/v1/publish", () => {
  let broker: HttpBroker
  beforeAll(async () => {
    broker = await startHttpBroker((settings) => ({
      ...settings,
      authorization: { ...settings.authorization, sources: [{ type: "built_in", path: "" }] },
      connection: { ...settings.connection, maxTopicLevels: 5 },
      listeners: settings.listeners.map((one) => ({ ...one, mountpoint: "%u/" }))
    }))
    const rule = { effect: "deny", action: "publish", topics: ["secret/#"] }
    const { status } = await adminCall(broker, "POST", "/api/v1/rules/", { rule })
    assert.strictEqual(status, 200)
  })
  afterAll(() => broker.stop())

  const publish = async (body: unknown, headers = broker.as.publisher) => {
    const response = await fetch(`${broker.url}/api/v1/publish`, {
      method: "POST",
      headers,
      body: typeof body === "string" ? body : JSON.stringify(body)
    })
    return { status: response.status, body: await response.json() }
  }
  /** An MQTT client as user ann, whose topics begin with "ann/". */
  const client = () => broker.connect(5, { username: "ann", password: Buffer.from("secret") })

  it("delivers the message with all its properties, and says how many got it", async () => {
    const subscriber = await client()
    await subscriber.subscribe("a/+", 2)
    const message = {
      topic: "ann/a/b",
      payload: "AAH/",
      payload_encoding: "base64",
      qos: 1,
      properties: {
        content_type: "x/y",
        response_topic: "r",
        correlation_data: "//8=",
        message_expiry_interval: 60,
        user_properties: [["a", "1"], ["a", "2"]]
      }
    }
    const { body, status } = await publish(message)
    assert.deepStrictEqual([status, body], [200, { reason: "Success", reason_code: 0, receivers: 1 }])
    const received = await subscriber.receive("publish", { topic: "a/b", qos: 1 })
    assert.deepStrictEqual(received.payload, Buffer.from([0, 1, 255]))
    assert.deepStrictEqual({ ...received.properties, userProperties: { ...received.properties?.userProperties } }, {
      contentType: "x/y",
      responseTopic: "r",
      correlationData: Buffer.from([255, 255]),
      messageExpiryInterval: 60,
      userProperties: { a: ["1", "2"] }
    })
    await subscriber.acknowledge(received)
    subscriber.drop()
  })

  it("publishes as an MQTT user below its mount point and under its access rules", async () => {
    const subscriber = await client()
    await subscriber.subscribe("#")
    assert.strictEqual((await publish({ topic: "mine", payload: "1" }, broker.as.user)).status, 200)
    await subscriber.receive("publish", { topic: "mine", payload: "1" })
    const denied = await publish({ topic: "secret/a", payload: "2" }, broker.as.user)
    assert.deepStrictEqual([denied.status, denied.body.reason, denied.body._tag], [
      403,
      "Not Authorized",
      "MessageDenied"
    ])
    await subscriber.expectNothing()
    subscriber.drop()
  })

  it("lets a key with topics publish only there, and nobody publish under $SYS", async () => {
    const { body } = await adminCall(broker, "POST", "/api/v1/keys/", {
      name: "shop",
      role: "publisher",
      topics: ["orders/#"]
    })
    const shop = basic(`shop:${body.secret}`)
    assert.strictEqual((await publish({ topic: "orders/1", payload: "" }, shop)).status, 200)
    assert.strictEqual((await publish({ topic: "other", payload: "" }, shop)).status, 403)
    assert.strictEqual((await publish({ topic: "$SYS/x", payload: "" }, broker.as.administrator)).status, 403)
  })

  it("refuses a placeholder in the topics of a key, because it would be plain text", async () => {
    const key = { name: "own", role: "publisher", topics: ["orders/${username}/#"] }
    assert.include(
      JSON.stringify((await adminCall(broker, "POST", "/api/v1/keys/", key)).body),
      "cannot have placeholders"
    )
  })

  it("publishes a list in its order and gives a result for each message", async () => {
    const subscriber = await client()
    await subscriber.subscribe("l/#")
    const list = ["1", "2", "3"].map((payload) => ({ topic: `l/${payload}`, payload }))
    const { body, status } = await publish([...list, { topic: "secret/x", payload: "" }], broker.as.user)
    assert.strictEqual(status, 403)
    assert.deepStrictEqual(
      body.results.map((one: { reason: string; receivers: number }) => [one.reason, one.receivers]),
      [["Success", 1], ["Success", 1], ["Success", 1], ["Not Authorized", 0]]
    )
    for (const payload of ["1", "2", "3"]) await subscriber.receive("publish", { payload })
    const accepted = await publish(list, broker.as.user)
    assert.deepStrictEqual([accepted.status, accepted.body.receivers], [200, 3])
    assert.deepStrictEqual((await publish([])).body, { receivers: 0, results: [] })
    subscriber.drop()
  })

  it("publishes nothing of a list with an invalid message, and names the message", async () => {
    const { counters } = broker.broker
    const before = counters.messages_received_qos0_total
    const valid = { topic: "v", payload: "" }
    for (
      const [invalid, reason] of [
        [{ topic: "a/#", payload: "" }, "Topic Name Invalid"],
        [{ topic: "1/2/3/4/5/6", payload: "" }, "Topic Name Invalid"],
        [{ topic: "", payload: "" }, "Topic Name Invalid"],
        [{ topic: "t" }, "Malformed Packet"],
        [{ topic: "t", payload: "", qos: 3 }, "Malformed Packet"],
        [{ topic: "t", payload: "", properties: { response_topic: "+" } }, "Protocol Error"],
        [{ topic: "t", payload: "", properties: { content_type: "x".repeat(65_536) } }, "Malformed Packet"]
      ] as const
    ) {
      const { body, status } = await publish([valid, invalid])
      assert.deepStrictEqual([status, body.reason], [400, reason], JSON.stringify(invalid).slice(0, 100))
      assert.include(body.message, "messages[1]")
    }
    assert.strictEqual((await publish("{")).status, 400)
    assert.strictEqual((await publish(Array.from({ length: 1001 }, () => valid))).status, 400)
    assert.strictEqual(counters.messages_received_qos0_total, before)
  })
})

describe("readMessage", () => {
  it("accepts user properties as an object too, and names what is wrong", () => {
    const { properties } = readMessage({ topic: "t", payload: "", properties: { user_properties: { a: "1" } } })
    assert.deepStrictEqual(properties, { userProperties: [["a", "1"]] })
    assert.throws(() => readMessage({ topic: "t", payload: "", properties: { ttl: 1 } }), /"ttl"/)
    assert.throws(() => readMessage({ topic: "t", payload: "", retained: true }), /unknown field "retained"/)
    assert.throws(() => readMessage({ topic: "t", payload: "?", payload_encoding: "base64" }), /valid base64/)
  })
})

it("http.max_publish_rate holds for each key, with a clear response and one line in the log", async () => {
  const broker = await startHttpBroker((settings) => ({ ...settings, http: { ...settings.http, maxPublishRate: 2 } }))
  try {
    const message = { topic: "t", payload: "1" }
    const publish = (path: string, body: unknown, headers = broker.as.publisher) =>
      fetch(broker.url + path, { method: "POST", headers, body: JSON.stringify(body) })
    assert.strictEqual((await publish("/api/v1/publish", Array(1_000).fill(message))).status, 200)
    const refused = await publish("/api/v1/publish", message)
    const body = await refused.json()
    assert.deepStrictEqual([refused.status, body._tag], [429, "TooFast"])
    assert.strictEqual(body.message, "key publisher-key publishes faster than http.max_publish_rate allows")
    // 998 messages too many, at two a second.
    assert.closeTo(Number(refused.headers.get("retry-after")), 480, 20)
    for (const path of ["/api/v5/publish", "/mqtt/publish"]) {
      const headers = { ...broker.as.publisher, "content-type": "application/x-www-form-urlencoded" }
      const response = path === "/mqtt/publish"
        ? await fetch(broker.url + path, { method: "POST", headers, body: "topic=t&message=1" })
        : await publish(path, message)
      assert.strictEqual(response.status, 429, path)
      assert.isAbove(Number(response.headers.get("retry-after")), 400, path)
    }
    assert.strictEqual(broker.broker.counters.messages_rate_refused_total, 3)
    const lines = broker.lines.filter((line) => line.includes("http.max_publish_rate"))
    assert.strictEqual(lines.length, 1)
    assert.include(lines[0], "key publisher-key")
    // Others are not concerned.
    assert.strictEqual((await publish("/api/v1/publish", message, broker.as.administrator)).status, 200)
    assert.strictEqual((await publish("/api/v1/publish", message, broker.as.user)).status, 200)
    for (let times = 0; times < 5; times++) {
      assert.strictEqual((await adminCall(broker, "POST", "/api/v1/publish", message)).status, 200)
    }
  } finally {
    await broker.stop()
  }
})
