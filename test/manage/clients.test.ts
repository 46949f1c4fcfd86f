// Clients over the management API of a real broker: lists with filters and pages, and all about one client id.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { adminCall } from "../support/adminCall.ts"
import { fromToml } from "../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

const odd = "a/b ?#ü%\u001b[31m"
const long = "m".repeat(300)

let inner: InnerBroker
beforeAll(async () => {
  inner = await startInnerBroker(fromToml("connection.refuse_control_characters = false"))
  await inner.connect(5, { clientId: "c1", keepalive: 7 })
  await inner.connect(4, { clientId: odd })
  await inner.connect(4, { clientId: long })
})
afterAll(() => inner.stop())

const get = async (path: string) => {
  const { body, status } = await adminCall(inner, "GET", path)
  assert.strictEqual(status, 200, JSON.stringify(body))
  return body
}
const namesOf = async (query: string): Promise<Array<string>> =>
  (await get(`/api/v1/clients/?${query}`)).clients.map(({ client_id }: { client_id: string }) => client_id)

describe("clients", () => {
  it("are listed by client id, with what their CONNECT has asked for", async () => {
    const { clients, next, total } = await get("/api/v1/clients/")
    assert.deepStrictEqual([total, next, clients.length], [3, null, 3])
    const { connected_at, peer, ...first } = clients.find(({ client_id }: { client_id: string }) => client_id === "c1")
    assert.match(peer, /^127\.0\.0\.1:\d+$/)
    assert.isAtMost(Math.abs(connected_at - Date.now()), 600_000)
    assert.deepStrictEqual(first, {
      client_id: "c1",
      user_name: null,
      listener: "tcp",
      protocol: 5,
      subscriptions: 0,
      owed: 0,
      bytes_in: 17,
      bytes_out: 16,
      messages_in: 0,
      messages_out: 0,
      keep_alive_seconds: 7,
      clean_start: true,
      expiry_seconds: 0
    })
  })

  it("are found by each filter, and come in pages", async () => {
    assert.deepStrictEqual(await namesOf("prefix=a%2Fb"), [odd])
    assert.deepStrictEqual(await namesOf(`search=${encodeURIComponent("?#ü%")}`), [odd])
    assert.deepStrictEqual(await namesOf("protocol=5"), ["c1"])
    assert.deepStrictEqual(await namesOf("address=127.0.0.0/8&listener=tcp"), [odd, "c1", long])
    assert.deepStrictEqual(await namesOf("address=10.0.0.1"), [])
    assert.deepStrictEqual(await namesOf("listener=ws"), [])
    assert.deepStrictEqual(await namesOf("user_name=ann"), [])
    assert.deepStrictEqual(
      await namesOf("sort=connected_at&order=desc&limit=3"),
      await namesOf("sort=connected_at&order=asc").then((names) => names.reverse())
    )
    const { next } = await get("/api/v1/clients/?limit=2")
    assert.deepStrictEqual(await namesOf(`limit=2&after=${next}`), [long])
  })

  it("responds with 400 with the parameter if a value is not valid", async () => {
    for (const [query, message] of [["after=x", /^after: /], ["address=here", /^address: .*"here"/]] as const) {
      const { body, status } = await adminCall(inner, "GET", `/api/v1/clients/?${query}`)
      assert.strictEqual(status, 400)
      assert.match(body.message, message)
    }
  })

  it("are shown one by one, whatever their ids are", async () => {
    for (const clientId of ["c1", odd, long]) {
      const found = await get(`/api/v1/clients/${encodeURIComponent(clientId)}`)
      assert.deepInclude(found, { client_id: clientId, connected: true, will: null })
    }
    assert.strictEqual((await adminCall(inner, "GET", "/api/v1/clients/nobody")).status, 404)
  })

  it("have the numbers of their messages in and out, with every QoS", async () => {
    const [reader, writer] = [
      await inner.connect(4, { clientId: "reader" }),
      await inner.connect(5, { clientId: "writer" })
    ]
    await reader.subscribe("counted", 2)
    for (const qos of [0, 1, 2] as const) {
      await writer.publish("counted", "x", { qos })
      await reader.receive("publish")
    }
    await reader.publish("unread", "x", { qos: 1 })
    assert.deepInclude((await get("/api/v1/clients/reader")).connection, { messages_in: 1, messages_out: 3 })
    assert.deepInclude((await get("/api/v1/clients/?prefix=writer")).clients[0], { messages_in: 3, messages_out: 0 })
  })

  it("are shown with subscriptions, queue, messages in flight and will, also while they are away", async () => {
    const will = {
      topic: "gone/s1",
      payload: Buffer.from("secret"),
      qos: 1,
      retain: false,
      properties: { willDelayInterval: 3_600 }
    }
    const subscriber = await inner.connect(5, {
      clientId: "s1",
      will,
      properties: { sessionExpiryInterval: 7_200, receiveMaximum: 1 }
    })
    await subscriber.subscribe("jobs/#", 1)
    const publisher = await inner.connect(5, { clientId: "p1" })
    for (const topic of ["jobs/1", "jobs/2", "jobs/3"]) await publisher.publish(topic, "secret", { qos: 1 })
    await subscriber.receive("publish")
    const there = await get("/api/v1/clients/s1")
    assert.deepNestedInclude(there, {
      "connection.receive_maximum": 1,
      "session.expiry_seconds": 7_200,
      "session.expires_at": null,
      "session.owed": 3,
      "subscriptions[0].topic_filter": "jobs/#",
      "queue.messages[0].topic": "jobs/2",
      "queue.messages[1].topic": "jobs/3",
      "in_flight.total": 1,
      "in_flight.messages[0].awaits": "PUBACK",
      "in_flight.messages[0].message.topic": "jobs/1",
      "will.topic": "gone/s1",
      "will.payload_bytes": 6,
      "will.due_at": null,
      "events[0].event": "connected"
    })
    assert.notInclude(JSON.stringify(there), "secret")
    assert.deepStrictEqual(await namesOf("sort=owed&order=desc&limit=1"), ["s1"])
    subscriber.drop()
    let away = there
    while (away.connected) away = await get("/api/v1/clients/s1")
    assert.deepNestedInclude(away, { connection: null, "session.owed": 3, "session.subscriptions": 1 })
    assert.isAbove(away.session.expires_at, away.will.due_at)
    assert.notInclude(await namesOf("limit=100"), "s1")
  })
})
