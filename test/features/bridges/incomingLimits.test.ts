// The limits of this broker hold for the messages of a remote broker. None of them makes the bridge connect again and
// again.
import { generate } from "mqtt-packet"
import { describe, expect, it } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { OversizedPackets, skippedBytes } from "../../../src/features/bridges/RemoteInput.ts"
import { FrameReader } from "../../../src/mqtt/FrameReader.ts"
import { eventually } from "../../support/eventually.ts"
import { publishPacket, ScriptedRemote } from "./support/ScriptedRemote.ts"

const topics = [{ direction: "in", qos: 2 }] as const
const connection = { maxPacketSize: 1_000 }
const large = "x".repeat(300_000)

describe("a message above connection.max_packet_size", () => {
  it.each(["mqtt", "ws"] as const)("is acknowledged and counted with MQTT 3.1.1 over %s", async (scheme) => {
    const remote = await ScriptedRemote.start({ topics, connection, version: 4, scheme })
    const reader = await remote.subscriber()
    const link = await remote.subscribed()
    link.send(publishPacket("before", "1", 1, 1), publishPacket("big", large, 1, 2), publishPacket("big", large, 0))
    link.send(publishPacket("big", large, 2, 3), publishPacket("after", "2", 1, 4))
    for (const [cmd, messageId] of [["puback", 1], ["puback", 2], ["pubrec", 3], ["puback", 4]] as const) {
      await link.receive(cmd, { messageId })
    }
    expect((await reader.receivePublishes(2)).map(({ topic }) => topic)).toEqual(["before", "after"])
    expect(remote.status?.dropped).toEqual({ too_large: 3 })
    expect(remote.broker.lines.filter((line) => line.includes("more than connection.max_packet_size"))).toHaveLength(1)
  })

  it("sets its topic alias, and is named by it", async () => {
    const remote = await ScriptedRemote.start({ topics, connection })
    const reader = await remote.subscriber()
    const link = await remote.subscribed()
    expect(remote.connect?.properties?.maximumPacketSize).toBeUndefined()
    const properties = { userProperties: { long: "x".repeat(5_000) }, topicAlias: 1 }
    link.send({ ...publishPacket("camera", large, 0), properties }, { ...publishPacket("", large, 1, 7), properties })
    link.send({ ...publishPacket("", "small", 0), properties: { topicAlias: 1 } })
    await link.receive("puback", { messageId: 7 })
    await reader.receive("publish", { topic: "camera", payload: "small" })
    expect(remote.status).toMatchObject({ dropped: { too_large: 2 }, reconnects: 0 })
    expect(remote.alert("bridge_dropped")).toMatch(/a message on camera, but its 305\d+ bytes are more/)
    expect(remote.alert("qos0_dropped")).toContain("a message on camera")
  })

  it("ends one connection if its properties are too large to find the topic alias", async () => {
    const remote = await ScriptedRemote.start({ topics, connection })
    const reader = await remote.subscriber()
    const first = await remote.subscribed()
    const properties = { userProperties: { a: "x".repeat(60_000), b: "x".repeat(60_000) } }
    first.send({ ...publishPacket("big", "", 1, 7), properties })
    await first.receive("puback", { messageId: 7 })
    await first.receive("disconnect", { reasonCode: 0x95 })
    const second = await remote.subscribed()
    expect(remote.connect?.properties?.topicAliasMaximum).toBeUndefined()
    second.send({ ...publishPacket("big", "", 0), properties }, publishPacket("after", "2", 0))
    await reader.receive("publish", { topic: "after" })
    expect(remote.status).toMatchObject({ dropped: { too_large: 2 }, reconnects: 1 })
  })

  it.each([4, 5] as const)("is taken out wherever the chunks end (version %i)", (version) => {
    const sizes = [7, 90, 100, 101, 200, 9, 20_000, 8]
    const overhead = (size: number) => (size > 16_386 ? 7 : size > 129 ? 6 : 5) + version - 4
    const stream = Buffer.concat(
      sizes.map((size) =>
        generate(publishPacket("t", "x".repeat(size - overhead(size)), 0), { protocolVersion: version })
      )
    )
    for (const length of [1, 2, 3, 5, 7, 64, 101, 4_000, stream.length]) {
      let at = 0
      const packets = new OversizedPackets({
        maximumPacketSize: 100,
        version,
        take: () => at < stream.length ? stream.subarray(at, at += length) : undefined,
        onUnread: () => expect.fail("the properties are small")
      })
      const reader = new FrameReader(100)
      const read: Array<number> = []
      for (let bytes = packets.take(); bytes !== undefined; bytes = packets.take()) {
        reader.push(bytes)
        while (reader.next()) read.push(-(skippedBytes(reader) ?? reader.start - reader.end))
      }
      expect(read, `chunks of ${length}`).toEqual([7, 90, 100, -101, -200, 9, -20_000, 8])
    }
  })
})

it("names the topic of a message that no entry matches, or that has crossed too many bridges", async () => {
  const remote = await ScriptedRemote.start({ topics: [{ filter: "in/#", direction: "in" }] })
  const events: Array<string | undefined> = []
  const { observers } = remote.broker.broker.services
  observers.set(events, {
    clientEvent: (_id, _address, info) => info.event === "messages_dropped" && events.push(info.topic)
  })
  const link = await remote.subscribed()
  const properties = { userProperties: { "hmq-bridge-hop-count": "4" } }
  link.send(publishPacket("other", "", 1, 1), { ...publishPacket("in/far", "", 1, 2), properties })
  for (const messageId of [1, 2]) await link.receive("puback", { messageId })
  expect(remote.status?.dropped).toEqual({ no_mapping: 1, loop: 1 })
  expect(events).toEqual(["other", "in/far"])
  expect(remote.alert("bridge_dropped")).toContain("a message on other, but no topic")
  expect(remote.alert("bridge_limited")).toContain("a message on in/far, but it crosses 4 bridges")
})

it("drops and counts a message whose topic here is too deep, too long or empty", async () => {
  const remote = await ScriptedRemote.start({
    topics: [{ direction: "in", remotePrefix: "far/away/" }],
    connection: { maxTopicLevels: 3, maxTopicLength: 20 }
  })
  const reader = await remote.subscriber()
  const link = await remote.subscribed()
  for (const rest of ["/1/2/3/4", `/${"x".repeat(21)}`, "", "/1/2/3"]) {
    link.send(publishPacket(`far/away${rest}`, "", 1))
    await link.receive("puback")
  }
  await reader.receive("publish", { topic: "1/2/3" })
  expect(remote.status).toMatchObject({ dropped: { refused: 3 }, reconnects: 0 })
})

it("delivers a message with a QoS and RETAIN that this broker does not offer, and does not retain it", async () => {
  const remote = await ScriptedRemote.start({ topics, connection: { maximumQoS: 0, retainAvailable: false } })
  const reader = await remote.subscriber()
  const link = await remote.subscribed()
  link.send(publishPacket("a", "1", 2, 1, true))
  await link.receive("pubrec", { reasonCode: 0 })
  await reader.receive("publish", { topic: "a" })
  expect(remote.broker.broker.services.retainer.get("a")).toBeUndefined()
})

it.each(["refuse", "disconnect"] as const)(
  "slows a remote broker down although when_exceeded is %s",
  async (whenExceeded) => {
    const limits = { ...defaultSettings.limits, messageRate: 20, messageBurst: 1, whenExceeded }
    const link = await (await ScriptedRemote.start({ topics, change: { limits } })).subscribed()
    const identifiers = [1, 2, 3, 4, 5]
    link.send(...identifiers.map((messageId) => publishPacket("a", "", 1, messageId)))
    for (const messageId of identifiers) await link.receive("puback", { messageId, reasonCode: 0 })
  }
)

it("takes more QoS 2 messages at a time than its Receive Maximum allows", async () => {
  const remote = await ScriptedRemote.start({ topics, connection: { receiveMaximum: 2 } })
  const link = await remote.subscribed()
  expect(remote.connect?.properties?.receiveMaximum).toBe(2)
  const identifiers = [1, 2, 3, 4, 5]
  link.send(...identifiers.map((messageId) => publishPacket("a", "", 2, messageId)))
  for (const messageId of identifiers) await link.receive("pubrec", { messageId, reasonCode: 0 })
})

it("leaves messages at the remote broker while the store is full, and goes on sending", async () => {
  const remote = await ScriptedRemote.start({ topics: [{ direction: "both" }] })
  const { journal } = remote.broker.broker.services
  const link = await remote.subscribed()
  await (await remote.broker.connect(5)).publish("out", "1", { qos: 1 })
  const { messageId = 0 } = await link.receive("publish")
  // The check after the next commit would undo a plain assignment.
  let isFull = true
  Object.defineProperty(journal.admission, "isOverQuota", { get: () => isFull, set: () => {} })
  link.send(publishPacket("in", "kept", 1, 9, true))
  await eventually(
    "the warning",
    () => remote.broker.lines.some((line) => line.includes("those of the remote broker wait there"))
  )
  link.send(publishPacket("in/fleeting", "", 0), { cmd: "puback", messageId })
  await eventually("the queue is empty", () => remote.status?.connections[0]?.queuedMessages === 0)
  isFull = false
  link.send({ cmd: "pingresp" })
  await link.receive("disconnect")
  const again = await remote.accept({ sessionPresent: true })
  again.send(publishPacket("in", "kept", 1, 9, true))
  await again.receive("puback", { messageId: 9, reasonCode: 0 })
  expect(remote.status?.dropped).toEqual({ refused: 1 })
  expect(remote.alert("qos0_dropped")).toContain("in/fleeting, but the store takes no messages")
})

it("reports a packet that is not valid as a failure", async () => {
  const remote = await ScriptedRemote.start({ topics })
  const link = await remote.subscribed()
  link.send({ cmd: "pingreq" })
  await link.receive("disconnect", { reasonCode: 0x82 })
  expect(remote.status?.connections[0]?.failure).toContain("the remote broker sent a packet that is not valid")
})

it("reports a TLS alert as a port that expects TLS", async () => {
  const remote = await ScriptedRemote.start({ topics })
  const link = await remote.next()
  link.send(Buffer.from("15030100020246", "hex"))
  await eventually("the attempt fails", () => Boolean(remote.status?.connections[0]?.failure))
  expect(remote.status?.connections[0]?.failure).toBe("this port expects TLS. Use mqtts:// or wss://")
})
