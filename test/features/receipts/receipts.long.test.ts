// Receipts on one broker: how they are asked for, who reads them, and their bounds.
import { expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { basic } from "../../support/httpBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { addTenant, loginOf } from "../tenants/support.ts"
import { durable, finalRows, read, rowsNow, rowsOf, send, sleeper, start, subscriber } from "./receiptSupport.ts"

const asking = (topic = "outcomes", more = {}) => ({ userProperties: { "emqttd-receipt": topic }, ...more })

const call = async (node, headers, path: string, message?: object) => {
  const body = message && { method: "POST", body: JSON.stringify({ topic: "t", payload: "", qos: 1, ...message }) }
  const init = { ...body, headers: { ...headers, "content-type": "application/json" } }
  const response = await fetch(`${node.url}/api/v1/receipts${path}`, init)
  return { status: response.status, body: await response.json() }
}

const nextOutcome = async (client, expected = {}) => {
  const packet = await client.receive("publish", expected)
  await client.acknowledge(packet)
  return JSON.parse(packet.payload)
}

it("tells the outcome by the status, and a named receiver decides alone", async () => {
  const node = await start()
  expect(await read(node, await send(node))).toMatchObject({ status: 424, body: { status: "no_subscribers" } })
  const gate = await subscriber(node, "gate", { qos: 2 })
  await sleeper(node, "logger")
  const id = await send(node, { qos: 2 })
  const [waiting, packet] = [
    read(node, id, "wait=50&receiver=gate"),
    await gate.receive("publish", { payload: "open" })
  ]
  expect(await read(node, id)).toMatchObject({ status: 202, body: { counts: { in_flight: 1, queued: 1 } } })
  await gate.acknowledge(packet)
  expect(await waiting).toMatchObject({
    status: 200,
    body: { receivers: [{ name: "gate", outcome: "acknowledged" }, { offline_since: expect.any(String) }] }
  })
  expect((await read(node, id, "receiver=valve")).body.status).toBe("no_subscribers")
  const logger = await node.connect(5, durable("logger"))
  await logger.acknowledge(await logger.receive("publish"))
  expect(await read(node, id, "wait=50")).toMatchObject({ status: 200, body: { is_final: true } })
  const withoutAck = await read(node, await send(node, { qos: 0 }), "wait=50")
  expect([withoutAck.status, rowsOf(withoutAck.body)]).toEqual([203, ["gate sent", "logger sent"]])
})

it("counts a shared group once, also when a member gives the message back", async () => {
  const node = await start()
  const first = await subscriber(node, "one", { filter: "$share/g/t" })
  const id = await send(node)
  await first.receive("publish")
  const second = await subscriber(node, "two", { filter: "$share/g/t" })
  await node.connect(5, { clientId: "one" })
  const packet = await second.receive("publish")
  expect(await rowsNow(node, id)).toEqual(["$share/g/t in_flight"])
  await second.acknowledge(packet)
  expect(await finalRows(node, id)).toEqual(["$share/g/t acknowledged"])
})

it("follows a device through a crash and a week, and publishes the outcomes for an MQTT publisher", async () => {
  const node = await new DurableBroker((settings) => ({ ...settings, admin: defaultSettings.admin })).start()
  onTestFinished(() => node.stop())
  await sleeper(node)
  await (await node.connect(4, { clientId: "clean" })).subscribe("t", 1)
  const operator = await subscriber(node, "operator", { filter: "outcomes" })
  const correlationData = Buffer.of(0, 255)
  await operator.publish("t", "open", { qos: 1, properties: asking("outcomes", { correlationData }) })
  const interim = await nextOutcome(operator, { properties: { correlationData } })
  expect(interim).toMatchObject({ topic: "t", status: "waiting", counts: { queued: 1, in_flight: 1 } })
  expect(interim.receivers).toBeUndefined()
  await operator.disconnect()
  await node.crash()
  jumpClock(node.broker, 7 * 86_400_000)
  expect(await rowsNow(node, interim.id)).toEqual(["clean unknown restart", "gate queued"])
  const gate = await node.connect(5, durable("gate"))
  const packet = await gate.receive("publish")
  expect({ ...packet.properties.userProperties }).toEqual({ "emqttd-receipt-id": interim.id })
  await gate.acknowledge(packet)
  const rows = await finalRows(node, interim.id)
  await node.crash()
  expect([rows, await rowsNow(node, interim.id)]).toEqual(Array(2).fill(["clean unknown restart", "gate acknowledged"]))
  const back = await node.connect(5, durable("operator"))
  let outcome = interim
  while (!outcome.is_final) outcome = await nextOutcome(back, { properties: { correlationData } })
  expect(outcome).toMatchObject({ status: "unconfirmed", counts: { acknowledged: 1, unknown: 1 } })
})

it("refuses a topic for outcomes on which the publisher may not publish", async () => {
  const node = await start(`authorization.sources = [{ type = "built_in" }]`)
  await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", client: "c", topics: ["valve"] } })
  const [gate, client] = [await subscriber(node), await node.connect(5, { clientId: "c" })]
  for (const [topic, reasonCode] of [["valve", 0x87], ["", 0x90], ["a/#", 0x90], ["$delayed/1/valve", 0x90]]) {
    client.send({ cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 1, properties: asking(topic) })
    await client.receive("puback", { reasonCode })
  }
  await gate.expectNothing()
  await client.publish("t", "", { properties: asking("valve") })
  await gate.receive("publish", { qos: 0 })
  expect(node.broker.services.log.alerts.active.map(({ kind }) => kind.name)).toContain("receipts_refused")
  expect(node.broker.counters.receipts_total).toBe(0)
})

it("lets no client acknowledge for another by repeating the id", async () => {
  const node = await start()
  const gate = await subscriber(node, "gate", { filter: "+" })
  const id = await send(node)
  await gate.receive("publish")
  const properties = { userProperties: { "emqttd-receipt-id": id, other: "stays" } }
  await (await node.connect(5)).publish("u", "", { qos: 1, properties })
  const forged = await gate.receive("publish", { topic: "u" })
  expect({ ...forged.properties.userProperties }).toEqual({ other: "stays" })
  await gate.acknowledge(forged)
  await gate.ping()
  expect(await rowsNow(node, id)).toEqual(["gate in_flight"])
})

it("does not follow later readers of a retained message, and follows a delayed one when it is due", async () => {
  const node = await start()
  const id = await send(node, { retain: true })
  const gate = await subscriber(node)
  await gate.acknowledge(await gate.receive("publish", { retain: true }))
  expect((await read(node, id)).body).toMatchObject({ status: "no_subscribers", receivers: [] })
  const operator = await subscriber(node, "operator", { filter: "outcomes" })
  await operator.publish("$delayed/60/t", "", { qos: 1, properties: asking() })
  jumpClock(node.broker, 61_000)
  await gate.acknowledge(await gate.receive("publish"))
  let outcome = await nextOutcome(operator)
  while (!outcome.is_final) outcome = await nextOutcome(operator)
  expect(outcome.status).toBe("acknowledged")
  await expect(send(node, { topic: "$delayed/1/t" })).rejects.toThrow("delayed")
})

it("shows names only to roles that may list clients, and others only their own receipts", async () => {
  const node = await start()
  for (const name of ["gate", "logger"]) await sleeper(node, name)
  for (const role of ["publisher", "user"]) {
    const { body, status } = await call(node, node.as[role], "", {})
    expect([status, body.counts.queued, body.receivers]).toEqual([202, 2, undefined])
    expect((await call(node, node.as[role], `/${body.id}`)).status).toBe(202)
    const named = await call(node, node.as[role], `/${body.id}?receiver=gate`)
    if (role === "user") expect([named.status, named.body.message]).toEqual([400, expect.stringContaining("publisher")])
    else expect([named.status, rowsOf(named.body)]).toEqual([202, ["gate queued"]])
    expect((await call(node, node.as[role === "user" ? "publisher" : "user"], `/${body.id}`)).status).toBe(404)
    expect(rowsOf((await call(node, node.as.viewer, `/${body.id}`)).body)).toEqual(["gate queued", "logger queued"])
  }
})

it("shows a tenant none of the operator's receivers and receipts, and deletes its receipts with it", async () => {
  const node = await start()
  await addTenant(node, "acme", ["dev"])
  const key =
    (await adminCall(node, "POST", "/api/v1/keys/", { name: "k", role: "administrator", tenant: "acme" })).body
  const admin = basic(`acme/k:${key.secret}`)
  await adminCall(node, "POST", "/api/v1/users/", { name: "root", password: "secret", superuser: true })
  const root = await node.connect(5, { ...durable("root"), username: "root", password: Buffer.from("secret") })
  await root.subscribe("tenants/#", 1)
  const device = await node.connect(5, { ...durable("gate"), ...loginOf("acme", "dev") })
  await device.subscribe("$share/g/t", 1)
  await device.subscribe("t", 1)
  const { body } = await call(node, admin, "", {})
  await root.receive("publish", { topic: "tenants/acme/t" })
  expect([body.topic, body.counts.in_flight, rowsOf(body)]).toEqual(["t", 2, [
    "$share/g/t in_flight",
    "gate in_flight"
  ]])
  const ofOperator = await send(node, { topic: "tenants/acme/t" })
  expect((await read(node, ofOperator)).body.counts.in_flight).toBe(3)
  expect((await call(node, admin, `/${ofOperator}`)).status).toBe(404)

  const operator = await node.connect(5, { clientId: "o", ...loginOf("acme", "dev") })
  await operator.subscribe("outcomes", 1)
  await operator.publish("nobody", "", { qos: 1, properties: asking() })
  expect(await nextOutcome(operator, { topic: "outcomes" })).toMatchObject({
    topic: "nobody",
    status: "no_subscribers"
  })
  expect((await adminCall(node, "DELETE", "/api/v1/tenants/acme?confirm=acme@1")).status).toBeLessThan(300)
  await eventually("the receipt is gone", async () => (await read(node, body.id)).status === 404)
})

it("refuses a greedy publisher with an alert, serves the others, and recovers", async () => {
  const node = await start(`receipts.max_bytes = "64KiB"`)
  await sleeper(node)
  const statuses = []
  while (statuses.length < 100 && statuses.at(-1) !== 503) {
    statuses.push((await call(node, node.as.user, "", {})).status)
  }
  expect(statuses).toEqual([...Array(statuses.length - 1).fill(202), 503])
  expect((await call(node, node.as.user, "", {})).body.message).toBe("the limit receipts.max_bytes is reached")
  expect(node.session("gate").pending).toBe(statuses.length - 1)
  expect(node.broker.services.log.alerts.active.map(({ kind }) => kind.name)).toContain("receipts_refused")
  const other = await call(node, node.as.publisher, "", {})
  expect(other.status).toBe(202)
  await node.connect(5, { clientId: "gate" })
  await read(node, other.body.id, "wait=50")
  for (let count = 0; count < 100; count++) expect((await call(node, node.as.user, "", {})).status).toBe(424)
  expect(node.broker.counters.receipts_evicted_total).toBeGreaterThan(50)
  expect(await rowsNow(node, other.body.id)).toEqual(["gate lost session_ended"])
})

it("ends with its retention, and tells its publisher", async () => {
  const node = await start(`receipts.retention = "1h"`)
  await sleeper(node)
  const operator = await subscriber(node, "operator", { filter: "outcomes" })
  await operator.publish("t", "", { qos: 1, properties: asking() })
  const { id } = await nextOutcome(operator)
  await operator.disconnect()
  jumpClock(node.broker, 3_700_000)
  const last = await nextOutcome(await node.connect(5, durable("operator")))
  expect(last).toMatchObject({ id, is_final: true, status: "unconfirmed", reasons: { retention: 1 } })
  expect((await read(node, id)).status).toBe(404)
})

it("keeps room for a tenant whose neighbour has filled the memory, and names that neighbour", async () => {
  const node = await start(`receipts.max_bytes = "1MiB"`)
  const publish = async (tenant: string, outcomeTopic: string) => {
    await addTenant(node, tenant, ["dev"])
    const valve = await node.connect(5, { ...durable("valve"), ...loginOf(tenant, "dev") })
    await valve.subscribe("t", 1)
    await valve.disconnect()
    const client = await node.connect(5, { clientId: "app", ...loginOf(tenant, "dev") })
    for (let count = 0;; count++) {
      client.send({ cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 1, properties: asking(outcomeTopic) })
      if ((await client.receive("puback")).reasonCode === 0x97) return count
    }
  }
  expect(await publish("greedy", "o".repeat(20_000))).toBeLessThan(30)
  jumpClock(node.broker, 1_000)
  // An eighth of the memory.
  expect(await publish("acme", "outcomes")).toBeGreaterThan(150)
  const alert = node.broker.services.log.alerts.active.find(({ kind }) => kind.name === "receipts_refused")
  expect(alert.detail).toMatch(/a message of tenant acme.* Most of them belong to tenant greedy/)
})

it("waits for the copy with QoS 1 if an overlapping subscription has got one with QoS 0", async () => {
  const node = await start()
  const flow = await node.connect(5, { clientId: "flow" })
  for (const [messageId, topic, qos] of [[1, "#", 0], [2, "t", 1]]) {
    flow.send({
      cmd: "subscribe",
      messageId,
      subscriptions: [{ topic, qos }],
      properties: { subscriptionIdentifier: messageId }
    })
    await flow.receive("suback")
  }
  const copies = async () => [await flow.receive("publish"), await flow.receive("publish")].find(({ qos }) => qos === 1)
  const [id, copy] = [await send(node), await copies()]
  expect(await rowsNow(node, id)).toEqual(["flow in_flight"])
  await flow.acknowledge(copy)
  expect(await finalRows(node, id)).toEqual(["flow acknowledged"])
  const second = await send(node)
  await copies()
  flow.drop()
  expect(await finalRows(node, second)).toEqual(["flow sent"])
})

it("has QoS 1 by default, and publishes a list with a receipt for each message", async () => {
  const node = await start(`authorization.sources = [{ type = "built_in" }]`)
  const post = (body: unknown, query = "") => adminCall(node, "POST", `/api/v1/receipts${query}`, body)
  const gate = await subscriber(node, "gate", { filter: "gates/+" })
  await sleeper(node, "valve", { filter: "valve" })
  const waiting = post(["gates/1", "gates/2"].map((topic) => ({ topic, payload: topic })), "?wait=50")
  for (const topic of ["gates/1", "gates/2"]) await gate.acknowledge(await gate.receive("publish", { topic, qos: 1 }))
  expect(await waiting).toMatchObject({
    status: 200,
    body: { receipts: [{ topic: "gates/1", status: "acknowledged" }, { topic: "gates/2", status: "acknowledged" }] }
  })
  const mixed = await post([{ topic: "valve", payload: "" }, { topic: "nobody", payload: "" }])
  expect([mixed.status, mixed.body.receipts.map(({ status }) => status)]).toEqual([424, ["waiting", "no_subscribers"]])
  expect(await rowsNow(node, mixed.body.receipts[0].id)).toEqual(["valve queued"])
  const denied = await post([{ topic: "valve", payload: "" }, { topic: "$SYS/x", payload: "" }])
  expect(denied).toMatchObject({ status: 403, body: { receipts: [{ status: "waiting" }, { reason_code: 0x87 }] } })
  const invalid = await post([{ topic: "gates/3", payload: "" }, { topic: "gates/#", payload: "" }])
  expect([invalid.status, invalid.body.message]).toEqual([400, expect.stringContaining("messages[1]")])
  await gate.expectNothing()
  expect(await post([])).toMatchObject({ status: 200, body: { receipts: [] } })
})

it("lists receipts by topic, receiver, status and time, the latest first and each reader its own", async () => {
  const node = await start()
  await sleeper(node, "gate", { filter: "gates/+" })
  await sleeper(node, "valve", { filter: "valve" })
  const ids = []
  for (const topic of ["gates/1", "valve", "nobody", "gates/2"]) {
    jumpClock(node.broker, 3_600_000)
    ids.push(await send(node, { topic }))
  }
  const list = async (query: string, as = node.as.viewer) => (await call(node, as, `?${query}`)).body
  const found = async (query: string) => (await list(query)).receipts.map(({ id }) => ids.indexOf(id))
  expect(await found("")).toEqual([3, 2, 1, 0])
  expect(await found("topic=gates/%2B")).toEqual([3, 0])
  expect(await found("status=no_subscribers")).toEqual([2])
  expect(await found("since=150m&until=30m")).toEqual([2, 1])
  expect(await found("receiver=gate&status=waiting")).toEqual([3, 0])
  expect((await list("receiver=valve")).receipts.map(rowsOf)).toEqual([["valve queued"]])
  const { next } = await list("limit=3")
  expect([await found(`limit=3&after=${next}`), (await list(`limit=3&after=${next}`)).next]).toEqual([[0], null])
  for (const wrong of ["topic=a%23", "since=soon", "after=x", "receiver="]) {
    expect((await list(wrong))._tag).toBe("Invalid")
  }
  const own = (await call(node, node.as.publisher, "", { topic: "valve" })).body.id
  expect((await list("", node.as.publisher)).receipts.map(({ id, receivers }) => [id, receivers])).toEqual([[
    own,
    undefined
  ]])
  expect((await list("", node.as.user)).receipts).toEqual([])
})
