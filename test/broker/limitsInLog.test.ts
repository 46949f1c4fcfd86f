// Reaching a limit is never silent: the log has a line with the name of the setting.
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { connectBytes, publishBytes } from "../support/packets.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

let broker: InnerBroker
beforeAll(async () => {
  broker = await startInnerBroker((settings) => ({
    ...settings,
    log: { ...settings.log, level: "info" },
    connection: {
      ...settings.connection,
      maxPacketSize: 2_000,
      maxConnectSize: 500,
      maxClientIdLength: 30,
      maxTopicLevels: 4,
      maxTopicLength: 100,
      topicAliasMaximum: 2,
      receiveMaximum: 3,
      maximumQoS: 2
    },
    session: { ...settings.session, maxSubscriptions: 2, maxAwaitingPubrel: 5 },
    queue: { ...settings.queue, capacity: 2 },
    limits: { ...settings.limits, messageRate: 10, whenExceeded: "disconnect" },
    retain: { ...settings.retain, maxMessages: 1, maxPayloadBytes: 50 }
  }))
})
afterAll(() => broker.stop())

/** What a client does to reach the limit; the broker has responded to it or closed the connection then. */
type Reach = () => Promise<unknown>

const publishing =
  (version: 4 | 5, topic: string, options: Parameters<typeof publishBytes>[3] = {}): Reach => async () => {
    const client = await broker.connect(version)
    client.send(publishBytes(version, options.messageId === undefined ? 0x30 : 0x34, topic, options))
    await client.expectClosed()
  }

const openQos2 = (version: 4 | 5, count: number): Reach => async () => {
  const client = await broker.connect(version)
  for (let messageId = 1; messageId <= count; messageId++) {
    client.send(publishBytes(version, 0x34, "t", { messageId }))
    await client.receive("pubrec", { messageId })
  }
  client.send(publishBytes(version, 0x34, "t", { messageId: count + 1 }))
  if (version === 5) await client.receive("disconnect")
  await client.expectClosed()
}

const retaining = (topic: string, payload: string): Reach => async () => {
  const client = await broker.connect(5)
  client.send(publishBytes(5, 0x33, topic, { messageId: 1, payload }))
  await client.receive("puback", { messageId: 1 })
}

const cases: ReadonlyArray<readonly [setting: string, reach: Reach]> = [
  ["connection.max_packet_size", publishing(4, "t", { payload: "x".repeat(3_000) })],
  ["connection.max_connect_size", async () => {
    const client = await broker.open(4)
    client.send(connectBytes(4, { clientId: "c".repeat(1_000) }))
    await client.expectClosed()
  }],
  ["connection.max_client_id_length", async () => {
    const client = await broker.open(4)
    client.send(connectBytes(4, { clientId: "c".repeat(40) }))
    await client.expectConnectRefused(0x85, 2)
  }],
  ["connection.max_topic_levels", publishing(4, "a/b/c/d/e")],
  ["connection.max_topic_length", publishing(4, "t".repeat(101))],
  ["connection.topic_alias_maximum", async () => {
    const client = await broker.connect(5)
    client.send({
      cmd: "publish",
      topic: "t",
      payload: "",
      qos: 0,
      dup: false,
      retain: false,
      properties: { topicAlias: 3 }
    })
    await client.expectRefused(0x94)
  }],
  ["connection.receive_maximum", openQos2(5, 3)],
  ["session.max_awaiting_pubrel", openQos2(4, 5)],
  ["session.max_subscriptions", async () => {
    const client = await broker.connect(4)
    for (const topic of ["a", "b", "c"]) await client.subscribe(topic)
  }],
  ["queue.capacity", async () => {
    const away = await broker.connect(4, { clientId: "away", clean: false })
    await away.subscribe("away", 1)
    await away.disconnect()
    const publisher = await broker.connect(4)
    for (const payload of ["1", "2", "3"]) await publisher.publish("away", payload, { qos: 1 })
  }],
  ["limits.message_rate", async () => {
    const client = await broker.connect(4)
    for (let count = 0; count < 200; count++) client.send(publishBytes(4, 0x30, "t"))
    await client.expectClosed()
  }],
  ["retain.max_payload", retaining("r", "x".repeat(100))],
  ["retain.max_messages", async () => {
    await retaining("r/1", "1")()
    await retaining("r/2", "2")()
  }]
]

describe("the log names the setting of a limit that was reached", () => {
  it.each(cases)("%s", async (setting, reach) => {
    const before = broker.lines.length
    await reach()
    // The line of a connection that was closed is written when the socket has gone.
    for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
      if (broker.lines.slice(before).some((line) => line.includes(setting))) return
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
    expect(broker.lines.slice(before)).toContain(setting)
  })
})

describe("router.max_subscriptions", () => {
  it("bounds the subscriptions of all clients together", async () => {
    const few = await startInnerBroker((settings) => ({
      ...settings,
      router: { ...settings.router, maxSubscriptions: 3 }
    }))
    const [one, other] = [await few.connect(5), await few.connect(5)]
    expect([await one.subscribe("a"), await one.subscribe("b"), await other.subscribe("a")]).toEqual([0, 0, 0])
    expect(await other.subscribe("b")).toBe(0x97)
    expect(await other.subscribe("a", 1)).toBe(1)
    expect(few.lines.some((line) => line.includes("router.max_subscriptions"))).toBe(true)
    await few.stop()
  })
})
