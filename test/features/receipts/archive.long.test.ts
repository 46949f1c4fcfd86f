// A receipt with many receivers keeps the outcome of each on disk.
import { Effect } from "effect"
import { expect, it } from "vitest"
import { Receipt } from "../../../src/features/receipts/Receipt.ts"
import { Receiver } from "../../../src/features/receipts/Receiver.ts"
import { summaryOf } from "../../../src/features/receipts/view.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import {
  archiveSize,
  change,
  durable,
  read,
  receiptsOf,
  send,
  sleeper,
  start,
  startCluster,
  startDurable,
  subscriber
} from "./receiptSupport.ts"

const names = Array.from({ length: 400 }, (_, at) => `d${String(at).padStart(3, "0")}`)

/** The first devices refuse the command, and the others acknowledge it. */
const commandFleet = async (node, refusing = 0) => {
  const clients = []
  for (const name of names) clients.push(await subscriber(node, name))
  const id = await send(node)
  for (const [at, client] of clients.entries()) {
    const { messageId } = await client.receive("publish")
    client.send({ cmd: "puback", messageId, reasonCode: at < refusing ? 0x83 : 0 })
  }
  await eventually("all have responded", async () => (await read(node, id)).body.counts.in_flight === 0)
  return { clients, id }
}

const untilListed = (node, id: string, count: number) =>
  eventually(`${count} receivers are in memory`, () => receiptsOf(node).all.get(id).receivers.length === count)

const allOf = async (node, id: string, query: string) => {
  const found = []
  for (let after = ""; after !== undefined;) {
    const { body } = await adminCall(node, "GET", `/api/v1/receipts/${id}/receivers?limit=150&${query}${after}`)
    found.push(...body.receivers.map(({ name }) => name))
    after = body.next === null ? undefined : `&after=${body.next}`
  }
  return found
}

const statusFor = async (node, id: string, name: string) => (await read(node, id, `receiver=${name}`)).body.status

it("names the outcome of each receiver while one sleeps, at the end, and after crashes", async () => {
  const node = await startDurable()
  await sleeper(node, "late")
  const { id } = await commandFleet(node, 3)
  jumpClock(node.broker, 61_000)
  await untilListed(node, id, 4)
  await send(node, { topic: "other" })
  await node.crash()
  const { body } = await read(node, id)
  expect(body).toMatchObject({
    counts: { acknowledged: 397, lost: 3, queued: 1 },
    reasons: { refused: 3 },
    status: "lost"
  })
  expect(body.receivers.map(({ outcome }) => outcome)).toEqual([
    ...Array(3).fill("lost"),
    "queued",
    ...Array(96).fill("acknowledged")
  ])
  const late = await node.connect(5, durable("late"))
  await late.acknowledge(await late.receive("publish"))
  expect((await read(node, id, "wait=50")).body).toMatchObject({ is_final: true, counts: { acknowledged: 398 } })
  await node.crash()
  for (const name of names.slice(3)) expect(await statusFor(node, id, name)).toBe("acknowledged")
  expect([await statusFor(node, id, "d000"), await statusFor(node, id, "nobody")]).toEqual(["lost", "no_subscribers"])
  expect(await allOf(node, id, "outcome=acknowledged")).toEqual([...names.slice(3), "late"])
  expect(await allOf(node, id, "outcome=lost")).toEqual(names.slice(0, 3))
  expect(await allOf(node, id, "prefix=d39")).toEqual(names.slice(390))
  const { receipts } = (await adminCall(node, "GET", "/api/v1/receipts?receiver=d399")).body
  expect(receipts).toMatchObject([{
    id,
    status: "acknowledged",
    receivers: [{ name: "d399", outcome: "acknowledged" }]
  }])
  expect((await adminCall(node, "GET", "/api/v1/receipts?receiver=nobody")).body.receipts).toEqual([])
})

it.each(["fsync", "memory"])(
  "counts an archived receiver once when a resend reaches it, with durability %s",
  async (durability) => {
    const node = await start(`store.durability = "${durability}"`)
    const { clients, id } = await commandFleet(node, 250)
    await untilListed(node, id, 100)
    expect(await allOf(node, id, "outcome=lost")).toEqual(names.slice(0, 250))
    expect((await change(node, id, "resend")).body).toMatchObject({ changed: 250, left: 0 })
    for (const client of clients.slice(0, 250)) {
      await client.acknowledge(
        await client.receive("publish", { payload: "open" })
      )
    }
    const { body } = await read(node, id, "wait=50")
    expect(body).toMatchObject({ status: "acknowledged", counts: { acknowledged: 400, lost: 0 }, reasons: {} })
    await untilListed(node, id, 0)
    expect(await allOf(node, id, "outcome=acknowledged")).toEqual(names)
    await clients[399].expectNothing()
  }
)

it("notes the expiry for more receivers than one step takes", async () => {
  const node = await start()
  for (let at = 0; at < 600; at++) await sleeper(node, `d${at}`)
  await eventually("all are offline", () => [...node.broker.sessions.ofClients()].every((one) => !one.connected))
  const id = await send(node, { properties: { message_expiry_interval: 60 } })
  jumpClock(node.broker, 120_000)
  expect((await read(node, id, "wait=50")).body).toMatchObject({ status: "lost" })
  await eventually("all have lost it", async () => (await read(node, id)).body.reasons.expired === 600)
})

it("counts the archive for the memory, and deletes it with its receipt", async () => {
  const node = await startDurable(`receipts.retention = "1h"`)
  const { id } = await commandFleet(node)
  await untilListed(node, id, 0)
  await eventually("the receipt is final", () => receiptsOf(node).all.get(id).isChargedAsFinal)
  expect(receiptsOf(node).bytes).toBeGreaterThan(1_000)
  expect(receiptsOf(node).bytes).toBeLessThan(2_000)
  expect(await archiveSize(node)).toBe(2)
  jumpClock(node.broker, 3_700_000)
  await eventually("the receipt has ended", () => receiptsOf(node).all.size === 0)
  expect([await archiveSize(node), receiptsOf(node).bytes]).toEqual([0, 0])
})

it("cannot tell about a receiver of whom a migrated receipt has only the count", async () => {
  const node = await startDurable()
  const { journal } = node.broker.services
  const head = [{ topic: "t", owner: "", author: "ctl" }, Date.now(), "", 0, false, [["acknowledged", 20]]]
  const row = [[["gate", [], "acknowledged", 0, 0, Date.now(), 0, 0]], head]
  journal.putRecord("receipt", `${Date.now().toString(36)} r-old 0`, Buffer.from(JSON.stringify(row)))
  await receiptsOf(node).archive.committed()
  await node.crash()
  expect((await read(node, "r-old")).body).toMatchObject({ status: "acknowledged", counts: { acknowledged: 21 } })
  expect([await statusFor(node, "r-old", "gate"), await statusFor(node, "r-old", "valve")]).toEqual([
    "acknowledged",
    "unconfirmed"
  ])
})

it("moves with its receipt when the home leaves the cluster", async () => {
  const [, a, b] = await startCluster({}, "a", "b")
  const { clients, id } = await commandFleet(a, 1)
  await untilListed(a, id, 1)
  for (const client of clients) await client.disconnect()
  expect(await Effect.runPromise(a.broker.clusteredNode.leave([]))).toEqual([])
  expect(await allOf(b, id, "outcome=acknowledged")).toEqual(names.slice(1))
  expect((await read(b, id)).body.counts).toMatchObject({ acknowledged: 399, lost: 1 })
  await eventually("the loss is certain", async () => (await read(b, id)).body.is_final)
  expect((await change(b, id, "resend")).body).toMatchObject({ changed: 1, left: 0 })
  await (await b.connect(5, durable("d000"))).receive("publish", { payload: "open" })
})

it("counts a long list without a look at each receiver, and holds back what is not committed", () => {
  const receipt = new Receipt("r-1", undefined, 0)
  const apply = (receiver: Receiver, event: string, batch: number) => {
    receipt.count(receiver, -1)
    receiver.apply(1, event)
    receipt.count(receiver, 1)
    receiver.batch = batch
  }
  const countsAt = (committed: number) =>
    summaryOf(receipt, { committed, isLinked: () => true, toSystemTime: (time) => time }).counts
  for (const name of names) receipt.add(new Receiver(name))
  for (const one of receipt.receivers) apply(one, "queued", 1)
  expect(countsAt(1)).toMatchObject({ queued: 400 })
  receipt.receivers.forEach((one, at) => apply(one, at < 10 ? "expired" : "acknowledged", at < 300 ? 2 : 3))
  expect(countsAt(2)).toMatchObject({ lost: 10, acknowledged: 290, queued: 100 })
  apply(receipt.receivers[0], "queued", 3)
  expect(countsAt(3)).toMatchObject({ lost: 9, acknowledged: 390, queued: 1 })
  expect([...receipt.groups(3)].length).toBe(3)
})
