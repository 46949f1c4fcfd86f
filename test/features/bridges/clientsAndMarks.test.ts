// No client can stop the messages of others on a bridge, whether it claims to be a bridge or invents marks.
import { Effect } from "effect"
import { join } from "node:path"
import { afterEach, beforeEach, expect, it } from "vitest"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import { BridgedBrokers, payloadsOf } from "../../support/bridgedBrokers.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"
import type { TestClient } from "../../support/TestClient.ts"

let net: BridgedBrokers
let here: InnerBroker
let there: InnerBroker
beforeEach(async () => {
  net = new BridgedBrokers()
  await net.start(2, [{ from: 0, to: 1, topics: [{ direction: "both" }] }])
  here = net.at(0)
  there = net.at(1)
})
afterEach(() => net.stop())

const subscriber = async (broker: InnerBroker, filter: string): Promise<TestClient> => {
  const client = await broker.connect(5)
  await client.subscribe(filter, 0)
  return client
}

/** A client with these options gets the marks of messages. */
const likeBridge = async (broker: InnerBroker, topic: string): Promise<TestClient> => {
  const client = await broker.connect(5)
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic, qos: 0, nl: true, rap: true }] })
  await client.receive("suback")
  return client
}

const markOf = async (client: TestClient): Promise<string> =>
  String((await client.receive("publish")).properties?.userProperties?.["emqttd-bridge"])

const withMark = (mark: string) => ({ qos: 1, properties: { userProperties: { "emqttd-bridge": mark } } }) as const

it("a client that claims to be a bridge and repeats a message stops no message of others", async () => {
  const reader = await subscriber(there, "alarm")
  const sensor = await here.connect(4)
  const guest = await likeBridge(here, "nothing")
  await sensor.publish("alarm", "on", { qos: 1 })
  await net.settle()
  for (let count = 0; count < 120; count++) await guest.publish("alarm", "on", { qos: 1 })
  await net.settle()
  await payloadsOf(reader)
  const responses = await subscriber(here, "response")
  for (const payload of ["off", "on"]) await sensor.publish("alarm", payload, { qos: 1 })
  await guest.publish("alarm", "another payload", { qos: 1 })
  await (await there.connect(5)).publish("response", "on", { qos: 1 })
  await net.settle()
  expect(await payloadsOf(reader)).toEqual(["another payload", "off", "on"])
  expect(await payloadsOf(responses)).toEqual(["on"])
})

it("a client that publishes the next marks with the same topic and payload stops no message", async () => {
  const guest = await likeBridge(there, "switch")
  const sensor = await here.connect(4)
  await sensor.publish("switch", "ON", { qos: 1 })
  const mark = await markOf(guest)
  for (let ahead = 1; ahead <= 5; ahead++) {
    const number = (Number.parseInt(mark.slice(8, 20), 16) + ahead).toString(16).padStart(12, "0")
    for (const rest of [" x", mark.slice(20)]) {
      await guest.publish("switch", "ON", withMark(mark.slice(0, 8) + number + rest))
    }
  }
  await net.settle()
  const reader = await subscriber(there, "switch")
  for (let count = 0; count < 5; count++) await sensor.publish("switch", "ON", { qos: 1 })
  await net.settle()
  expect(await payloadsOf(reader)).toHaveLength(5)
})

it("a response with the properties of its question arrives, however long the conversation is", async () => {
  const [asking, responding] = [await likeBridge(here, "response"), await likeBridge(there, "question")]
  await asking.publish("question", "0", { qos: 1 })
  for (let round = 1; round < 5; round++) {
    await responding.publish("response", `response ${round}`, withMark(await markOf(responding)))
    await asking.publish("question", `question ${round}`, withMark(await markOf(asking)))
  }
  await responding.receive("publish", { payload: "question 4" })
})

it("a response with the properties and the payload of its question arrives", async () => {
  const responding = await likeBridge(there, "question")
  const readers = [await subscriber(here, "response"), await subscriber(there, "response")]
  await (await here.connect(4)).publish("question", "same", { qos: 1 })
  await responding.publish("response", "same", withMark(await markOf(responding)))
  await net.settle()
  for (const reader of readers) expect(await payloadsOf(reader)).toEqual(["same"])
})

it("a message that comes back under its topic is a duplicate, which a trace shows", async () => {
  const socket = join(there.broker.services.settings.node.dataDir, "emqttd.sock")
  const url = new URL("http://localhost/api/v1/trace?topic=question")
  const response = await Effect.runPromise(requestHttpSocket(socket, url, { method: "GET", headers: {} }))
  const trace = response.body?.pipeThrough(new TextDecoderStream()).getReader()
  const responding = await likeBridge(there, "question")
  const reader = await subscriber(there, "question")
  await (await here.connect(4)).publish("question", "same", { qos: 1 })
  await responding.publish("question", "same", withMark(await markOf(responding)))
  expect(await payloadsOf(reader)).toEqual(["same"])
  expect(there.broker.counters.messages_bridged_repeated_total).toBe(1)
  let text = ""
  while (!text.includes("dropped")) text += (await trace?.read())?.value ?? expect.fail(text)
  await trace?.cancel()
  expect(text).toContain("1 message on question of the client dropped: it is a duplicate")
})

it("a duplicate is acknowledged without a tick, even if its original had nothing to store", async () => {
  const guest = await likeBridge(there, "switch")
  const { counters, services: { journal } } = there.broker
  journal.ticks.tick = () => {}
  await (await here.connect(4)).publish("switch", "ON", { qos: 1 })
  await guest.publish("switch", "ON", withMark(await markOf(guest)))
  expect(counters.messages_bridged_repeated_total).toBe(1)
})
