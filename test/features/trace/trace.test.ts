// What a live trace shows, read over the admin socket as `emqttd ctl trace` does.
import { Effect } from "effect"
import { join } from "node:path"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import { maxTraces } from "../../../src/features/trace/Tracer.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { publishBytes } from "../../support/packets.ts"

let broker: InnerBroker
let readers: Array<ReadableStreamDefaultReader<Uint8Array>>
beforeEach(async () => {
  readers = []
  broker = await startInnerBrokerWithoutStore()
})
afterEach(async () => {
  for (const reader of readers) await reader.cancel()
  await broker.stop()
})

const ask = (query: string) => {
  const socket = join(broker.broker.services.settings.node.dataDir, "emqttd.sock")
  const url = new URL(`http://localhost/api/v1/trace?${query}`)
  return Effect.runPromise(requestHttpSocket(socket, url, { method: "GET", headers: {} }))
}

/** Returns a function that reads until a line contains the text. It returns all lines so far. */
const follow = async (query: string) => {
  const response = await ask(query)
  expect(response.status).toBe(200)
  const reader = response.body!.getReader()
  readers.push(reader)
  let text = ""
  const lines = () =>
    text.split("\n\n").slice(0, -1).filter((event) => event !== ":").map((event) =>
      JSON.parse(event.slice(event.indexOf("data: ") + 6))
    )
      .map(({ client_id, kind, name, text: said }) => `${kind} ${client_id} ${name} ${said}`)
  const until = async (wanted: string): Promise<Array<string>> => {
    while (!lines().some((line) => line.includes(wanted))) {
      const part = await reader.read()
      if (part.done) throw new Error(`the trace ended without "${wanted}":\n${lines().join("\n")}`)
      text += Buffer.from(part.value).toString()
    }
    return lines()
  }
  await until("following")
  return until
}

const isFollowing = () => broker.broker.observers.packetSent !== null

describe("a live trace", () => {
  it("of a client shows its packets in order, from CONNECT on, and nothing of other clients", async () => {
    const until = await follow("client=meter")
    const other = await broker.connect(5, { clientId: "other" })
    const client = await broker.connect(5, { clientId: "meter", username: "ann", password: Buffer.from("geheim") })
    await client.subscribe("a/#", 1)
    await other.publish("a/b", "hello", { qos: 1 })
    await client.receive("publish")
    await client.disconnect()
    const lines = await until("disconnected")
    expect(lines.map((line) => line.split(" ").slice(0, 3).join(" "))).toEqual([
      "trace  begin",
      "received meter CONNECT",
      "sent meter CONNACK",
      "event meter connected",
      "received meter SUBSCRIBE",
      "event meter subscribed",
      "sent meter SUBACK",
      "sent meter PUBLISH",
      "received meter DISCONNECT",
      "event meter disconnected"
    ])
    expect(lines[7]).toContain('topic="a/b" qos=1 packet_identifier=1 payload_bytes=5')
    expect(lines.join()).not.toMatch(/hello|geheim/)
  })

  it("of a topic shows who sends and who gets it, with payloads on request", async () => {
    const until = await follow("topic=plant/%2B/alarm&payload=text")
    const reader = await broker.connect(4, { clientId: "reader" })
    await reader.subscribe("plant/#", 0)
    const writer = await broker.connect(4, { clientId: "writer" })
    await writer.publish("plant/1/state", "no")
    await writer.publish("plant/1/alarm", "fire")
    const lines = await until("sent reader")
    expect(lines.slice(1)).toEqual([
      'received writer PUBLISH topic="plant/1/alarm" qos=0 payload_bytes=4 payload="fire"',
      'sent reader PUBLISH topic="plant/1/alarm" qos=0 payload_bytes=4 payload="fire"'
    ])
  })

  it("of an address names the rule that denies a message", async () => {
    const until = await follow("address=127.0.0.0/8")
    const client = await broker.connect(5, { clientId: "nosy" })
    client.send(publishBytes(5, 0x30, "$SYS/fake", {}))
    expect((await until("denied")).at(-1)).toContain("only the broker publishes there")
  })

  it("knows topics behind aliases that were set before it began", async () => {
    const client = await broker.connect(5, { clientId: "brief" })
    const alias = (topic: string) => client.publish(topic, "x", { properties: { topicAlias: 3 } })
    await alias("long/topic")
    await client.ping()
    const until = await follow("topic=long/topic")
    await alias("")
    expect((await until("received")).at(-1)).toContain('topic="long/topic"')
  })

  it("does not grow with a fast client, and says how many lines are missing", async () => {
    const until = await follow("client=fast")
    const client = await broker.connect(4, { clientId: "fast" })
    const packet = publishBytes(4, 0x30, "a", {})
    client.send(Buffer.concat(Array.from({ length: 20_000 }, () => packet)))
    const lines = await until("lines are missing")
    expect(lines.length).toBeLessThan(10_000)
  })

  it("ends when its reader goes, and then no packet is looked at", async () => {
    await follow("client=a")
    expect(isFollowing()).toBe(true)
    await readers[0]?.cancel()
    for (const deadline = Date.now() + 60_000; isFollowing() && Date.now() < deadline;) {
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
    expect(isFollowing()).toBe(false)
  })

  it("ends after its time", async () => {
    const until = await follow("client=a&seconds=0.2")
    await until("the time of this trace is over")
    expect(await readers[0]?.read()).toMatchObject({ done: true })
    expect(isFollowing()).toBe(false)
  })

  it("is refused if there are too many, or if the question is wrong", async () => {
    for (let count = 0; count < maxTraces; count++) await follow("client=a")
    const responses = await Promise.all(["client=a", "", "client=a&topic=b", "topic=a%23", "address=x"].map(ask))
    expect(responses.map(({ status }) => status)).toEqual([409, 400, 400, 400, 400])
  })
})
