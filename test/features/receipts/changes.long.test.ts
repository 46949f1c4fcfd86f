// Cancelling a message for the receivers that wait, and sending it again to those that have lost it.
import { Effect } from "effect"
import { describe, expect, it } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { basic } from "../../support/httpBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { addTenant, loginOf } from "../tenants/support.ts"
import {
  archiveSize,
  change,
  durable,
  finalRows,
  read,
  rowsNow,
  rowsOf,
  send,
  sleeper,
  start,
  startCluster,
  startDurable,
  subscriber,
  untilRows
} from "./receiptSupport.ts"

const post = async (node, headers, path: string, body?: object) => {
  const init = {
    method: "POST",
    body: JSON.stringify(body),
    headers: { ...headers, "content-type": "application/json" }
  }
  const response = await fetch(`${node.url}/api/v1/receipts${path}`, init)
  return { status: response.status, body: await response.json() }
}

const startTwo = async () => {
  const [cluster, a, b] = await startCluster({}, "a", "b")
  await eventually(
    "the version has risen",
    async () => await Effect.runPromise(a.broker.clusteredNode.version.obstacleTo("")) === undefined
  )
  return { cluster, a, b }
}

describe("a cancellation", () => {
  it("deletes only this message from queues on disk, also of a shared group, and survives a crash", async () => {
    const node = await startDurable()
    await sleeper(node)
    await sleeper(node, "member", { filter: "$share/g/t" })
    const ids = []
    for (const payload of ["1", "2", "3"]) ids.push(await send(node, { payload }))
    await node.crash()
    const { body, status } = await change(node, ids[1], "cancel")
    expect([status, body.changed, body.left, body.receipt.status]).toEqual([200, 2, 0, "cancelled"])
    await node.crash()
    expect((await read(node, ids[1])).status).toBe(203)
    expect(await rowsNow(node, ids[1])).toEqual(["$share/g/t cancelled", "gate cancelled"])
    for (const name of ["gate", "member"]) {
      const client = await node.connect(5, durable(name))
      for (const payload of ["1", "3"]) await client.acknowledge(await client.receive("publish", { payload }))
      await client.expectNothing()
    }
    expect(node.broker.services.log.alerts.active).toEqual([])
    await eventually("no message is kept for a resend", async () => await archiveSize(node) === 0)
  })

  it("finds a message at the end of a long queue", async () => {
    const node = await start()
    await sleeper(node)
    const filler = Array(1_000).fill({ topic: "t", payload: "", qos: 1 })
    for (let lists = 0; lists < 3; lists++) await adminCall(node, "POST", "/api/v1/publish", filler)
    expect((await change(node, await send(node), "cancel")).body).toMatchObject({ changed: 1, left: 0 })
    expect(node.session("gate").pending).toBe(3_000)
  })

  it("leaves a message in flight, and does not call it cancelled when its client has gone", async () => {
    const node = await start()
    const gate = await subscriber(node)
    await sleeper(node, "valve")
    const id = await send(node)
    await gate.receive("publish")
    expect(await change(node, id, "cancel")).toMatchObject({ status: 202, body: { changed: 1, left: 1 } })
    gate.drop()
    await eventually("the gate is away", () => !node.session("gate").connected)
    const { body, status } = await change(node, id, "cancel")
    expect([status, body.receipt.status]).toEqual([200, "unconfirmed"])
    expect(rowsOf(body.receipt)).toEqual(["gate unknown cancelled_in_flight", "valve cancelled"])
    await (await node.connect(5, durable("gate"))).expectNothing()
  })

  it("is open to the sender and to administrators, and can name one receiver", async () => {
    const node = await start()
    for (const name of ["gate", "valve"]) await sleeper(node, name)
    const { id } = (await post(node, node.as.publisher, "", { topic: "t", payload: "" })).body
    for (const verb of ["cancel", "resend"]) {
      expect((await post(node, node.as.user, `/${id}/${verb}`)).status).toBe(404)
      expect((await post(node, node.as.viewer, `/${id}/${verb}`)).status).toBe(403)
    }
    const { body } = await post(node, node.as.publisher, `/${id}/cancel?receiver=gate`)
    expect([body.changed, body.left, rowsOf(body.receipt)]).toEqual([1, 0, ["gate cancelled"]])
    expect(await rowsNow(node, id)).toEqual(["gate cancelled", "valve queued"])
    const rest = (await post(node, node.as.publisher, `/${id}/cancel`)).body
    expect([rest.changed, rest.receipt.counts.cancelled, rest.receipt.receivers]).toEqual([1, 2, undefined])
  })

  it("reaches the queues of other nodes from any node, and says what an absent node still has", async () => {
    const { a, b, cluster } = await startTwo()
    await sleeper(a, "valve")
    await sleeper(b)
    const [first, second] = [await send(a), await send(a, { payload: "close" })]
    for (const id of [first, second]) await untilRows(a, id, "gate queued", "valve queued")
    const { body } = await change(b, first, "cancel")
    expect([body.changed, body.left, rowsOf(body.receipt)]).toEqual([2, 0, ["gate cancelled", "valve cancelled"]])
    const { receipts } = (await adminCall(b, "GET", "/api/v1/receipts?receiver=gate")).body
    expect(receipts.map(({ id, status }) => [id, status])).toEqual([[second, "waiting"], [first, "cancelled"]])
    await cluster.kill("b")
    await cluster.sees("a", "b", false)
    expect(await change(a, second, "cancel")).toMatchObject({ status: 202, body: { changed: 1, left: 1 } })
    expect((await adminCall(a, "GET", "/api/v1/receipts")).body.missing).toMatchObject([{ node: "b" }])
    const back = await cluster.startOne("b")
    await eventually("the rest is cancelled", async () => (await change(a, second, "cancel")).status === 200)
    await (await back.connect(5, durable("gate"))).expectNothing()
  })
})

it("a replaced message is no loss, also on disk, and no resend can take its place", async () => {
  const node = await startDurable(`queue.latest_only = ["t"]`)
  await sleeper(node)
  const valve = await node.connect(5, { clientId: "valve" })
  await valve.subscribe("t", 1)
  const first = await send(node, { payload: "3" })
  await valve.receive("publish")
  valve.drop()
  await untilRows(node, first, "gate queued", "valve lost session_ended")
  const second = await send(node, { payload: "4" })
  await node.crash()
  await send(node, { payload: "5" })
  expect(await read(node, second, "wait=50")).toMatchObject({
    status: 203,
    body: { status: "replaced", is_final: true }
  })
  expect(await rowsNow(node, first)).toEqual(["gate replaced", "valve lost session_ended"])
  expect((await change(node, first, "resend")).body.message).toContain("queue.latest_only")
  const gate = await node.connect(5, durable("gate"))
  await gate.receive("publish", { payload: "5" })
  await gate.expectNothing()
})

describe("a resend", () => {
  it("brings the same bytes only to those that have lost them, with a new expiry, also after a crash", async () => {
    const node = await startDurable()
    await sleeper(node)
    await sleeper(node, "member", { filter: "$share/g/t" })
    const awake = await subscriber(node, "awake")
    const properties = { message_expiry_interval: 600, content_type: "x" }
    const id = await send(node, { payload: "/wCA", payload_encoding: "base64", properties })
    await awake.acknowledge(await awake.receive("publish"))
    await awake.disconnect()
    jumpClock(node.broker, 700_000)
    await untilRows(node, id, "$share/g/t lost expired", "awake acknowledged", "gate lost expired")
    await node.crash()
    jumpClock(node.broker, 700_000)
    expect(await change(node, id, "resend")).toMatchObject({ status: 200, body: { changed: 2, left: 0 } })
    expect((await change(node, id, "resend")).body.changed).toBe(0)
    for (const name of ["gate", "member"]) {
      const client = await node.connect(5, durable(name))
      const packet = await client.receive("publish", { qos: 1, properties: { contentType: "x" } })
      expect([...packet.payload]).toEqual([0xff, 0, 0x80])
      expect(packet.properties.messageExpiryInterval).toBeGreaterThan(300)
      await client.acknowledge(packet)
      await client.expectNothing()
    }
    expect((await read(node, id, "wait=50")).body).toMatchObject({
      status: "acknowledged",
      counts: { acknowledged: 3 }
    })
    await (await node.connect(5, durable("awake"))).expectNothing()
    await eventually("the message is no longer kept", async () => await archiveSize(node) === 0)
  })

  it("needs a subscription of today, on any node", async () => {
    const { a, b } = await startTwo()
    const first = await a.connect(5, { clientId: "gate" })
    await first.subscribe("t", 1)
    const id = await send(a)
    await first.receive("publish")
    first.drop()
    await untilRows(a, id, "gate lost session_ended")
    const second = await b.connect(5, { clientId: "gate" })
    expect(await change(b, id, "resend")).toMatchObject({ status: 202, body: { changed: 0, left: 1 } })
    await second.subscribe("t", 1)
    expect(await change(b, id, "resend")).toMatchObject({ status: 200, body: { receipt: { status: "waiting" } } })
    await second.acknowledge(await second.receive("publish", { payload: "open" }))
    expect(await finalRows(a, id)).toEqual(["gate acknowledged"])
  })

  it("is refused for a large message, and for a sender that has lost its right to publish", async () => {
    const node = await start(`authorization.sources = [{ type = "built_in" }]`)
    await sleeper(node)
    const large = await send(node, { payload: "x".repeat(20_000) })
    const { id } = (await post(node, node.as.user, "", { topic: "t", payload: "" })).body
    await (await node.connect(5, { clientId: "gate" })).subscribe("t", 1)
    await untilRows(node, large, "gate lost session_ended")
    expect(await change(node, large, "resend")).toMatchObject({
      status: 409,
      body: { message: expect.stringContaining("16KiB") }
    })
    await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", action: "publish", topics: ["t"] } })
    expect((await post(node, node.as.user, `/${id}/resend`)).status).toBe(403)
    expect(await rowsNow(node, id)).toEqual(["gate lost session_ended"])
  })

  it("keeps to the tenant, like a cancellation and the lists", async () => {
    const node = await start()
    const keys = {}
    for (const tenant of ["acme", "other"]) {
      await addTenant(node, tenant, ["dev"])
      const { secret } =
        (await adminCall(node, "POST", "/api/v1/keys/", { name: "k", role: "administrator", tenant })).body
      keys[tenant] = basic(`${tenant}/k:${secret}`)
    }
    const connect = async (tenant: string) => {
      const client = await node.connect(5, { clientId: "gate", ...loginOf(tenant, "dev") })
      await client.subscribe("t", 1)
      return client
    }
    const [first, neighbour] = [await connect("acme"), await connect("other")]
    const { id } = (await post(node, keys.acme, "", { topic: "t", payload: "open" })).body
    await first.receive("publish")
    const second = await connect("acme")
    await untilRows(node, id, "gate lost session_ended")
    for (const verb of ["cancel", "resend"]) expect((await post(node, keys.other, `/${id}/${verb}`)).status).toBe(404)
    expect((await post(node, keys.acme, `/${id}/resend`)).body.changed).toBe(1)
    await second.receive("publish", { topic: "t", payload: "open" })
    await neighbour.expectNothing()
    const listed = async (headers, query: string) =>
      (await (await fetch(`${node.url}/api/v1/receipts?${query}`, { headers })).json()).receipts.length
    expect([await listed(keys.acme, "receiver=gate"), await listed(keys.other, "receiver=gate&tenant=acme")]).toEqual([
      1,
      0
    ])
    const queries = [
      "receiver=gate&tenant=acme",
      "receiver=gate&tenant=other",
      "receiver=gate",
      "tenant=acme",
      "tenant=other"
    ]
    expect(await Promise.all(queries.map((query) => listed(node.as.viewer, query)))).toEqual([1, 0, 0, 1, 0])
  })
})
