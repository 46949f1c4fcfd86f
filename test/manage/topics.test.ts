// Topic filters and retained messages over the management API of a real broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { adminCall } from "../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

let inner: InnerBroker
beforeAll(async () => {
  inner = await startInnerBroker()
})
afterAll(() => inner.stop())

const call = (method: string, path: string) => adminCall(inner, method, `/api/v1/${path}`)

describe("topics", () => {
  it("are listed with the number of their subscribers, and each once", async () => {
    for (const clientId of ["t1", "t2", "t3"]) {
      const client = await inner.connect(5, { clientId })
      await client.subscribe("home/+", clientId === "t1" ? 2 : 0)
      await client.subscribe(`$share/g/home/${clientId}`)
      if (clientId !== "t3") await client.subscribe("$share/g/home/+", 1)
    }
    const { body } = await call("GET", "topics/")
    assert.deepStrictEqual(body, {
      total: 4,
      next: null,
      topics: [
        { topic_filter: "home/+", subscribers: 3, shared_subscribers: 2 },
        { topic_filter: "home/t1", subscribers: 0, shared_subscribers: 1 },
        { topic_filter: "home/t2", subscribers: 0, shared_subscribers: 1 },
        { topic_filter: "home/t3", subscribers: 0, shared_subscribers: 1 }
      ]
    })
    const { next, topics, total } = (await call("GET", "topics/?search=t&limit=2")).body
    assert.deepStrictEqual([topics.length, total], [2, 3])
    assert.lengthOf((await call("GET", `topics/?search=t&limit=2&after=${next}`)).body.topics, 1)
  })

  it("say who gets a message", async () => {
    const { body } = await call("GET", "topics/match?topic=home%2Fx")
    assert.deepStrictEqual(
      body.receivers.map((
        one: { client_id: string; qos: number; group: string | null }
      ) => [one.client_id, one.qos, one.group]),
      [["t1", 2, null], ["t1", 1, "g"], ["t2", 0, null], ["t2", 1, "g"], ["t3", 0, null]]
    )
    assert.strictEqual((await call("GET", "topics/match?topic=elsewhere")).body.total, 0)
    const wrong = await call("GET", "topics/match?topic=a%2F%2B")
    assert.strictEqual(wrong.status, 400)
    assert.match(wrong.body.message, /^topic: /)
  })
})

describe("retained messages", () => {
  const odd = "keep/a b?%~ü"

  it("are listed, read and deleted one by one, and their subscribers learn of it", async () => {
    const publisher = await inner.connect(5, { clientId: "p1" })
    await publisher.publish(odd, "on ✓", { retain: true, qos: 1 })
    await publisher.publish("keep/binary", Buffer.of(0xff, 0), { retain: true })
    const { body } = await call("GET", "retained/?filter=keep%2F%23&sort=payload_bytes&order=desc")
    assert.deepStrictEqual(body.retained.map(({ topic }: { topic: string }) => topic), [odd, "keep/binary"])
    assert.deepInclude(body.retained[0], { qos: 1, payload_bytes: 6, publisher: "p1", expires_at: null })
    const text = await call("GET", `retained/${encodeURIComponent(odd)}`)
    assert.deepInclude(text.body, { payload: "on ✓", payload_encoding: "text", truncated: false })
    const binary = await call("GET", "retained/keep%2Fbinary")
    assert.deepInclude(binary.body, { payload: "/wA=", payload_encoding: "base64" })
    const subscriber = await inner.connect(5, { clientId: "r1" })
    await subscriber.subscribe("keep/binary", 0, { rh: 2 })
    assert.strictEqual((await call("DELETE", "retained/keep%2Fbinary")).status, 204)
    await subscriber.receive("publish", { topic: "keep/binary", payload: "" })
    assert.strictEqual((await call("DELETE", "retained/keep%2Fbinary")).status, 404)
    assert.strictEqual((await call("GET", "retained/keep%2Fbinary")).status, 404)
  })

  it("are deleted by filter only with the right number", async () => {
    const publisher = await inner.connect(5, { clientId: "p2" })
    for (let number = 0; number < 450; number++) {
      publisher.send({ cmd: "publish", topic: `old/${number}`, payload: "x", qos: 0, retain: true, dup: false })
    }
    await publisher.publish("old/large", "x".repeat(100), { retain: true })
    const path = "retained/?filter=old%2F%23&max_bytes=10"
    assert.deepInclude((await call("DELETE", path)).body, { matching: 450, deleted: 0 })
    const wrong = await call("DELETE", `${path}&confirm=449`)
    assert.strictEqual(wrong.status, 409)
    assert.match(wrong.body.message, /450 messages match, not 449/)
    assert.strictEqual((await call("GET", "retained/?filter=old%2F%23&limit=0")).body.total, 451)
    assert.deepInclude((await call("DELETE", `${path}&confirm=450`)).body, { matching: 450, deleted: 450 })
    assert.strictEqual((await call("GET", "retained/?filter=old%2F%23")).body.total, 1)
    assert.strictEqual((await call("DELETE", "retained/?filter=a%2F%23%2Fb")).status, 400)
  })
})
