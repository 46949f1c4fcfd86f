// Streams with per_tenant: each tenant has its own history and limits.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { killAndWait } from "../../cluster/deadMembers.ts"
import { payloads, publishInside } from "../../broker/stream/reading.ts"
import {
  addCustomer,
  addOperator,
  call,
  device,
  historyOf,
  ok,
  service,
  withHistory,
  withNodes
} from "./removalSupport.ts"

await import("../../../src/manage/server/webHandler.ts")

let cluster: BrokerCluster
afterEach(() => cluster.stop())

const start = async (...names: ReadonlyArray<string>) => {
  cluster = new BrokerCluster((settings) => withNodes(names.length, withHistory(settings)))
  const [a, b] = await cluster.start(...names)
  assert(a !== undefined)
  await Promise.all([addCustomer(a, "acme"), addCustomer(a, "Big Co"), addOperator(a)])
  await until("all nodes have the users", () => (b ?? a).broker.builtIn.users.size === 3)
  return [a, b ?? a] as const
}

describe("the history of tenants", () => {
  it("and their other views show the values of a format that the operator has declared", async () => {
    const payloads = [{
      name: "p",
      topics: ["tenants/+/x"],
      format: "cbor",
      proto: [],
      message: "",
      schema: "",
      invalid: "deliver"
    }]
    cluster = new BrokerCluster((settings) => withNodes(1, withHistory({ ...settings, payloads })))
    const [a] = await cluster.start("a")
    await addCustomer(a, "acme")
    await (await device(a, "acme", "d")).publish("x", Buffer.of(0x81, 7), { qos: 1, retain: true })
    const ask = (path: string) => ok(a, `GET ${path}`, undefined, "acme")
    assert.strictEqual((await ask("/streams/history/messages")).messages[0].decoded.json, "[7]")
    assert.strictEqual((await ask("/streams/history/chart?topic=x&field=0")).points[0].max, 7)
    assert.strictEqual((await ask("/topics/values?topic=x")).values[0].decoded.json, "[7]")
    assert.strictEqual((await ask("/topics/tree")).branches[0].preview, "[7]")
  })

  it("and their queues show no Response Topic of another tenant", async () => {
    const [a] = await start("a")
    const sleeper = await device(a, "acme", "d")
    await sleeper.subscribe("x", 1)
    await sleeper.disconnect()
    const operator = await service(a, "s")
    for (const responseTopic of ["tenants/acme/r", "tenants/Big Co/r"]) {
      await operator.publish("tenants/acme/x", "ask", { qos: 1, properties: { responseTopic } })
    }
    const shown: Array<unknown> = []
    for (const path of ["/queues/sessions/d", "/streams/history/messages"]) {
      for (const { properties } of (await ok(a, `GET ${path}`, undefined, "acme")).messages) {
        shown.push(properties?.response_topic ?? null)
      }
    }
    assert.deepStrictEqual(shown, ["r", null, "r", null])
  })

  it("survives 40 MB of another tenant and a crash, and the reader of that tenant is told", async () => {
    const [a] = await start("a")
    await (await device(a, "acme", "d")).publish("x", "mine", { qos: 1 })
    const behind = await device(a, "Big Co", "behind")
    await behind.subscribe("$stream/history@earliest", 1)
    await behind.disconnect()
    const flood = await device(a, "Big Co", "d")
    for (let sent = 0; sent < 200; sent++) await flood.publish("x", Buffer.alloc(200_000, "b"), { qos: 1 })
    assert.isAtMost(a.broker.services.streams.ofTenants.bytesOf("Big Co@1"), 1024 * 1024)
    await cluster.kill("a")
    const again = await cluster.startOne("a")
    const reader = await device(again, "acme", "r")
    await reader.subscribe("$s/earliest/#", 1)
    await reader.receive("publish", { topic: "x", payload: Buffer.from("mine") })
    await reader.expectNothing()
    const notice = await (await device(again, "Big Co", "behind")).receive("publish")
    assert.strictEqual(notice.topic, "$SYS/streams/history/expired")
    assert.deepInclude(JSON.parse(String(notice.payload)), { stream: "history" })
  })

  it("hides the operator's streams and the messages of others", async () => {
    const [a] = await start("a")
    const client = await device(a, "acme", "d")
    await client.publish("t/1", "1", { qos: 1 })
    await (await device(a, "Big Co", "d")).publish("t/1", "2", { qos: 1 })
    for (const name of ["all", "none", "history:acme"]) {
      const subscriptions = [{ topic: `$stream/${name}/t/1`, qos: 1 as const }]
      client.send({ cmd: "subscribe", messageId: 9, subscriptions })
      await client.receive("suback", { granted: [0x8f] })
      const { body, status } = await call(a, `GET /streams/${encodeURIComponent(name)}/messages`, undefined, "acme")
      assert.deepStrictEqual([status, body.message], [404, `there is no stream ${name}`])
    }
    assert.strictEqual((await call(a, "GET /streams/history:Big+Co@1/messages", undefined, "acme")).status, 404)
    assert.deepStrictEqual(await historyOf(a, "history/messages", "acme"), ["t/1 1"])
    assert.deepStrictEqual(await historyOf(a, "history/messages?filter=tenants/Big%20Co/%23", "acme"), [])
    assert.lengthOf((await ok(a, "GET /streams/history/chart?topic=t/1", undefined, "acme")).points, 1)
    const { streams } = await ok(a, "GET /streams/", undefined, "acme")
    assert.lengthOf(streams, 1)
    assert.deepInclude(streams[0], { name: "history", filters: ["#"], messages: 1 })
    assert.deepInclude((await ok(a, "GET /streams/")).streams[0], { name: "history", per_tenant: true, messages: 2 })
    assert.deepInclude(await ok(a, "DELETE /streams/history/messages", undefined, "acme"), { deleted: 1 })
    assert.deepStrictEqual(await historyOf(a, "history/messages?filter=tenants/Big%20Co/%23"), ["tenants/Big Co/t/1 2"])
    assert.strictEqual((await call(a, "GET /streams/history/messages")).status, 400)
    const operator = await service(a, "s")
    await operator.subscribe("$stream/history@earliest/tenants/Big Co/#", 1)
    assert.deepStrictEqual(await payloads(operator, 1), ["2"])
  })

  it("follows the quota history_bytes", async () => {
    const [a] = await start("a")
    const client = await device(a, "acme", "d")
    for (let sent = 0; sent < 40; sent++) await client.publish("x", Buffer.alloc(20_000), { qos: 1 })
    assert.isAbove(a.broker.services.streams.ofTenants.bytesOf("acme@1"), 700_000)
    await ok(a, "PATCH /tenants/acme", { quotas: { history_bytes: 200_000 } })
    await until("it fits", () => a.broker.services.streams.ofTenants.bytesOf("acme@1") <= 200_000)
  })

  it("checks a bounded number of quiet tenants in a second, and commits QoS 0 of all", async () => {
    const [a] = await start("a")
    const { journal, streams, tenants } = a.broker.services
    for (let number = 0; number < 1_000; number++) {
      tenants.add(`t${number}`, 0)
      publishInside(a.broker, `tenants/t${number}/x`, String(number))
    }
    await (await device(a, "acme", "d")).publish("x", "lazy")
    await until("they are quiet", () => streams.ofTenants.size === 1_001 && streams.ofTenants.checked.length === 200)
    await until("all is committed", () => !streams.ofTenants.recordRuns(false))
    const batch = journal.barrier()
    await until("it is on disk", () => journal.committed >= batch)
    await cluster.kill("a")
    const again = await cluster.startOne("a")
    assert.deepStrictEqual(await historyOf(again, "history/messages", "t999"), ["x 999"])
    assert.deepStrictEqual(await historyOf(again, "history/messages", "acme"), ["x lazy"])
  })

  it("is read across nodes, and stays when a node leaves", async () => {
    const [a, b] = await start("a", "b")
    const reader = await device(a, "acme", "r")
    await reader.subscribe("$stream/history", 1)
    const client = await device(b, "acme", "d")
    await client.publish("x", "1", { qos: 1 })
    assert.deepStrictEqual(await payloads(reader, 1), ["1"])
    await ok(b, "POST /cluster/leave", { not_to: [] })
    await until("b has left", () => b.broker.clusteredNode?.state === "left")
    assert.strictEqual(b.broker.services.streams.ofTenants.bytesOf("acme@1"), 0)
    assert.deepStrictEqual(await historyOf(a, "history/messages", "acme"), ["x 1"])
  })

  it("reports a gap when a member is gone with its store", async () => {
    const [a, b] = await start("a", "b")
    await (await device(b, "acme", "d")).publish("x", "1", { qos: 1 })
    const { remote } = a.broker.services.streams.sources
    await until("a knows the log of b", () => remote.value?.streamsOf("b").includes("history") === true)
    await killAndWait(cluster, "b")
    await ok(a, "POST /cluster/members/b/remove", {})
    const { lost } = await ok(a, "GET /streams/history/messages", undefined, "acme")
    assert.deepStrictEqual(lost, [{ node: "b", reason: "damaged", cause: "gone" }])
  })
})
