// Calls as old programs and tutorials send them, with the responses that they look at.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import type { TestClient } from "../../../support/TestClient.ts"
import { type HttpBroker, startHttpBroker } from "../../../support/httpBroker.ts"

describe("publishing as before", () => {
  let broker: HttpBroker
  let subscriber: TestClient
  beforeAll(async () => {
    broker = await startHttpBroker()
    subscriber = await broker.connect(5, { username: "ann", password: Buffer.from("secret") })
    await subscriber.subscribe("#", 2)
  })
  afterAll(async () => {
    subscriber.drop()
    await broker.stop()
  })

  const post = async (path: string, body: BodyInit, headers = broker.as.user) => {
    const response = await fetch(`${broker.url}${path}`, { method: "POST", body, headers })
    const text = await response.text()
    return [response.status, text.startsWith("{") || text.startsWith("[") ? JSON.parse(text) : text]
  }
  const arrives = async (topic: string, payload: string, more: object = {}) =>
    subscriber.acknowledge(await subscriber.receive("publish", { topic, payload, ...more }))

  it("the first emqttd: curl -d 'qos=1&retain=0&topic=/a/b/c&message=hello' /mqtt/publish", async () => {
    const form = (text: string) => post("/mqtt/publish", new URLSearchParams(text))
    assert.deepStrictEqual(await form("qos=1&retain=0&topic=/a/b/c&message=hello+from+http..."), [200, "ok"])
    await arrives("/a/b/c", "hello from http...", { qos: 1 })
    assert.deepStrictEqual(await form("client=http&topics=t1,t2&message=x"), [200, "ok"])
    await arrives("t1", "x")
    await arrives("t2", "x")
    assert.deepStrictEqual(await form("qos=3&topic=a&message=x"), [400, "Bad QoS"])
    assert.deepStrictEqual(await form("topic=a/%23&message=x"), [400, "Bad Topics"])
    assert.deepStrictEqual(await form("message=x"), [400, "Bad Topics"])
    const [status] = await post("/mqtt/publish", new URLSearchParams("topic=a&message=x"), {
      authorization: "Basic eDp5"
    })
    assert.strictEqual(status, 401)
  })

  it("version 2: always status 200, with code and result", async () => {
    const path = "/api/v2/mqtt/publish"
    const body = `{"topic":"test","payload":"hello","qos":1,"retain":false,"client_id":"C_1492145414740"}`
    assert.deepStrictEqual(await post(path, body), [200, { code: 0, result: [] }])
    await arrives("test", "hello", { qos: 1 })
    const codeOf = async (text: string) => {
      const [status, { code }] = await post(path, text)
      return [status, code]
    }
    assert.deepStrictEqual(await codeOf(`{"payload":"hello"}`), [200, 107])
    assert.deepStrictEqual(await codeOf(`{"topic":"t","qos":"1"}`), [200, 108])
    assert.deepStrictEqual(await codeOf("topic=t"), [200, 109])
  })

  it.each(["/api/v4/mqtt/publish", "/api/v2/mqtt/publish", "/api/v5/publish", "/api/v1/publish"])(
    "%s keeps all digits of an object, and refuses a payload that it would change",
    async (path) => {
      const payload = `{"id":1811234567890123457,"list":[-9007199254740993,0.12345678901234567890123,1e400]}`
      await post(path, `{"topic":"digits","payload":${payload}}`)
      await arrives("digits", payload)
      const wrong = [
        Buffer.from(`{"topic":"t","payload":"gr\xfcn"}`, "latin1"),
        `{"topic":"t","payload":"\\ud800"}`,
        `{"topic":"t\\ud800","payload":""}`,
        `{"topic":"t","payload":${"[".repeat(50_000)}${"]".repeat(50_000)}}`,
        `{"topic":"t","payload":"eA==x","encoding":"hex"}`,
        `{"topic":"t","payload":"eHh4e","${path.includes("v1") ? "payload_" : ""}encoding":"base64"}`
      ]
      for (const body of wrong) {
        const [status, { code }] = await post(path, body)
        assert.isTrue(status === 400 || code > 100, String(body).slice(0, 60))
      }
    }
  )

  it("a form keeps bytes, and version 4 keeps properties", async () => {
    assert.deepStrictEqual(await post("/mqtt/publish", "topic=bytes&message=%00%FA+%b8%zz%"), [200, "ok"])
    const { payload } = await subscriber.receive("publish", { topic: "bytes" })
    assert.deepStrictEqual(payload, Buffer.from("\x00\xfa \xb8%zz%", "latin1"))
    assert.deepStrictEqual(await post("/mqtt/publish", "topic=a%FF&message=x"), [400, "Bad Topics"])
    assert.deepStrictEqual(await post("/mqtt/publish", "topic=a&message=x&retain=on"), [400, "Bad Retain"])
    await post("/api/v4/mqtt/publish", `{"topic":"p","payload":"","properties":{"content_type":"text/csv"}}`)
    assert.strictEqual((await subscriber.receive("publish", { topic: "p" })).properties?.contentType, "text/csv")
  })

  it("a request cannot multiply its payload by its topics", async () => {
    const [topics, payload] = ["$t,".repeat(1_000), "x".repeat(100_000)]
    assert.strictEqual((await post("/mqtt/publish", `topics=${topics}&message=${payload}`))[0], 413)
    const one = { topics: "$t,".repeat(100), payload }
    const [, { data }] = await post("/api/v4/mqtt/publish_batch", JSON.stringify([one, one]))
    assert.deepStrictEqual(data.map(({ code }: { code: number }) => code), [0, 102])
  })

  it("version 4: code 0, a payload that is an object, several topics, and lists", async () => {
    const path = "/api/v4/mqtt/publish"
    const body = `{"topic":"a/b/c","payload":"Hello World","qos":1,"retain":false,"clientid":"example"}`
    assert.deepStrictEqual(await post(path, body, broker.as.publisher), [200, { code: 0 }])
    await arrives("a/b/c", "Hello World")
    assert.deepStrictEqual(await post(path, `{"topics":"a,b","payload":{"on":true},"clientid":"e"}`), [200, {
      code: 0
    }])
    await arrives("a", `{"on":true}`)
    await arrives("b", `{"on":true}`)
    const list = `[{"topic":"a","payload":"eA==","encoding":"base64","clientid":"e"},{"topic":"a/+","clientid":"e"}]`
    assert.deepStrictEqual(await post("/api/v4/mqtt/publish_batch", list), [200, {
      data: [{ topic: "a", code: 0 }, { topic: "a/+", code: 115 }],
      code: 0
    }])
    await arrives("a", "x")
  })

  it("version 5: an id, or the reason why nobody got the message", async () => {
    const path = "/api/v5/publish"
    const message = {
      payload_encoding: "plain",
      topic: "api/example/topic",
      qos: 0,
      clientid: "api_example_client",
      payload: "hello emqx api",
      properties: { message_expiry_interval: 60, correlation_data: "id", user_properties: { foo: "bar" } },
      retain: false
    }
    const [status, body] = await post(path, JSON.stringify(message), broker.as.administrator)
    assert.strictEqual(status, 200)
    assert.match(body.id, /^[0-9A-F]{32}$/)
    const { properties } = await subscriber.receive("publish", { payload: "hello emqx api" })
    assert.deepStrictEqual(properties?.correlationData, Buffer.from("id"))
    assert.deepStrictEqual({ ...properties?.userProperties }, { foo: "bar" })

    const nobody = { reason_code: 16, message: "no_matching_subscribers" }
    const unheard = { topic: "$unheard", payload: "" }
    assert.deepStrictEqual(await post(path, JSON.stringify(unheard)), [202, nobody])
    const [, list] = await post(`${path}/bulk`, JSON.stringify([{ topic: "heard", payload: "" }, unheard]))
    assert.deepStrictEqual([typeof list[0].id, list[1]], ["string", nobody])
    await subscriber.receive("publish", { topic: "heard" })
    assert.deepStrictEqual(await post(path, `{"topic":"a/#","payload":""}`), [
      400,
      { reason_code: 144, message: "topic_name_invalid" }
    ])
    const [wrong, { code }] = await post(path, `{"topic":"a"}`)
    assert.deepStrictEqual([wrong, code], [400, "BAD_REQUEST"])
    const [refused] = await post(path, JSON.stringify(unheard), broker.as.viewer)
    assert.strictEqual(refused, 403)
  })
})

it("http.legacy_publish = false turns the old paths off, and no others", async () => {
  const broker = await startHttpBroker((settings) => ({
    ...settings,
    http: { ...settings.http, legacyPublish: false }
  }))
  try {
    const statusOf = async (path: string) => {
      const body = `{"topic":"t","payload":"1"}`
      return (await fetch(broker.url + path, { method: "POST", body, headers: broker.as.administrator })).status
    }
    const paths = ["/mqtt/publish", "/api/v2/mqtt/publish", "/api/v4/mqtt/publish", "/api/v4/mqtt/publish_batch"]
    for (const path of paths) assert.strictEqual(await statusOf(path), 404, path)
    assert.strictEqual(await statusOf("/api/v5/publish"), 202)
  } finally {
    await broker.stop()
  }
})
