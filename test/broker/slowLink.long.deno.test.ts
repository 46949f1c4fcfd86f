// The time limits of a client count silence, not the duration of a transfer, and responses do not wait behind messages.
import { generate } from "mqtt-packet"
import { randomBytes } from "node:crypto"
import { describe, expect, it, onTestFinished } from "vitest"
import { get } from "../manage/config/calls.ts"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { startInnerBrokerWithoutStore } from "../support/innerBroker.ts"
import { type Direction, Relay } from "../support/Relay.ts"
import { slowLink, SteppedClock } from "../support/slowLink.ts"
import { TestClient } from "../support/TestClient.ts"
import { wireSettings, type WireType } from "../support/Wire.ts"

const onLinux = onlyIf(process.platform === "linux")
const limitsKernel = process.versions["bun"] !== undefined

const start = async (type: WireType, slow: Direction, listener = {}) => {
  const inner = await startInnerBrokerWithoutStore((settings) => ({
    ...settings,
    listeners: settings.listeners.map((one) => ({ ...one, ...wireSettings(type), ...listener }))
  }))
  onTestFinished(inner.stop)
  const clock = new SteppedClock(inner.broker)
  const port = inner.broker.addresses[0]?.port ?? 0
  const link = await slowLink(clock, port, slow)
  const open = async (at: number) => {
    const client = await TestClient.open(at, 4, type)
    onTestFinished(() => client.drop())
    return client
  }
  const office = await (await open(port)).connect({ clientId: "office", keepalive: 0 })
  const device = async (keepalive: number, clean = true) =>
    (await open(link.port)).connect({ clientId: "device", keepalive, clean })
  const isGone = () => inner.broker.counters.clients_disconnected_total > 0
  const events = async () => JSON.stringify(await get(inner, "clients/device/events"))
  return { inner, clock, link, office, open, port, device, isGone, events }
}

const publishing = (topic: string, payload: Buffer | string, qos: 0 | 1 = 1) =>
  ({ cmd: "publish", topic, payload, qos, messageId: 7, dup: false, retain: false }) as const

describe.each(["tcp", "tls", "ws", "wss"] as const)("over %s", (type) => {
  it("a download may outlast the keep alive, and what the client sends is handled meanwhile", onLinux, async () => {
    const { device, isGone, link, office } = await start(type, "down")
    const pump = await device(40)
    await pump.subscribe("firmware", 1)
    await office.subscribe("alarm")
    const image = randomBytes(3_000_000)
    await office.publish("firmware", image, { qos: 1 })
    pump.send(publishing("alarm", "fire"))
    await office.receive("publish", { payload: "fire" })
    expect(link.passed.down).toBeLessThan(1_900_000)
    expect(image.equals((await pump.receive("publish")).payload as Buffer)).toBe(true)
    await pump.receive("puback")
    expect(isGone()).toBe(false)
  })

  it("an upload may outlast the keep alive", onLinux, async () => {
    const { device } = await start(type, "up")
    await (await device(5)).publish("picture", randomBytes(400_000), { qos: 1 })
  })

  it("responses pass the waiting messages, which keep their order", onLinux, async () => {
    const { device, link, office } = await start(type, "down")
    const pump = await device(600)
    await pump.subscribe("log")
    const lines = Array.from({ length: 900 }, (_, index) => `${index}`.padEnd(2_000))
    office.send(...lines.map((line) => publishing("log", line, 0)))
    await office.ping()
    await eventually("the link has proved slow", () => link.passed.down > 50_000)
    const received: Array<string> = []
    pump.send("c0 00", publishing("alarm", "fire"))
    const responses: Array<string> = []
    let lastResponseAfter = 0
    while (received.length < lines.length || responses.length < 2) {
      const packet = await pump.next()
      if (packet.cmd === "publish") received.push(`${packet.payload}`)
      else [lastResponseAfter] = [received.length, responses.push(packet.cmd)]
    }
    expect([received, responses.sort()]).toEqual([lines, ["pingresp", "puback"]])
    // Without a limit, the kernel alone decides how much is ahead.
    expect(lastResponseAfter).toBeLessThan(limitsKernel ? 200 : 700)
  })
})

describe("a client loses its connection", onLinux, () => {
  it("one keep alive after its download was cut silently", async () => {
    const { clock, device, events, isGone, link, office } = await start("tcp", "down")
    await (await device(40)).subscribe("firmware", 1)
    await office.publish("firmware", randomBytes(6_000_000), { qos: 1 })
    await eventually("the download is under way", () => link.passed.down > 1_200_000)
    link.cut()
    expect(isGone()).toBe(false)
    // The last slice may leave at any second of this clock.
    await clock.secondsUntil(isGone, 400)
    expect(await events()).toContain("keep alive timeout: no packet for 60 s")
  })

  it("if it trickles a packet", async () => {
    const { clock, inner, isGone, open, port } = await start("tcp", "down")
    const client = await (await open(port)).connect({ clientId: "device", keepalive: 10 })
    const packet = generate(publishing("slow", randomBytes(1_000)))
    const { counters } = inner.broker
    let sent = 0
    for (; sent < 20 && !isGone(); sent++) {
      const before = counters.bytes_received_total
      client.send(packet.subarray(sent, sent + 1))
      await eventually("the byte has arrived", () => counters.bytes_received_total > before || isGone())
      await clock.secondsUntil(isGone, 4)
    }
    expect(sent).toBeLessThanOrEqual(5)
  })

  it("if it pings, but reads nothing of a large backlog for ten minutes", async () => {
    const { clock, device, events, inner, isGone, link, office } = await start("tcp", "down")
    const pump = await device(40)
    await pump.subscribe("firmware", 1)
    link.cut("down")
    await office.publish("firmware", randomBytes(8_000_000), { qos: 1 })
    const { counters } = inner.broker
    const began = clock.now
    while (!isGone() && clock.now - began < 900_000) {
      const before = counters.bytes_received_total
      pump.send("c0 00")
      await eventually("the ping was read", () => counters.bytes_received_total > before || isGone())
      await clock.secondsUntil(isGone, 30)
    }
    expect((clock.now - began) / 1000).toSatisfy((seconds) => seconds >= 600 && seconds < 750)
    expect(await events()).toMatch(/the client has read nothing for \d+ s/)
  })
})

describe("a handshake", onLinux, () => {
  it("may take longer than connect_timeout while a large CONNECT arrives", async () => {
    const { link, open } = await start("tcp", "up", { connectTimeoutMillis: 6_000 })
    const will = { topic: "gone", payload: randomBytes(60_000) }
    const login = { username: "x", password: randomBytes(60_000) }
    await (await (await open(link.port)).connect({ clientId: "device", will, ...login })).ping()
  })

  it("ends if the CONNECT trickles", async () => {
    const { clock, inner, open, port } = await start("tcp", "up")
    const { counters } = inner.broker
    const client = await open(port)
    const packet = generate({ cmd: "connect", clientId: "x".repeat(1_000) })
    const isOver = () => counters.connections_timed_out_total > 0
    let sent = 0
    for (; sent < 1_000 && !isOver(); sent += 50) {
      const before = counters.bytes_received_total
      client.send(packet.subarray(sent, sent + 50))
      await eventually("the bytes have arrived", () => counters.bytes_received_total > before || isOver())
      await clock.secondsUntil(isOver, 1)
    }
    expect(sent).toBeLessThanOrEqual(400)
  })

  // The three flights take 1.65 s. The limit allows 3 s of silence and more.
  it("of TLS may take longer than handshake_timeout while it makes progress", async () => {
    const { open, port } = await start("tls", "up", { handshakeTimeoutMillis: 1_500 })
    const far = await Relay.start(port, { delayMillis: 550 })
    onTestFinished(() => far.close())
    await (await open(far.port)).connect({ clientId: "device" })
  })
})

describe("the advice for a client that gives up after its keep alive", onLinux, () => {
  it.each(
    [
      ["down", /one message of 7812 KiB to the client takes longer .* keep alive of 10 s.* in chunks/],
      ["up", /one message of more than \d+ KiB from the client takes longer .* keep alive of 10 s/]
    ] as const
  )("names the one large message on its way %s", async (direction, advice) => {
    const { device, events, inner, link, office } = await start("tcp", direction)
    for (let round = 1; round <= 3; round++) {
      const pump = await device(10, false)
      if (direction === "up") pump.send(publishing("picture", Buffer.alloc(8_000_000)))
      else if (round === 1) {
        await pump.subscribe("firmware", 1)
        await office.publish("firmware", Buffer.alloc(8_000_000), { qos: 1 })
      }
      const before = link.passed[direction]
      await eventually("a keep alive has passed", () => link.passed[direction] > before + 200_000)
      link.disconnect()
      await eventually("the end", () => inner.broker.counters.clients_disconnected_total === round)
    }
    expect(await events()).toMatch(advice)
    expect(await events()).not.toContain("packet size")
  })
})
