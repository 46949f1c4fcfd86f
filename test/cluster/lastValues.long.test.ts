// Whole brokers: the order within a topic and its last retained value, across nodes.
import { afterEach, beforeEach, expect, it } from "vitest"
import type { TestClient } from "../support/TestClient.ts"
import { BrokerCluster } from "./BrokerCluster.ts"

let cluster: BrokerCluster
beforeEach(() => void (cluster = new BrokerCluster()))
afterEach(() => cluster.stop())

const take = async (client: TestClient, count: number) => {
  const values: Array<string> = []
  while (values.length < count) {
    const packet = await client.receive("publish")
    values.push(`${packet.topic}=${packet.payload}`)
    if (packet.qos === 1) await client.acknowledge(packet)
  }
  return values
}

it.each([1, 2] as const)("messages with QoS 0 and %i keep their order on the way to another node", async (qos) => {
  const [a, b] = await cluster.start("a", "b")
  const reader = await b.connect(5)
  await reader.subscribe("t", 1)
  await cluster.settled()
  // The QoS 2 messages of a persistent session wait for the store before they are forwarded.
  const writer = await a.durable("writer")
  const numbers = Array.from({ length: 30 }, (_, n) => n + 1)
  const packet = { cmd: "publish", topic: "t", dup: false, retain: false } as const
  writer.send(
    ...numbers.map((n) => ({ ...packet, payload: `${n}`, ...n % 3 === 0 ? { qos, messageId: n } : { qos: 0 } }))
  )
  expect(await take(reader, 30)).toEqual(numbers.map((n) => `t=${n}`))
})

it("a subscriber gets the QoS 0 values of a partition after the older ones, and no value twice", async () => {
  const [a, b] = await cluster.start("a", "b")
  const reader = await b.durable("reader")
  await reader.subscribe("s/#", 1)
  await cluster.settled()
  const writer = await a.connect(5)
  await writer.publish("s/gone", "1", { retain: true })
  await writer.publish("s/same", "1", { retain: true })
  await take(reader, 2)
  const heal = await cluster.part("a", "b")
  await writer.publish("s/plug", "offline", { qos: 1, retain: true })
  await writer.publish("s/plug", "online", { retain: true })
  await writer.publish("s/gone", "", { retain: true })
  await heal()
  const values = await take(reader, 3)
  expect(values.filter((one) => one !== "s/gone=")).toEqual(["s/plug=offline", "s/plug=online"])
  await reader.ping()
})

it("a session that moves gets the QoS 0 values of its queue, and the rest of its retained messages", async () => {
  const [a, b] = await cluster.start("a", "b")
  const writer = await a.connect(5)
  for (let n = 0; n < 200; n++) await writer.publish(`old/${n}`, "1", { qos: 1, retain: true })
  const first = await a.durable("reader")
  await first.subscribe("s/#", 1)
  await first.subscribe("old/#", 1)
  await first.receivePublishes(32)
  await first.disconnect()
  await writer.publish("s/door", "open", { retain: true })
  await writer.publish("s/gone", "", { retain: true })
  await cluster.settled()
  const reader = await b.durable("reader")
  const values = new Set<string>()
  while (values.size < 202) values.add((await take(reader, 1)).join())
  expect([...values].filter((one) => one.startsWith("s/")).sort()).toEqual(["s/door=open", "s/gone="])
})
