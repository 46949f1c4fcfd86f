// A client that keeps losing its connection at the same packet gets advice in its events and in `/api/v1/attention`.
import { afterEach, beforeEach, expect, it } from "vitest"
import { get } from "../manage/config/calls.ts"
import { eventually } from "../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { publishBytes } from "../support/packets.ts"
import { stopClock } from "../support/stopClock.ts"
import type { TestClient, Version } from "../support/TestClient.ts"

let broker: InnerBroker
let goOn: () => void
beforeEach(async () => {
  broker = await startInnerBroker()
  goOn = stopClock(broker.broker)
})
afterEach(() => {
  goOn()
  return broker.stop()
})

const connect = (version: Version) =>
  broker.connect(version, {
    clientId: "app",
    clean: false,
    ...version === 5 && { properties: { sessionExpiryInterval: 600 } }
  })

const told = async (path: string) => JSON.stringify(await get(broker, path))

/** Connects three times. Only then is it a loop. */
const loop = async (version: Version, visit: (client: TestClient, round: number) => Promise<unknown>) => {
  for (let round = 1; round <= 3; round++) {
    expect(await told("clients/app/events")).not.toContain("Likely cause")
    const client = await connect(version)
    await visit(client, round)
    client.drop()
    await eventually("the end", () => broker.broker.counters.clients_disconnected_total === round)
  }
}

const expectAdvice = async (advice: RegExp) => {
  expect(await told("clients/app/events")).toMatch(advice)
  expect(await told("attention")).toMatch(advice)
}

/** The client gets a message and does not acknowledge it. */
const givesUpAt = (topic: string, payload: string) => async (client: TestClient, round: number) => {
  if (round === 1) {
    await client.subscribe("#", 1)
    await (await broker.connect(5)).publish(topic, payload, { qos: 1 })
  }
  await client.receive("publish")
}

it("a large message", async () => {
  await loop(4, givesUpAt("picture", "x".repeat(11_000)))
  await expectAdvice(/Likely cause: .*10 KiB.*set_max_packet_size/)
})

it("an emoji in a topic", async () => {
  await loop(4, givesUpAt("room/🌡", "21"))
  await expectAdvice(/Likely cause: .*emoji/)
})

it("an ordinary message gives no advice", async () => {
  await loop(4, givesUpAt("room/küche", "21"))
  expect(await told("attention")).toMatch(/3 connections lost(?!.*Likely cause)/)
})

it("a repeated PUBREL", async () => {
  await loop(5, async (client, round) => {
    if (round === 1) {
      await client.subscribe("t", 2)
      await (await broker.connect(5)).publish("t", "x", { qos: 2 })
      client.send({ cmd: "pubrec", messageId: (await client.receive("publish")).messageId ?? 0 })
    }
    await client.receive("pubrel")
  })
  await expectAdvice(/Likely cause: .*repeated PUBREL.*QoS 1/)
})

it("a refused QoS 2 message, also if the client sends DISCONNECT", async () => {
  await loop(5, async (client) => {
    client.send(publishBytes(5, 0x34, "$SYS/forbidden", { messageId: 1 }))
    await client.receive("pubrec", { reasonCode: 0x87 })
    await client.disconnect()
  })
  await expectAdvice(/Likely cause: .*repeats a refused QoS 2 message/)
})

it("a topic alias of an earlier connection", async () => {
  await loop(5, (client) => {
    client.send(publishBytes(5, 0x3a, "", { messageId: 1, properties: ["23 0001"] }))
    return client.expectRefused(0x82)
  })
  await expectAdvice(/Likely cause: .*topic alias of an earlier connection/)
})

it("a window full of refused QoS 2 messages", async () => {
  const client = await connect(5)
  for (let messageId = 1; messageId <= 100; messageId++) {
    if (messageId === 100) expect(await told("attention")).not.toContain("Likely cause")
    client.send(publishBytes(5, 0x34, "$SYS/forbidden", { messageId }))
    await client.receive("pubrec", { reasonCode: 0x87 })
  }
  await expectAdvice(/Likely cause: if the client has stopped publishing/)
})

it("no advice for QoS 2 messages that a full store has refused", async () => {
  const client = await connect(5)
  Object.defineProperty(broker.broker.services.journal.admission, "isOverQuota", { get: () => true, set: () => {} })
  for (let messageId = 1; messageId <= 101; messageId++) {
    client.send(publishBytes(5, 0x35, "state", { messageId, payload: "on" }))
    await client.receive("pubrec", { reasonCode: 0x97 })
  }
  expect(await told("clients/app/events")).not.toContain("Likely cause")
  expect(await told("alerts")).not.toContain("client_stuck")
})
