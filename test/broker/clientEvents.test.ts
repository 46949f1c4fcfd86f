// What an administrator reads about one client after something happened to it.
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { publishBytes } from "../support/packets.ts"
import { addressEvents, clientEvents } from "../../src/manage/events/handlers.ts"
import { wholeBroker } from "../../src/manage/Scope.ts"

let broker: InnerBroker
afterEach(() => broker.stop())

const start = async (change: (settings: Settings) => Settings = (same) => same) => {
  broker = await startInnerBroker(change)
}

const eventsOf = (clientId: string) => clientEvents(broker.broker, wholeBroker, clientId)
const messages = (clientId: string) =>
  eventsOf(clientId).map(({ message }) => message.replaceAll(/127\.0\.0\.1:\d+/g, "PEER"))

const until = async (clientId: string, text: string) => {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    if (messages(clientId).some((message) => message.includes(text))) return
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  throw new Error(`no event with "${text}":\n${messages(clientId).join("\n")}`)
}

describe("the events of a client", () => {
  it("tell its whole visit in order", async () => {
    await start()
    const client = await broker.connect(5, { clientId: "meter" })
    await client.subscribe("a/#", 1)
    await client.disconnect()
    await until("meter", "DISCONNECT")
    expect(messages("meter")).toEqual([
      "connected from PEER to listener tcp with MQTT 5, with a new session",
      "subscribed to a/#",
      "disconnected from PEER: the client sent DISCONNECT 0x00 Normal disconnection"
    ])
    const { at, event, peer, reason_code } = eventsOf("meter").at(-1) ?? {}
    expect([event, reason_code]).toEqual(["disconnected", 0])
    expect(peer).toMatch(/^127\.0\.0\.1:\d+$/)
    expect(Math.abs(Date.now() - (at ?? 0))).toBeLessThan(60_000)
  })

  it("name the connection that took over, and end with the one that is there", async () => {
    await start()
    await broker.connect(4, { clientId: "twin", clean: false })
    await broker.connect(4, { clientId: "twin", clean: false })
    await until("twin", "the same client id")
    expect(messages("twin")).toEqual([
      "connected from PEER to listener tcp with MQTT 3.1.1, with a new session",
      "disconnected from PEER: the same client id connected from PEER",
      "connected from PEER to listener tcp with MQTT 3.1.1, and resumed its session"
    ])
  })

  it("name the setting behind a refusal, also for a client that was never let in", async () => {
    await start((settings) => ({ ...settings, access: { ...settings.access, anonymous: "nowhere" } }))
    const client = await broker.open(5)
    client.send(Buffer.from("101300044d51545405020000000006737472616e67", "hex"))
    await until("strang", "refused")
    expect(messages("strang")[0]).toContain("access.anonymous")
  })

  it("name the rule that denied a message or a subscription, once for each topic", async () => {
    await start()
    const client = await broker.connect(5, { clientId: "nosy" })
    for (let time = 0; time < 3; time++) client.send(publishBytes(5, 0x30, "$SYS/fake", {}))
    await until("nosy", "denied")
    expect(eventsOf("nosy").filter(({ event }) => event === "publish_denied").length).toBe(1)
  })

  it("of sockets without a client id stand under the address", async () => {
    await start()
    const client = await broker.open(4)
    client.send(Buffer.from("GET / HTTP/1.1\r\n\r\n"))
    await client.expectClosed()
    expect(addressEvents(broker.broker, "127.0.0.1").map(({ reason }) => reason)).toEqual([
      expect.stringContaining("HTTP")
    ])
  })
})
