// Sessions and subscriptions over the management API of a real broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { adminCall } from "../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

let inner: InnerBroker
beforeAll(async () => {
  inner = await startInnerBroker((settings) => ({
    ...settings,
    authorization: { ...settings.authorization, sources: [{ type: "built_in" }] }
  }))
})
afterAll(() => inner.stop())

const call = (method: string, path: string, body?: unknown) => adminCall(inner, method, `/api/v1/${path}`, body)
const kept = { properties: { sessionExpiryInterval: 7_200 } }
const of = (clientId: string, topicFilter: string): string =>
  `subscriptions/?client_id=${encodeURIComponent(clientId)}&topic_filter=${encodeURIComponent(topicFilter)}`

/** A session of a client that is away, with one subscription. */
const away = async (clientId: string, will?: object) => {
  const client = await inner.connect(5, { clientId, ...kept, ...(will === undefined ? {} : { will }) } as object)
  assert.strictEqual(
    (await call("POST", "subscriptions/", { client_id: clientId, topic_filter: "jobs/#", qos: 1 })).status,
    200
  )
  client.drop()
  while (inner.session(clientId).connected) await new Promise((resolve) => setImmediate(resolve))
}

describe("sessions", () => {
  it("are listed and shown while their clients are away", async () => {
    await inner.connect(4, { clientId: "here" })
    await away("b/1")
    const { body } = await call("GET", "sessions/")
    assert.deepStrictEqual([body.total, body.next], [2, null])
    const { expires_at, ...session } = body.sessions[0]
    assert.isAbove(expires_at, Date.now() + 3_600_000)
    assert.deepStrictEqual(session, {
      client_id: "b/1",
      user_name: null,
      connected: false,
      stored: true,
      expiry_seconds: 7_200,
      subscriptions: 1,
      owed: 0
    })
    const namesOf = async (query: string) =>
      (await call("GET", `sessions/?${query}`)).body.sessions.map(({ client_id }: { client_id: string }) => client_id)
    assert.deepStrictEqual(await namesOf("connected=false"), ["b/1"])
    assert.deepStrictEqual(await namesOf("connected=true"), ["here"])
    const first = await call("GET", "sessions/?sort=expires_at&order=desc&limit=1")
    assert.deepStrictEqual(first.body.sessions[0].client_id, "here")
    assert.deepStrictEqual(await namesOf(`sort=expires_at&order=desc&limit=1&after=${first.body.next}`), ["b/1"])
    assert.strictEqual((await call("GET", "sessions/b%2F1")).body.connected, false)
  })

  it("end with their messages, and their wills are published", async () => {
    const watcher = await inner.connect(5, { clientId: "watcher" })
    await call("POST", "subscriptions/", { client_id: "watcher", topic_filter: "gone" })
    const will = {
      topic: "gone",
      payload: Buffer.from("b1"),
      qos: 0,
      retain: false,
      properties: { willDelayInterval: 3_600 }
    }
    await away("b1", will)
    assert.strictEqual((await call("DELETE", "sessions/b1")).status, 204)
    await watcher.receive("publish", { topic: "gone", payload: "b1" })
    assert.strictEqual((await call("DELETE", "sessions/b1")).status, 404)
    assert.strictEqual((await call("GET", "sessions/b1")).status, 404)
    const back = await inner.connect(5, { clientId: "b1", clean: false, ...kept })
    assert.isFalse(back.connack.sessionPresent)
  })

  it("end while their clients are connected, who get 0x98", async () => {
    const client = await inner.connect(5, { clientId: "e1", ...kept })
    assert.strictEqual((await call("DELETE", "sessions/e1")).status, 204)
    await client.receive("disconnect", { reasonCode: 0x98 })
    await client.expectClosed()
  })
})

describe("subscriptions", () => {
  it("are added and removed for a client by the administrator, whatever its access rules say", async () => {
    const client = await inner.connect(5, { clientId: "c 1" })
    const rule = await call("POST", "rules/", { rule: { effect: "deny", action: "subscribe" } })
    assert.strictEqual(await client.subscribe("work/+", 1), 0x87)
    const wanted = { client_id: "c 1", topic_filter: "work/+", qos: 1, no_local: true, identifier: 7 }
    const added = await call("POST", "subscriptions/", wanted)
    const expected = { ...wanted, retain_as_published: false, retain_handling: 0 }
    assert.deepStrictEqual(added, { status: 200, body: expected })
    assert.deepStrictEqual((await call("GET", of("c 1", "work/+"))).body.subscriptions, [expected])
    const { router } = inner.broker.services
    const matching = () => router.match(inner.broker.services.topics.of("work/1")).routes.length
    assert.strictEqual(matching(), 1)
    assert.strictEqual((await call("DELETE", of("c 1", "work/+"))).status, 204)
    assert.strictEqual(matching(), 0)
    assert.strictEqual((await call("DELETE", of("c 1", "work/+"))).status, 404)
    await call("DELETE", `rules/${rule.body.number}`)
    assert.match(inner.lines.join("\n"), /client subscribed by the administrator.*"by"/)
  })

  it("bring their retained messages", async () => {
    const { services } = inner.broker
    const { Message } = await import("../../src/mqtt/Message.ts")
    const { brokerSource } = await import("../../src/broker/publish/Source.ts")
    const payload = new TextEncoder().encode("on")
    const message = Message.make({
      topic: "lamp",
      payload,
      qos: 0,
      retain: true,
      publisher: "",
      properties: null,
      now: 0
    })
    services.publish(message, brokerSource)
    const client = await inner.connect(5, { clientId: "c1" })
    await call("POST", "subscriptions/", { client_id: "c1", topic_filter: "lamp" })
    await client.receive("publish", { topic: "lamp", payload: "on", retain: true })
  })

  it("are refused as a client's own would be", async () => {
    const bad = await call("POST", "subscriptions/", { client_id: "c1", topic_filter: "a/#/b" })
    assert.strictEqual(bad.status, 409)
    assert.match(bad.body.message, /Topic Filter/i)
    assert.strictEqual((await call("POST", "subscriptions/", { client_id: "nobody", topic_filter: "a" })).status, 404)
  })

  it("are found by client, filter, QoS and shared group", async () => {
    for (const client_id of ["f1", "f2"]) {
      await inner.connect(5, { clientId: client_id })
      for (const topic_filter of ["find/1", "find/2", "$share/g/find/#"]) {
        await call("POST", "subscriptions/", { client_id, topic_filter, qos: client_id === "f1" ? 1 : 0 })
      }
    }
    const found = async (query: string) =>
      (await call("GET", `subscriptions/?${query}`)).body.subscriptions.map(
        ({ client_id, topic_filter }: { client_id: string; topic_filter: string }) => `${client_id} ${topic_filter}`
      )
    const all = ["f1 $share/g/find/#", "f1 find/1", "f1 find/2", "f2 $share/g/find/#", "f2 find/1", "f2 find/2"]
    assert.deepStrictEqual(await found("search=find"), all)
    assert.deepStrictEqual(await found("client_id=f2"), all.slice(3))
    assert.deepStrictEqual(await found("group=g&qos=1"), ["f1 $share/g/find/#"])
    assert.deepStrictEqual(await found("prefix=find%2F&sort=topic_filter"), [
      "f1 find/1",
      "f2 find/1",
      "f1 find/2",
      "f2 find/2"
    ])
    const { next } = (await call("GET", "subscriptions/?search=find&limit=4")).body
    assert.deepStrictEqual(await found(`search=find&after=${next}`), all.slice(4))
  })
})
