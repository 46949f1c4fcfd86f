// The verified sender on one broker, for each way that a message can take.
import { afterAll, afterEach, assert, beforeAll, it } from "@effect/vitest"
import { patch } from "../../manage/config/calls.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"
import type { ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { inProcess, withPlugins } from "../plugins/support.ts"
import { addTenant, loginOf } from "../tenants/support.ts"
import { as, clientId, forged, namesIn, nextSender, nextSenders, user, will } from "./senderSupport.ts"

const toml = `
  authentication.links = ["users", "anonymous"]
  connection.refuse_control_characters = false
  access.anonymous = "loopback"
  receipts.verified_topics = ["v/#", "tenants/+/v/#"]
  receipts.trusted_bridges = ["edge", "bridge:cloud", "acme/edge"]
  shared.groups = [{ name = "g", dead_letter_topic = "dead" }, { name = "out", dead_letter_topic = "tenants/acme" }]
  rewrite.rules = [{ action = "publish", filter = "old/#", pattern = "^old/(.*)$", to = "v/$1" }]
  streams.all.filters = ["v/kept"]
  [message_rules.copy]
  sql = 'SELECT * FROM "v/raw"'
  publish_topic = "v/copied"`

let node: HttpBroker
beforeAll(async () => {
  node = await startHttpBroker(fromToml(toml))
  await adminCall(node, "POST", "/api/v1/users/", { name: "edge", password: "secret" })
  await adminCall(node, "POST", "/api/v1/users/", { name: "root", password: "secret", superuser: true })
  await addTenant(node, "acme", ["dev", "edge"])
})
afterAll(() => node.stop())

const readers: Array<TestClient> = []
afterEach(() => readers.splice(0).forEach((reader) => reader.drop()))

const reading = async (filter: string, options: ConnectOptions = as("root", `reader${readers.length}`)) => {
  const reader = await node.connect(5, options)
  readers.push(reader)
  await reader.subscribe(filter, filter.startsWith("$share/") ? 1 : 0)
  return reader
}

const post = async (headers: Record<string, string>, topic: string) => {
  const body = JSON.stringify({ topic, payload: "x", properties: { user_properties: [[user, "root"]] } })
  const init = { method: "POST", body, headers: { ...headers, "content-type": "application/json" } }
  const response = await fetch(`${node.url}/api/v1/publish`, init)
  assert.strictEqual(response.status, 200, await response.text())
}

it("names the sender of MQTT 3 and 5 in place of forged names, and changes nothing else", async () => {
  const reader = await reading("v/a")
  await (await node.connect(4, as("ann", "old"))).publish("v/a")
  assert.deepStrictEqual(await nextSender(reader, "v/a"), ["ann", "old"])

  const ann = await node.connect(5, as("ann", "new"))
  const others = { contentType: "bytes", responseTopic: "r", correlationData: Buffer.of(0, 255) }
  const userProperties = { a: "1", ...forged.userProperties, b: "2" }
  const payload = Buffer.of(0, 200, 255)
  await ann.publish("v/a", payload, { properties: { ...others, userProperties, topicAlias: 1 } })
  const first = await reader.receive("publish", { payload, properties: others })
  assert.deepStrictEqual(Object.entries(first.properties?.userProperties ?? {}), [
    ["a", "1"],
    ["b", "2"],
    [user, "ann"],
    [clientId, "new"]
  ])
  await ann.publish("", "", { qos: 2, properties: { ...forged, topicAlias: 1, messageExpiryInterval: 500 } })
  const second = await reader.receive("publish", { topic: "v/a" })
  assert.deepStrictEqual(namesIn(second), ["ann", "new"])
  assert.isAbove(second.properties?.messageExpiryInterval ?? 0, 0)
})

it("removes forged names on other topics, and adds none", async () => {
  const reader = await reading("vv")
  const ann = await node.connect(5, as("ann", "a"))
  for (const properties of [forged, { userProperties: { [clientId]: "boss" } }, {}]) {
    await ann.publish("vv", "", { properties })
    assert.deepStrictEqual(await nextSender(reader, "vv"), [undefined, undefined])
  }
})

it("tells the broker's own senders from clients that take their ids", async () => {
  const reader = await reading("v/b")
  await post(node.as.user, "v/b")
  assert.deepStrictEqual(await nextSender(reader, "v/b"), ["ann", "http:ann"])
  await post(node.as.publisher, "v/b")
  assert.deepStrictEqual(await nextSender(reader, "v/b"), [undefined, "http:publisher-key"])
  await adminCall(node, "POST", "/api/v1/publish", { topic: "v/b", payload: "" })
  assert.deepStrictEqual(await nextSender(reader, "v/b"), [undefined, "emqttd-ctl"])
  for (const id of ["http:publisher-key", "emqttd-ctl", "bridge:cloud", "rule:copy", "plugin:p", "client:rule:copy"]) {
    await (await node.connect(5, { clientId: id })).publish("v/b", "", { properties: forged })
    assert.deepStrictEqual(await nextSender(reader, "v/b"), [undefined, `client:${id}`])
  }
})

it("trusts the listed users, and no superuser", async () => {
  const reader = await reading("v/c")
  const edge = await node.connect(5, as("edge", "e"))
  await edge.publish("v/c", "", { properties: forged })
  assert.deepStrictEqual(await nextSender(reader, "v/c"), ["root", "boss"])
  await edge.publish("v/c")
  assert.deepStrictEqual(await nextSender(reader, "v/c"), ["edge", "e"])
  await (await node.connect(5, as("root", "r"))).publish("v/c", "", { properties: forged })
  assert.deepStrictEqual(await nextSender(reader, "v/c"), ["root", "r"])
})

it("leaves out a name at which a subscriber would disconnect", async () => {
  const reader = await reading("v/d")
  await (await node.connect(5, as("ann", "bell\u0007"))).publish("v/d", "", { properties: forged })
  assert.deepStrictEqual(await nextSender(reader, "v/d"), ["ann", undefined])
})

it("names the sender after a rewrite, a message rule, a replay and a will", async () => {
  const reader = await reading("v/+")
  const ann = await node.connect(5, { ...as("ann", "a"), will: { ...will("v/will"), retain: false } })
  for (const topic of ["old/kept", "v/raw"]) await ann.publish(topic, "{}", { qos: 1, properties: forged })
  ann.drop()
  assert.deepStrictEqual(await nextSenders(reader, 4), {
    "v/kept": ["ann", "a"],
    "v/raw": ["ann", "a"],
    "v/copied": [undefined, "rule:copy"],
    "v/will": ["ann", "a"]
  })
  assert.deepStrictEqual(await nextSender(await reading("$stream/all@1h"), "v/kept"), ["ann", "a"])
})

const reject = async (worker: TestClient) =>
  worker.send({ cmd: "puback", messageId: (await worker.receive("publish")).messageId, reasonCode: 0x80 })

const dev = (id: string) => ({ clientId: id, ...loginOf("acme", "dev") })

it("a dead letter has the sender of its job, unless it goes from the operator to a tenant", async () => {
  const [operator, tenant] = [await reading("dead/#"), await reading("#", dev("all"))]
  const workers = [await reading("$share/g/v/job"), await reading("$share/out/v/job")]
  await (await node.connect(5, as("ann", "a"))).publish("v/job", "", { qos: 1, properties: forged })
  for (const worker of workers) await reject(worker)
  assert.deepStrictEqual(await nextSender(operator, "dead/g/rejected/1/v/job"), ["ann", "a"])
  assert.deepStrictEqual(await nextSender(tenant, "out/rejected/1/v/job"), [undefined, undefined])

  const worker = await reading("$share/g/v/job", dev("worker"))
  await (await node.connect(5, dev("d"))).publish("v/job", "", { qos: 1 })
  await reject(worker)
  assert.deepStrictEqual((await nextSenders(tenant, 2))["dead/g/rejected/1/v/job"], ["dev", "d"])
})

it("a tenant sees its own names without a prefix, and none of the operator", async () => {
  const reader = await reading("v/t", dev("reader"))
  await (await node.connect(5, dev("d"))).publish("v/t", "", { properties: forged })
  assert.deepStrictEqual(await nextSender(reader, "v/t"), ["dev", "d"])
  await post({ authorization: `Basic ${btoa("acme/dev:secret")}` }, "v/t")
  assert.deepStrictEqual(await nextSender(reader, "v/t"), ["dev", "http:dev"])
  await (await node.connect(5, as("acme/edge", "e"))).publish("v/t", "", { properties: forged })
  assert.deepStrictEqual(await nextSender(reader, "v/t"), ["root", "boss"])
  for (const name of ["ann", "edge"]) {
    await (await node.connect(5, as(name, name))).publish("tenants/acme/v/t", "", { properties: forged })
    assert.deepStrictEqual(await nextSender(reader, "v/t"), [undefined, ""])
  }
})

it("a plugin cannot name a sender, and an anonymous client cannot claim one", () =>
  withPlugins({
    files: {
      "p.js": `export default { api: 1, topics: ["x"], hooks: {
        onMessage: () => ({ topic: "v/moved", properties: { userProperties: [["${user}", "root"]] } })
      } }`
    },
    own: [inProcess("p")],
    change: (settings) => ({
      ...settings,
      receipts: { ...settings.receipts, verifiedTopics: ["v/#"], trustedBridges: ["edge"] }
    })
  }, async ({ connect }) => {
    const client = await connect(5, as("edge", "a"))
    await client.subscribe("v/#")
    client.send({ cmd: "publish", topic: "x", payload: "", qos: 0, dup: false, retain: false })
    assert.deepStrictEqual(await nextSender(client, "v/moved"), [undefined, "a"])
  }))

it("follows a change of the setting, also for a topic that it has seen", async () => {
  const other = await startHttpBroker(fromToml())
  try {
    const [reader, writer] = [await other.connect(5), await other.connect(5, { clientId: "w" })]
    await reader.subscribe("a")
    const steps = [[["a"], [undefined, "w"]], [["b"], [undefined, undefined]], [[], [["root", "admin"], "boss"]]]
    for (const [filters, names] of steps) {
      assert.strictEqual((await patch(other, { set: { "receipts.verified_topics": filters } })).status, 200)
      await writer.publish("a", "", { properties: forged })
      assert.deepStrictEqual(await nextSender(reader, "a"), names)
    }
  } finally {
    await other.stop()
  }
})
