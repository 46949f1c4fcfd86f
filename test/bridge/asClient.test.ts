// A bridge keeps to the client's half of MQTT, and to the limits that the peer names in CONNACK.
import { describe, expect, it } from "vitest"
import { bridgeClientId } from "../../src/config/bridgeNames.ts"
import { eventually } from "../support/eventually.ts"
import { PlayedPeer, publishPacket } from "./support/PlayedPeer.ts"

const into = [{ direction: "in", qos: 2 }] as const
const notText = { ...publishPacket("a", "", 1), payload: Buffer.of(0xff), properties: { payloadFormatIndicator: true } }

describe("acknowledgements", () => {
  it("of QoS 2 with PUBACK end the exchange and lower the QoS, and the log says so once", async () => {
    const peer = await PlayedPeer.start({ topics: [{ qos: 2 }], version: 4 })
    const client = await peer.broker.connect(4)
    for (const sessionPresent of [false, true]) {
      const link = await peer.accept({ sessionPresent })
      for (const qos of [2, 1]) {
        for (const topic of ["a", "b"]) await client.publish(topic, "", { qos: 2 })
        for (const topic of ["a", "b"]) {
          const { messageId } = await link.receive("publish", { topic, qos, dup: false })
          link.send({ cmd: "puback", messageId })
        }
        await eventually("nothing waits", () => peer.broker.session(bridgeClientId("b", 0)).owed === 0)
      }
      link.drop()
    }
    await peer.next()
    expect(peer.broker.lines.filter((line) => /lower QoS.*PUBACK/.test(line))).toHaveLength(1)
  })

  it("[MQTT5-3.4.2-1] [MQTT5-3.5.2-1] do not say that a message had no subscribers", async () => {
    const link = await (await PlayedPeer.start({ topics: into })).subscribed()
    link.send(publishPacket("a", "", 1, 1), publishPacket("a", "", 2, 2))
    await link.receiveBytes("40 02 00 01", "50 02 00 02")
  })

  it.each([["", 0x99], ["event-grid", 0]] as const)(
    "of a refused message for the service '%s'",
    async (service, reasonCode) => {
      const peer = await PlayedPeer.start({ topics: into, bridge: { peer: service } })
      const link = await peer.subscribed()
      link.send(notText)
      await link.receive("puback", { reasonCode })
      expect(peer.status?.dropped).toEqual({ refused: 1 })
    }
  )
})

it("[MQTT5-3.2.2-5] takes a packet identifier of QoS 2 for a new message after the peer has lost its session", async () => {
  const peer = await PlayedPeer.start({ topics: into })
  const reader = await peer.subscriber()
  for (const payload of ["old session", "new session"]) {
    const link = await peer.subscribed()
    link.send(publishPacket("a", payload, 2, 1))
    await link.receive("pubrec")
    await reader.receive("publish", { payload })
    link.drop()
  }
})

it.each([1, 0] as const)(
  "[MQTT5-3.2.2-11] repeats a message with QoS %i if the peer takes no more",
  async (maximumQoS) => {
    const peer = await PlayedPeer.start({ topics: [{ qos: 2 }] })
    const first = await peer.accept()
    await (await peer.broker.connect(5)).publish("a", "1", { qos: 2 })
    await first.receive("publish", { qos: 2 })
    first.drop()
    const second = await peer.accept({ properties: { maximumQoS } })
    await second.acknowledge(await second.receive("publish", { qos: maximumQoS, payload: "1" }))
    await eventually("the queue is empty", () => peer.status?.connections[0]?.queuedMessages === 0)
  }
)

it("[MQTT5-3.2.2-12] [MQTT5-3.2.2-13] [MQTT5-3.2.2-14] fits its will and its status to the peer", async () => {
  const peer = await PlayedPeer.start({ topics: [{}], bridge: { remoteStatusTopic: "online" } })
  for (const reasonCode of [0x9a, 0x9b]) await peer.accept({ reasonCode })
  const link = await peer.accept({ properties: { retainAvailable: false, maximumQoS: 0 } })
  expect(peer.connect?.will).toMatchObject({ qos: 0, retain: false })
  await link.receive("publish", { topic: "online", payload: "1", retain: false })
})

it("leaves its user property out of CONNECT for a peer that refuses it", async () => {
  const peer = await PlayedPeer.start({ topics: [{}] })
  await peer.accept({ reasonCode: 0x83 })
  expect(peer.connect?.properties?.userProperties).toHaveProperty("emqttd-bridge")
  await peer.accept()
  expect(peer.connect?.properties?.userProperties).toBeUndefined()
})

describe("SUBSCRIBE", () => {
  it("[MQTT5-3.2.2-15] fits into the peer's packets, and has no wildcards if the peer takes none", async () => {
    const filters = ["a".repeat(60), "b/#", "c".repeat(60), "d".repeat(100)]
    const peer = await PlayedPeer.start({ topics: filters.map((filter) => ({ filter, direction: "in" })) })
    const link = await peer.accept({ properties: { maximumPacketSize: 100, wildcardSubscriptionAvailable: false } })
    for (const topic of [filters[0], filters[2]]) {
      expect((await link.receive("subscribe")).subscriptions).toMatchObject([{ topic }])
    }
    const refusals = peer.broker.lines.filter((line) => line.includes("the peer refuses a subscription"))
    expect(refusals).toEqual([expect.stringContaining("Wildcard"), expect.stringContaining("Packet Too Large")])
  })

  it("[MQTT5-3.8.3-4] has no No Local for a shared subscription, whose messages come without its prefix", async () => {
    const peer = await PlayedPeer.start({ topics: [{ direction: "in", remotePrefix: "$share/plants/orders/" }] })
    const reader = await peer.subscriber()
    const link = await peer.accept()
    expect((await link.receive("subscribe")).subscriptions).toMatchObject([{
      topic: "$share/plants/orders/#",
      nl: false
    }])
    link.send(publishPacket("orders/7", "", 0))
    await reader.receive("publish", { topic: "7" })
  })

  it("is followed by a warning if the peer grants a lower QoS", async () => {
    const peer = await PlayedPeer.start({ topics: into })
    const link = await peer.accept()
    link.send({ cmd: "suback", messageId: (await link.receive("subscribe")).messageId ?? 0, granted: [0] })
    await eventually("the warning", () => peer.broker.lines.some((line) => line.includes("with a lower QoS")))
  })
})

it("refuses a CONNACK with which it could never send a message", async () => {
  const peer = await PlayedPeer.start({ topics: [{}] })
  ;(await peer.next()).send("20 06 00 00 03 21 00 00")
  await eventually("the failure", () => peer.status?.connections[0]?.failure.includes("0 as Receive Maximum") === true)
})

it("drops the messages whose properties or retained payload Azure Event Grid refuses", async () => {
  const peer = await PlayedPeer.start({ topics: [{}], bridge: { peer: "event-grid" } })
  const link = await peer.accept()
  expect(peer.connect?.properties?.userProperties).toBeUndefined()
  const client = await peer.broker.connect(5)
  const long = "x".repeat(257)
  const many = { userProperties: { name: long.repeat(128) } }
  for (
    const properties of [{ responseTopic: long }, { contentType: long }, { correlationData: Buffer.from(long) }, many]
  ) {
    await client.publish("a", "", { qos: 1, properties })
  }
  await client.publish("a", long.repeat(256), { qos: 1, retain: true })
  await client.publish("a", long.repeat(2_048), { qos: 1 })
  await client.publish("last", long.repeat(256), { qos: 1, properties: { responseTopic: long.slice(1) } })
  await link.receive("publish", { topic: "last" })
  expect(peer.status?.dropped).toEqual({ too_large: 6 })
})

it("sends AWS no more bytes in a second than it takes", async () => {
  const peer = await PlayedPeer.start({ topics: [{}], bridge: { peer: "aws" } })
  const client = await peer.broker.connect(5)
  for (let count = 0; count < 5; count++) await client.publish("a", "x".repeat(128 * 1024), { qos: 1 })
  const begun = performance.now()
  await (await peer.accept()).receivePublishes(5)
  expect(performance.now() - begun).toBeGreaterThan(900)
})
