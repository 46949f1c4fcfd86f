// A bridge keeps to the client's half of MQTT, and to the limits that the remote broker names in CONNACK.
import { describe, expect, it } from "vitest"
import { bridgeClientId } from "../../../src/config/sessionIds.ts"
import { eventually } from "../../support/eventually.ts"
import { publishPacket, ScriptedRemote } from "./support/ScriptedRemote.ts"

const into = [{ direction: "in", qos: 2 }] as const
const notText = { ...publishPacket("a", "", 1), payload: Buffer.of(0xff), properties: { payloadFormatIndicator: true } }

describe("acknowledgements", () => {
  it("of QoS 2 with PUBACK end the exchange and lower the QoS, and the log says so once", async () => {
    const remote = await ScriptedRemote.start({ topics: [{ qos: 2 }], version: 4 })
    const client = await remote.broker.connect(4)
    for (const sessionPresent of [false, true]) {
      const link = await remote.accept({ sessionPresent })
      for (const qos of [2, 1]) {
        for (const topic of ["a", "b"]) await client.publish(topic, "", { qos: 2 })
        for (const topic of ["a", "b"]) {
          const { messageId } = await link.receive("publish", { topic, qos, dup: false })
          link.send({ cmd: "puback", messageId })
        }
        await eventually("nothing waits", () => remote.broker.session(bridgeClientId("b", 0, "")).pending === 0)
      }
      link.drop()
    }
    await remote.next()
    expect(remote.broker.lines.filter((line) => /lower QoS.*PUBACK/.test(line))).toHaveLength(1)
  })

  it("[MQTT5-3.4.2-1] [MQTT5-3.5.2-1] do not say that a message had no subscribers", async () => {
    const link = await (await ScriptedRemote.start({ topics: into })).subscribed()
    link.send(publishPacket("a", "", 1, 1), publishPacket("a", "", 2, 2))
    await link.receiveBytes("40 02 00 01", "50 02 00 02")
  })

  it.each([["", 0x99], ["event-grid", 0]] as const)(
    "of a refused message for the service '%s'",
    async (service, reasonCode) => {
      const remote = await ScriptedRemote.start({ topics: into, bridge: { peer: service } })
      const link = await remote.subscribed()
      link.send(notText)
      await link.receive("puback", { reasonCode })
      expect(remote.status?.dropped).toEqual({ refused: 1 })
    }
  )
})

it("[MQTT5-3.2.2-5] takes a packet identifier of QoS 2 for a new message after the remote broker has lost its session", async () => {
  const remote = await ScriptedRemote.start({ topics: into })
  const reader = await remote.subscriber()
  for (const payload of ["old session", "new session"]) {
    const link = await remote.subscribed()
    link.send(publishPacket("a", payload, 2, 1))
    await link.receive("pubrec")
    await reader.receive("publish", { payload })
    link.drop()
  }
})

it("tells a repeated QoS 2 message of the remote broker from a new one with the same identifier", async () => {
  const remote = await ScriptedRemote.start({ topics: into })
  const reader = await remote.broker.connect(5)
  await reader.subscribe("a")
  const first = await remote.subscribed()
  first.send(publishPacket("a", "one", 2, 1), publishPacket("a", "two", 2, 2))
  for (const messageId of [1, 2]) await first.receive("pubrec", { messageId })
  first.drop()
  const second = await remote.accept({ sessionPresent: true })
  second.send({ ...publishPacket("a", "one", 2, 1), dup: true }, publishPacket("a", "three", 2, 2))
  for (const payload of ["one", "two", "three"]) await reader.receive("publish", { payload })
})

it.each([1, 0] as const)(
  "[MQTT5-3.2.2-11] repeats a message with QoS %i if the remote broker takes no more",
  async (maximumQoS) => {
    const remote = await ScriptedRemote.start({ topics: [{ qos: 2 }] })
    const first = await remote.accept()
    await (await remote.broker.connect(5)).publish("a", "1", { qos: 2 })
    await first.receive("publish", { qos: 2 })
    first.drop()
    const second = await remote.accept({ properties: { maximumQoS } })
    await second.acknowledge(await second.receive("publish", { qos: maximumQoS, payload: "1" }))
    await eventually("the queue is empty", () => remote.status?.connections[0]?.queuedMessages === 0)
  }
)

it("[MQTT5-3.2.2-12] [MQTT5-3.2.2-13] [MQTT5-3.2.2-14] fits its will and its status to the remote broker", async () => {
  const remote = await ScriptedRemote.start({ topics: [{}], bridge: { remoteStatusTopic: "online" } })
  for (const reasonCode of [0x9a, 0x9b]) await remote.accept({ reasonCode })
  const link = await remote.accept({ properties: { retainAvailable: false, maximumQoS: 0 } })
  expect(remote.connect?.will).toMatchObject({ qos: 0, retain: false })
  await link.receive("publish", { topic: "online", payload: "1", retain: false })
})

it("leaves its user property out of CONNECT for a remote broker that refuses it", async () => {
  const remote = await ScriptedRemote.start({ topics: [{}] })
  await remote.accept({ reasonCode: 0x83 })
  expect(remote.connect?.properties?.userProperties).toHaveProperty("emqttd-bridge")
  await remote.accept()
  expect(remote.connect?.properties?.userProperties).toBeUndefined()
})

describe("SUBSCRIBE", () => {
  it("[MQTT5-3.2.2-15] fits into the remote broker's packets, and has no wildcards if the remote broker takes none", async () => {
    const filters = ["a".repeat(60), "b/#", "c".repeat(60), "d".repeat(100)]
    const remote = await ScriptedRemote.start({ topics: filters.map((filter) => ({ filter, direction: "in" })) })
    const link = await remote.accept({ properties: { maximumPacketSize: 100, wildcardSubscriptionAvailable: false } })
    for (const topic of [filters[0], filters[2]]) {
      expect((await link.receive("subscribe")).subscriptions).toMatchObject([{ topic }])
    }
    const refusals = remote.broker.lines.filter((line) => line.includes("the remote broker refuses a subscription"))
    expect(refusals).toEqual([expect.stringContaining("Wildcard"), expect.stringContaining("Packet Too Large")])
  })

  it("[MQTT5-3.8.3-4] has no No Local for a shared subscription, whose messages come without its prefix", async () => {
    const remote = await ScriptedRemote.start({ topics: [{ direction: "in", remotePrefix: "$share/plants/orders/" }] })
    const reader = await remote.subscriber()
    const link = await remote.accept()
    expect((await link.receive("subscribe")).subscriptions).toMatchObject([{
      topic: "$share/plants/orders/#",
      nl: false
    }])
    link.send(publishPacket("orders/7", "", 0))
    await reader.receive("publish", { topic: "7" })
  })

  it("is followed by a warning if the remote broker grants a lower QoS", async () => {
    const remote = await ScriptedRemote.start({ topics: into })
    const link = await remote.accept()
    link.send({ cmd: "suback", messageId: (await link.receive("subscribe")).messageId ?? 0, granted: [0] })
    await eventually("the warning", () => remote.broker.lines.some((line) => line.includes("with a lower QoS")))
  })
})

it("refuses a CONNACK with which it could never send a message", async () => {
  const remote = await ScriptedRemote.start({ topics: [{}] })
  ;(await remote.next()).send("20 06 00 00 03 21 00 00")
  await eventually(
    "the failure",
    () => remote.status?.connections[0]?.failure.includes("0 as Receive Maximum") === true
  )
})

it("drops the messages whose properties or retained payload Azure Event Grid refuses", async () => {
  const remote = await ScriptedRemote.start({ topics: [{}], bridge: { peer: "event-grid" } })
  // After a lost session, the bridge would soon try the retained message a second time.
  const link = await remote.accept({ sessionPresent: true })
  expect(remote.connect?.properties?.userProperties).toBeUndefined()
  const client = await remote.broker.connect(5)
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
  expect(remote.status?.dropped).toEqual({ too_large: 6 })
})

it("sends AWS no more bytes in a second than it takes", async () => {
  const remote = await ScriptedRemote.start({ topics: [{}], bridge: { peer: "aws" } })
  const client = await remote.broker.connect(5)
  for (let count = 0; count < 5; count++) await client.publish("a", "x".repeat(128 * 1024), { qos: 1 })
  const begun = performance.now()
  await (await remote.accept()).receivePublishes(5)
  expect(performance.now() - begun).toBeGreaterThan(900)
})
