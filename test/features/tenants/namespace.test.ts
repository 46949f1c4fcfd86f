// The client ids and topics of a tenant, as its clients, the operator's services and the operator's outputs see them.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { adminCall } from "../../support/adminCall.ts"
import { publishesOf } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import { basic, type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"
import type { ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { addTenant, loginOf, password } from "./support.ts"

let node: HttpBroker
const clients: Array<TestClient> = []

beforeAll(async () => {
  node = await startHttpBroker((settings) => ({
    ...settings,
    node: { ...settings.node, name: "n" },
    authorization: { ...settings.authorization, sources: [] },
    sparkplug: { ...settings.sparkplug, retainBirths: true },
    shared: {
      ...settings.shared,
      groups: [{ name: "jobs", ackTimeoutMillis: Infinity, maxDeliveries: 1, deadLetterTopic: "dead" }]
    },
    auto_subscribe: {
      topics: [{
        filter: "inbox/%u/%c",
        qos: 0,
        noLocal: false,
        retainAsPublished: false,
        retainHandling: 0,
        users: ["bolt/dev"],
        zones: []
      }]
    },
    rewrite: {
      ...settings.rewrite,
      rules: [{ action: "all", filter: "old/#", pattern: "^old/(.+)$", to: "new/%u/%c/$1" }]
    }
  }))
  await addTenant(node, "acme", ["dev"])
  await addTenant(node, "bolt", ["dev"])
})
afterAll(() => node.stop())

/** Without a tenant it is a client of the operator. */
const connect = async (tenant: string | undefined, clientId: string, more: ConnectOptions = {}) => {
  const login = tenant === undefined ? { username: "ann", password: Buffer.from(password) } : loginOf(tenant, "dev")
  const client = await node.connect(5, { clientId, ...login, ...more })
  clients.push(client)
  return client
}

const test = (name: string, run: () => Promise<void>) =>
  it(name, async () => {
    try {
      await run()
    } finally {
      for (const client of clients.splice(0)) client.drop()
      await eventually("all clients are gone", () => node.broker.sessions.clientCount === 0)
    }
  })

const topicsOf = async (client: TestClient) => (await publishesOf(client)).map(({ topic }) => topic).sort()

const publishOverHttp = (tenant: string, body: object) =>
  fetch(`${node.url}/api/v1/publish`, {
    method: "POST",
    headers: { ...basic(`${tenant}/dev:${password}`), "content-type": "application/json" },
    body: JSON.stringify({ payload: "x", qos: 1, ...body })
  })

describe("the client ids of a tenant", () => {
  test("are its own, also for No Local", async () => {
    const [acme, bolt, own] = [await connect("acme", "d"), await connect("bolt", "d"), await connect(undefined, "d")]
    await acme.subscribe("#", 0, { nl: true })
    await bolt.subscribe("#")
    await own.subscribe("#", 0, { nl: true })
    await acme.publish("from-acme")
    await own.receive("publish", { topic: "tenants/acme/from-acme" })
    await own.publish("tenants/acme/from-operator")
    assert.deepStrictEqual(await topicsOf(acme), ["from-operator"])
    assert.deepStrictEqual(await topicsOf(bolt), [])
    assert.deepStrictEqual(await topicsOf(own), [])
  })

  test("cannot be imitated, and the attempt does not appear among the tenant's events", async () => {
    const acme = await connect("acme", "imitated")
    const sessionId = "tenant\u001facme@1\u001fimitated"
    const imitator = await node.open(5)
    imitator.sendConnect({ clientId: sessionId, username: "ann", password: Buffer.from(password) })
    await imitator.expectConnectRefused(0x85)
    await acme.ping()
    const events = node.broker.services.log.history.ofClient(sessionId)
    assert.deepStrictEqual(events.map(({ info }) => info.event), ["connected"])
  })

  test("are plain in CONNACK, in rewritten topics and in the log", async () => {
    const client = await connect("acme", "")
    const clientId = client.connack.properties?.assignedClientIdentifier ?? ""
    assert.match(clientId, /^emqttd-/)
    await client.subscribe("new/#")
    const other = await connect("acme", "d")
    await other.publish("old/x", "", { qos: 1 })
    await client.receive("publish", { topic: "new/dev/d/x" })
    await connect("acme", clientId)
    const fields = `"client_id":"${clientId}","tenant":"acme"`
    await eventually("the log has the takeover", () => node.lines.some((line) => line.includes(fields)))
    assert.notInclude(node.lines.join("\n"), "tenant\\u001f")
  })
})

describe("topics that begin with $ in a tenant", () => {
  test("[MQTT5-4.7.2-1] match no leading wildcard, live, retained or in a group", async () => {
    const [publisher, wide, member, named] = [
      await connect("acme", "p"),
      await connect("acme", "w"),
      await connect("acme", "m"),
      await connect("acme", "n")
    ]
    const operator = await connect(undefined, "o")
    await operator.subscribe("tenants/acme/#")
    await wide.subscribe("#")
    await wide.subscribe("$local/+/x")
    await member.subscribe("$share/g/#")
    await named.subscribe("$app/#")
    await publisher.publish("$app/x", "1", { qos: 1, retain: true })
    await publisher.publish("a/$x", "1", { qos: 1 })
    assert.deepStrictEqual(await topicsOf(wide), ["a/$x"])
    assert.deepStrictEqual(await topicsOf(member), ["a/$x"])
    assert.deepStrictEqual(await topicsOf(named), ["$app/x"])
    assert.deepStrictEqual(await topicsOf(operator), ["tenants/acme/$app/x", "tenants/acme/a/$x"])
    await wide.subscribe("+/#")
    assert.deepStrictEqual(await topicsOf(wide), [])
    await named.subscribe("$app/+")
    assert.deepStrictEqual(await topicsOf(named), ["$app/x"])
    await publisher.publish("$app/x", "", { qos: 1, retain: true })
  })

  test("$SYS has the presence events of its own devices, and none of them can publish there", async () => {
    const [acme, bolt, operator] = [
      await connect("acme", "w"),
      await connect("bolt", "w"),
      await connect(undefined, "w")
    ]
    for (const watcher of [acme, bolt]) await watcher.subscribe("$SYS/#")
    await operator.subscribe("$SYS/brokers/n/tenants/#")
    // Neither of these gets the event of a tenant.
    await operator.subscribe("$SYS/brokers/n/clients/#")
    await operator.subscribe("tenants/#")
    const device = await connect("acme", "d", { will: { topic: "$SYS/will", payload: Buffer.from("x") } })
    const event = await acme.receive("publish", { topic: "$SYS/brokers/n/clients/d/connected" })
    assert.include(JSON.parse(String(event.payload)), { clientid: "d", tenant: "acme" })
    await operator.receive("publish", { topic: "$SYS/brokers/n/tenants/acme/clients/d/connected" })
    for (const topic of ["$SYS/x", "$delayed/0/$SYS/x"]) {
      device.send({ cmd: "publish", topic, payload: "", qos: 1, messageId: 1, dup: false, retain: false })
      await device.receive("puback", { reasonCode: 0x87 })
    }
    assert.strictEqual((await publishOverHttp("acme", { topic: "$SYS/x" })).status, 403)
    device.drop()
    await acme.receive("publish", { topic: "$SYS/brokers/n/clients/d/disconnected" })
    await eventually("the will is denied", () => node.broker.services.counters.wills_denied_total === 1)
    assert.deepStrictEqual([await topicsOf(acme), await topicsOf(bolt)], [[], []])
    assert.deepStrictEqual(await topicsOf(operator), ["$SYS/brokers/n/tenants/acme/clients/d/disconnected"])
  })
})

describe("[MQTT5-3.3.2-15] the Response Topic of a tenant", () => {
  test("gets the mount point in messages, wills and over HTTP, and its own clients see it unaltered", async () => {
    const [service, peer] = [await connect(undefined, "service"), await connect("acme", "peer")]
    await service.subscribe("tenants/+/ask")
    await peer.subscribe("ask")
    const expectBoth = async (responseTopic: string) => {
      await service.receive("publish", { properties: { responseTopic: `tenants/acme/${responseTopic}` } })
      await peer.receive("publish", { properties: { responseTopic } })
    }
    const will = { topic: "ask", payload: Buffer.from("x"), properties: { responseTopic: "of/will" } }
    const device = await connect("acme", "d", { will })
    await device.publish("ask", "", { properties: { responseTopic: "tenants/bolt/valve" } })
    await expectBoth("tenants/bolt/valve")
    await publishOverHttp("acme", { topic: "ask", properties: { response_topic: "of/http" } })
    await expectBoth("of/http")
    device.drop()
    await expectBoth("of/will")
  })

  test("from outside leads to no topic outside, and names no other tenant", async () => {
    const [service, device] = [await connect(undefined, "service"), await connect("acme", "d")]
    await device.subscribe("command")
    const stream = await fetch(`${node.url}/api/v1/messages?topic=command`, {
      headers: { ...basic(`acme/dev:${password}`), accept: "application/x-ndjson" }
    })
    const cases = [["tenants/acme/r", "r"], ["service/r", "service/r"], ["tenants/bolt/r", undefined]] as const
    for (const [responseTopic, shown] of cases) {
      await service.publish("tenants/acme/command", "x", { properties: { responseTopic, contentType: "a/b" } })
      await device.receive("publish", { payload: "x", properties: { responseTopic: shown, contentType: "a/b" } })
    }
    let text = ""
    for await (const chunk of stream.body ?? []) {
      if ((text += Buffer.from(chunk).toString()).split('"a/b"').length > cases.length) break
    }
    assert.deepStrictEqual([...text.matchAll(/"response_topic":"(.*?)"/g)].map(([, one]) => one), ["r", "service/r"])
    await service.subscribe("service/r")
    await service.subscribe("tenants/+/service/r")
    await device.publish("service/r", "", { qos: 1 })
    assert.deepStrictEqual(await topicsOf(service), ["tenants/acme/service/r"])
  })
})

describe("what the broker publishes or subscribes for a tenant stays inside it", () => {
  /** Returns a client of acme and one of bolt that subscribe to the filter. */
  const readersOf = async (filter: string) => {
    const readers = [await connect("acme", "reader"), await connect("bolt", "reader")] as const
    for (const reader of readers) await reader.subscribe(filter)
    return readers
  }

  test("a dead letter", async () => {
    const [acme, bolt] = await readersOf("dead/#")
    const [worker, other] = [await connect("acme", "worker"), await connect("bolt", "worker")]
    for (const member of [worker, other]) await member.subscribe("$share/jobs/work", 1)
    await acme.publish("work", "job", { qos: 1, properties: { responseTopic: "done" } })
    const { messageId = 0 } = await worker.receive("publish")
    worker.send({ cmd: "puback", messageId, reasonCode: 0x80 })
    await acme.receive("publish", { topic: "dead/jobs/rejected/1/work", properties: { responseTopic: "done" } })
    assert.deepStrictEqual([await topicsOf(bolt), await topicsOf(other)], [[], []])
  })

  test("a delayed message", async () => {
    const [acme, bolt] = await readersOf("later")
    await (await connect("acme", "d")).publish("$delayed/0/later", "", { qos: 1, properties: { responseTopic: "r" } })
    await acme.receive("publish", { topic: "later", properties: { responseTopic: "r" } })
    assert.deepStrictEqual(await topicsOf(bolt), [])
  })

  test("the retained copy of a Sparkplug birth", async () => {
    const [acme, bolt] = await readersOf("$sparkplug/certificates/#")
    await (await connect("acme", "d")).publish("spBv1.0/g/NBIRTH/n", Buffer.of(8, 1), { qos: 1 })
    await acme.receive("publish", { topic: "$sparkplug/certificates/spBv1.0/g/NBIRTH/n" })
    assert.deepStrictEqual(await topicsOf(bolt), [])
  })

  test("an automatic subscription", async () => {
    const device = await connect("bolt", "d")
    await device.ping()
    for (const tenant of ["acme", "bolt"]) await (await connect(tenant, "p")).publish("inbox/dev/d", tenant, { qos: 1 })
    assert.deepStrictEqual((await publishesOf(device)).map(({ payload }) => String(payload)), ["bolt"])
  })
})

describe("the operator", () => {
  test("cannot subscribe a tenant's session to topics of others", async () => {
    const [device, other] = [await connect("acme", "d"), await connect("bolt", "d")]
    for (const topic_filter of ["#", "tenants/bolt/#", "tenants/acme/own"]) {
      await adminCall(node, "POST", "/api/v1/subscriptions/", { client_id: "d", tenant: "acme", topic_filter })
    }
    await other.publish("secret", "", { qos: 1 })
    await (await connect("acme", "p")).publish("own", "", { qos: 1 })
    assert.deepStrictEqual(await topicsOf(device), ["own"])
  })

  test("traces the client of one tenant", async () => {
    const [acme, bolt, own] = [await connect("acme", "d"), await connect("bolt", "d"), await connect(undefined, "d")]
    const trace = await fetch(`${node.url}/api/v1/trace?client=d&tenant=acme`, { headers: node.as.administrator })
    for (const [topic, client] of Object.entries({ bolt, own, last: acme })) await client.publish(`traced/${topic}`)
    let text = ""
    for await (const chunk of trace.body ?? []) if ((text += Buffer.from(chunk).toString()).includes("traced/")) break
    assert.include(text, '"client_id":"d","tenant":"acme"')
    assert.notMatch(text, /traced\/(bolt|own)/)
  })
})
