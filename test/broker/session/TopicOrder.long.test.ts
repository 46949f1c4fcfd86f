// The messages of one topic keep their order whatever their QoS, and QoS 0 waits for no other topic.
import { afterEach, describe, expect, it } from "vitest"
import { DurableBroker } from "../../support/durableBroker.ts"
import { publishesOf } from "../../support/bridgedBrokers.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { described, receivingClient } from "./receivingClient.ts"

describe("in memory", () => {
  it("QoS 0 leaves as soon as the earlier messages of its topic have left", () => {
    const client = receivingClient({ receiveMaximum: 1 })
    for (const topic of ["a", "b", "c"]) client.deliver(`${topic}1`, 1, { topic })
    for (const topic of ["c", "b", "a", "d"]) client.deliver(`${topic}2`, 0, { topic })
    client.deliver("b3", 1, { topic: "b" })
    expect(described(client.turn())).toEqual(["a1 qos1 #1", "a2 qos0", "d2 qos0"])
    client.acknowledge("puback", 1)
    expect(described(client.turn())).toEqual(["b1 qos1 #2", "b2 qos0"])
    client.acknowledge("puback", 2)
    expect(described(client.turn())).toEqual(["c1 qos1 #3", "c2 qos0"])
    client.acknowledge("puback", 3)
    expect(described(client.turn())).toEqual(["b3 qos1 #4"])
  })

  it("QoS 0 does not pass a message that waits for its repetition", () => {
    const client = receivingClient()
    client.deliver("first", 1)
    client.turn()
    client.connect()
    client.deliver("second", 0)
    expect(described(client.turn())).toEqual(["first qos1 #1 dup", "second qos0"])
  })

  it.each([0, 4_096])("QoS 0 that waits for its topic pushes no QoS 1 out (watermark %i)", (writeHighWatermark) => {
    const client = receivingClient({ receiveMaximum: 1, writeHighWatermark, queue: { capacity: 1 } })
    for (const [payload, qos] of [["a", 1], ["b", 1], ["c", 0]] as const) client.deliver(payload, qos)
    client.turn()
    client.acknowledge("puback", 1)
    expect(described(client.turn())).toEqual(["b qos1 #2"])
  })

  it.each([3, 20_000])("300 seeded runs with %i topics keep each order, and lose nothing", (topics) => {
    for (let seed = 1; seed <= (topics > 100 ? 1 : 300); seed++) {
      let state = seed
      const random = (below: number) => (state = state * 48_271 % 0x7fff_ffff) % below
      const client = receivingClient({ receiveMaximum: 2 })
      const [last, seen, open] = [new Map<string, number>(), new Set<number>(), new Set<number>()]
      const turn = () => {
        for (const packet of client.turn()) {
          if (packet.cmd !== "publish" || packet.dup) continue
          const number = Number(packet.payload)
          if (number <= (last.get(packet.topic) ?? 0)) expect.fail(`seed ${seed}: ${number} came too late`)
          last.set(packet.topic, number)
          seen.add(number)
          if (packet.messageId !== undefined) open.add(packet.messageId)
        }
      }
      const acknowledge = () => {
        for (const identifier of open) client.acknowledge("puback", identifier)
        open.clear()
      }
      let sent = 0
      for (let step = 0; step < Math.max(200, topics * 3); step++) {
        const action = random(20)
        if (action < 13) client.deliver(`${++sent}`, random(2) as 0 | 1, { topic: `t/${random(topics)}` })
        else if (action < 16) turn()
        else if (action < 18) client.setCongested(action === 16)
        else if (action === 18) acknowledge()
        else if (topics < 100) {
          turn()
          client.connect()
          turn()
        }
      }
      client.setCongested(false)
      while (client.outgoing.pending > 0) {
        turn()
        acknowledge()
      }
      turn()
      expect([seen.size, client.memory.used], `seed ${seed}`).toEqual([sent, 0])
    }
  })
})

describe("with a store", () => {
  let broker: DurableBroker
  afterEach(() => broker.stop())

  const take = async (client: TestClient, count: number) => {
    const payloads: Array<string> = []
    while (payloads.length < count) {
      const packet = await client.receive("publish")
      payloads.push(String(packet.payload))
      await client.acknowledge(packet)
    }
    return payloads
  }

  it("QoS 0 waits for its topic in a backlog from before a restart, and passes the others", async () => {
    broker = await new DurableBroker().start()
    const away = await broker.durable(5, "reader")
    await away.subscribe("#", 1)
    await away.disconnect()
    const before = await broker.connect(5)
    const fill = async (count: number) => {
      const packet = { cmd: "publish", topic: "meter", payload: "m", qos: 1, dup: false, retain: false } as const
      before.send(...Array.from({ length: count }, () => ({ ...packet, messageId: before.nextPacketIdentifier() })))
      for (let left = count; left > 0; left--) await before.receive("puback")
    }
    await fill(1_500)
    await before.publish("status", "offline", { qos: 1 })
    await fill(300)
    await broker.restart()
    const reader = await broker.durable(5, "reader", { properties: { receiveMaximum: 1 } })
    const first = await reader.receive("publish")
    const writer = await broker.connect(5)
    await writer.publish("status", "online")
    await writer.publish("door", "open")
    await reader.receive("publish", { topic: "door" })
    await reader.acknowledge(first)
    expect((await take(reader, 1_801)).slice(1_498, 1_502)).toEqual(["m", "offline", "online", "m"])
  })

  it("QoS 0 does not pass a QoS 2 message that waits for its commit", async () => {
    broker = await new DurableBroker().start()
    const reader = await broker.durable(5, "reader")
    await reader.subscribe("t", 2)
    const packet = { cmd: "publish", topic: "t", dup: false, retain: false } as const
    ;(await broker.connect(5)).send(
      { ...packet, payload: "1", qos: 2, messageId: 1 },
      { ...packet, payload: "2", qos: 0 },
      { ...packet, payload: "3", qos: 2, messageId: 2 }
    )
    expect((await reader.receivePublishes(3)).map(({ payload }) => String(payload))).toEqual(["1", "2", "3"])
  })

  it("a live message does not pass the retained message of a new subscription", async () => {
    broker = await new DurableBroker().start()
    const writer = await broker.connect(5)
    for (const topic of ["a", "b", "c"]) await writer.publish(topic, `${topic} old`, { qos: 1, retain: true })
    const reader = await broker.connect(5, { properties: { receiveMaximum: 1 } })
    await reader.subscribe("+", 1)
    const first = await reader.receive("publish", { topic: "a" })
    await writer.publish("c", "c new")
    await writer.publish("a", "a new")
    await reader.acknowledge(first)
    expect(await take(reader, 4)).toEqual(["c old", "c new", "a new", "b old"])
    expect(await publishesOf(reader)).toEqual([])
  })
})
