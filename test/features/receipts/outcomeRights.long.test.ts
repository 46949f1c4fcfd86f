// An outcome message is a publish by the client that has asked for the receipt.
import { Effect } from "effect"
import { describe, expect, it, onTestFinished } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { withRequester } from "../../../src/store/migration/records/receipts.ts"
import { usingBroker } from "../../broker/publish/rewriteBroker.ts"
import { adminCall } from "../../support/adminCall.ts"
import { BridgedBrokers } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { addTenant, loginOf } from "../tenants/support.ts"
import { durable, read, receiptsOf, sleeper, start, subscriber } from "./receiptSupport.ts"
import { as, namesIn } from "./senderSupport.ts"

const settings = `authorization.sources = [{ type = "built_in" }]\n`
const asking = (topic: string) => ({ userProperties: { "emqttd-receipt": topic } })
/** `publish` would wait for a PINGRESP, which the outcome message can overtake. */
const ask = (client, topic: string, outcomeTopic: string) =>
  client.send({ cmd: "publish", topic, payload: "", properties: asking(outcomeTopic) })

const call = async (node, method: string, path: string, body?: object) => {
  const response = await adminCall(node, method, `/api/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
}

const addEve = (node) => call(node, "POST", "users/", { name: "eve", password: "secret" })

/** Eve asks for a receipt that waits for the client "valve". The watcher has got its first outcome message. */
const waitingReceipt = async (node) => {
  await addEve(node)
  await sleeper(node, "valve")
  const watcher = await subscriber(node, "watcher", { filter: "gate", qos: 0 })
  const eve = await node.connect(5, as("eve", "phone"))
  await eve.publish("t", "", { qos: 1, properties: asking("gate") })
  const first = await watcher.receive("publish")
  await eve.disconnect()
  return { first, id: JSON.parse(first.payload).id, watcher }
}

/** Returns when the broker has published or dropped the final outcome message. */
const finish = async (node, id: string) => {
  await node.connect(5, { clientId: "valve" })
  await eventually("the receipt is done", () => receiptsOf(node).all.get(id)?.isChargedAsFinal !== false)
}

describe("an outcome message", () => {
  it("names the user who has asked as its sender", async () => {
    const node = await start(`${settings}receipts.verified_topics = ["gate"]`)
    const { first, id, watcher } = await waitingReceipt(node)
    await finish(node, id)
    expect([first, await watcher.receive("publish")].map(namesIn)).toEqual([["eve", "phone"], ["eve", "phone"]])
  })

  const denyGate = (node) => call(node, "POST", "rules", { rule: { effect: "deny", user: "eve", topics: ["gate"] } })

  it.each<[string, (node) => Promise<unknown>]>([
    ["deleted", (node) => call(node, "DELETE", "users/eve")],
    ["deleted and added again", (node) => call(node, "DELETE", "users/eve").then(() => addEve(node))],
    ["disabled", (node) => call(node, "PATCH", "users/eve", { disabled: true })],
    ["declared leaked", (node) => call(node, "POST", "leaks", { kind: "user", name: "eve" })],
    [
      "banned",
      (node) => call(node, "POST", "bans", { kind: "user_name", value: "eve", reason: "", milliseconds: null })
    ],
    ["denied the topic", denyGate]
  ])("is not published after its user was %s", async (_, takeAway) => {
    const node = await start(settings)
    const { id, watcher } = await waitingReceipt(node)
    await takeAway(node)
    await finish(node, id)
    await watcher.expectNothing()
    expect((await read(node, id)).body.status).toBe("lost")
  })

  it("is not published after its API key was deleted", async () => {
    const node = await start(settings)
    await sleeper(node, "valve")
    const watcher = await subscriber(node, "watcher", { filter: "gate", qos: 0 })
    const properties = { user_properties: { "emqttd-receipt": "gate" } }
    await fetch(`${node.url}/api/v1/publish`, {
      method: "POST",
      headers: { ...node.as.publisher, "content-type": "application/json" },
      body: JSON.stringify({ topic: "t", payload: "", qos: 1, properties })
    })
    const { id } = JSON.parse((await watcher.receive("publish")).payload)
    await call(node, "DELETE", "keys/publisher-key")
    await finish(node, id)
    await watcher.expectNothing()
  })

  it("passes a plugin in a thread under the name of its client, once and in order", () => {
    const plugin = `export default { api: 1, topics: ["gate"], hooks: { onMessage: (message) =>
      ({ payload: message.clientId + " " + JSON.parse(message.text()).topic }) } }`
    return usingBroker({ plugin }, async (node) => {
      const client = await node.connect(5, { clientId: "phone" })
      await client.subscribe("gate", 0)
      for (const topic of ["a", "b", "c"]) ask(client, topic, "gate")
      for (const topic of ["a", "b", "c"]) await client.receive("publish", { payload: `phone ${topic}` })
      await eventually("all are done", () => [...receiptsOf(node).all.values()].every((one) => one.isChargedAsFinal))
      await client.expectNothing()
    })
  })

  it("comes once if only a slow commit holds its receipt up", async () => {
    // The commits with these receipts wait.
    const gates = new Map(["a", "b"].map((topic) => [topic, { ...Promise.withResolvers<void>(), isReached: false }]))
    const slow = Effect.map(openMemory, (engine) =>
      engineWith(engine, {
        commit: (changes, now) => {
          const texts = changes.records.map(({ value }) => Buffer.from(value ?? "").toString()).join()
          const held = [...gates].flatMap(([topic, gate]) => texts.includes(`"topic":"${topic}"`) ? gate : [])
          for (const gate of held) gate.isReached = true
          const opened = Effect.promise(() => Promise.all(held.map(({ promise }) => promise)))
          return Effect.andThen(opened, () => engine.commit(changes, now))
        }
      }))
    const node = await startInnerBroker(undefined, slow)
    onTestFinished(() => node.stop())
    const client = await node.connect(5)
    await client.subscribe("gate", 0)
    ask(client, "a", "gate")
    await eventually("the first commit has begun", () => gates.get("a").isReached)
    ask(client, "b", "gate")
    await client.ping()
    jumpClock(node.broker, 1_000)
    for (const [topic, gate] of gates) {
      gate.resolve()
      expect(JSON.parse((await client.receive("publish")).payload)).toMatchObject({ topic, is_final: true })
    }
  })

  it("is not repeated after an upgrade, which has added outcomes", async () => {
    const node = await start(settings)
    const { id } = await waitingReceipt(node)
    await finish(node, id)
    expect(receiptsOf(node).all.get(id).told).toBe("final0,0,0,0,1,0")
  })

  it("is deleted with the data of its user", async () => {
    const node = await start(settings)
    const { id } = await waitingReceipt(node)
    const { confirm } = (await adminCall(node, "GET", "/api/v1/user-removal?name=eve")).body
    await call(node, "DELETE", `user-removal?name=eve&confirm=${confirm}`)
    await eventually("the receipt is gone", async () => (await read(node, id)).status === 404)
  })

  it("keeps its user through a crash, and raises an alert if an access rule denies it", async () => {
    const node = await new DurableBroker((given) => ({
      ...fromToml(`authentication.links = ["users", "anonymous"]\naccess.anonymous = "loopback"\n${settings}`)(given),
      admin: defaultSettings.admin
    })).start()
    onTestFinished(() => node.stop())
    const { id } = await waitingReceipt(node)
    await denyGate(node)
    await node.crash()
    const watcher = await node.connect(5, durable("watcher"))
    await finish(node, id)
    await watcher.expectNothing()
    expect(node.broker.services.log.alerts.active.map(({ kind }) => kind.name)).toContain("receipts_refused")
  })

  it("of a migrated request, which has only a user name, has the rights of that user", async () => {
    const node = await start(settings)
    const { id, watcher } = await waitingReceipt(node)
    const receipt = receiptsOf(node).all.get(id)
    receipt.request = withRequester({ ...receipt.request, by: undefined, publisher: undefined })
    const valve = await node.connect(5, durable("valve"))
    await valve.receive("publish")
    expect(JSON.parse((await watcher.receive("publish")).payload).counts.in_flight).toBe(1)
    await denyGate(node)
    await finish(node, id)
    await watcher.expectNothing()
  })

  it("reaches its publisher in spite of No Local", async () => {
    const client = await (await start(settings)).connect(5)
    client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "#", qos: 0, nl: true }] })
    await client.receive("suback")
    ask(client, "t", "outcomes")
    await client.receive("publish", { topic: "outcomes" })
  })

  it("waits for the quota of its tenant, and is not lost", async () => {
    const node = await start(`${settings}tenant_quotas.byte_rate = "1KiB"`)
    await addTenant(node, "acme", ["dev"])
    const client = await node.connect(5, { clientId: "app", ...loginOf("acme", "dev") })
    await client.subscribe("outcomes", 0)
    // The message uses up the quota of a minute, and so does its outcome message.
    const properties = { ...asking("outcomes"), correlationData: Buffer.alloc(61_440) }
    await client.publish("t", "", { qos: 1, properties })
    const [receipt] = receiptsOf(node).all.values()
    await eventually("the receipt is final", () => receiptsOf(node).isFinal(receipt))
    await client.expectNothing()
    expect(receipt.isChargedAsFinal).toBe(false)
    jumpClock(node.broker, 61_000)
    await client.receive("publish", { topic: "outcomes" })
    client.send({ cmd: "publish", topic: "t", payload: "", qos: 1, messageId: 9 })
    await client.receive("puback", { reasonCode: 0x97 })
  })
})

describe("a request for a receipt", () => {
  const userPropertiesOf = async (client) => ({ ...(await client.receive("publish")).properties?.userProperties })

  it("does not stay in a message that goes on without a receipt", async () => {
    const node = await start(settings)
    const reader = await subscriber(node, "reader", { qos: 0 })
    const properties = { userProperties: { "emqttd-receipt": "$refused", other: "stays" } }
    const client = await node.connect(5, { will: { topic: "t", payload: "", properties } })
    await client.publish("t", "", { properties })
    expect(await userPropertiesOf(reader)).toEqual({ other: "stays" })
    client.drop()
    expect(await userPropertiesOf(reader)).toEqual({ other: "stays" })
  })

  it("does not cross a bridge in either direction, also from a stored message", async () => {
    const brokers = new BridgedBrokers()
    onTestFinished(() => brokers.stop())
    await brokers.start(2, [{ from: 0, to: 1, topics: [{ direction: "both", filter: "t/#" }] }])
    for (const [from, to] of [[0, 1], [1, 0]] as const) {
      const reader = await subscriber(brokers.at(to), "reader", { filter: `t/${to}`, qos: 0 })
      const { router, scheduler } = brokers.at(from).broker.services
      const properties = { userProperties: [["emqttd-receipt", "gate"] as const] }
      const fields = { topic: `t/${to}`, payload: "", qos: 1, retain: false, publisher: "old", properties } as const
      scheduler.enqueue({ run: () => void router.publish(Message.make({ ...fields, now: scheduler.now })) })
      expect(await userPropertiesOf(reader)).toEqual({})
      expect(brokers.at(to).broker.counters).toMatchObject({ receipts_total: 0, receipts_refused_total: 0 })
    }
  })

  it("is not served with the rights of a bridge that has logged in", async () => {
    const brokers = new BridgedBrokers()
    onTestFinished(() => brokers.stop())
    await brokers.start(2, [])
    const [edge, centre] = [brokers.at(0), brokers.at(1)]
    // A subscriber with these options counts as a bridge, and gets the mark.
    const link = await edge.connect(5)
    link.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "t", qos: 0, nl: true, rap: true }] })
    await link.receive("suback")
    const reader = await subscriber(centre, "reader", { filter: "#", qos: 0 })
    await (await edge.connect(5)).publish("t", "21")
    const userProperties = { ...await userPropertiesOf(link), "emqttd-receipt": "gate" }
    await (await centre.connect(5)).publish("t", "21", { qos: 1, properties: { userProperties } })
    expect(await userPropertiesOf(reader)).toEqual({})
    expect(centre.broker.counters).toMatchObject({ receipts_total: 0, receipts_refused_total: 1 })
  })
})

it.each([["DELETE", undefined], ["PATCH", { disabled: true }]])(
  "a delayed message is dropped after a %s of its user",
  async (method, body) => {
    const node = await start(settings)
    await addEve(node)
    const watcher = await subscriber(node, "watcher", { filter: "gate" })
    await (await node.connect(5, as("eve", "phone"))).publish("$delayed/60/gate", "open", { qos: 1 })
    await call(node, method, "users/eve", body)
    jumpClock(node.broker, 61_000)
    await eventually("it is dropped", () => node.broker.counters.delayed_dropped_total === 1)
    await watcher.expectNothing()
  }
)
