// The log at its default level says why a client is gone.
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { publishBytes } from "../support/packets.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import { stopClock } from "../support/stopClock.ts"

let broker: InnerBroker
afterEach(() => broker.stop())

const start = async (change: (settings: Settings) => Settings = (same) => same) => {
  broker = await startInnerBroker((settings) => change({ ...settings, log: { ...settings.log, level: "info" } }))
}

/** Waits for what the broker does by itself, such as a line that its clock writes. */
const until = async <A>(find: () => A | undefined): Promise<A> => {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline;) {
    const found = find()
    if (found !== undefined) return found
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  throw new Error(`not in the log:\n${broker.lines.join("\n")}`)
}

const linesOf = (clientId: string) =>
  broker.lines.filter((line) => line.includes(`"client_id":"${clientId}"`) && !line.startsWith("one actor"))
const reasonOf = async (clientId: string): Promise<string> => {
  const line = await until(() => linesOf(clientId).find((one) => one.startsWith("client disconnected")))
  const { peer, reason } = JSON.parse(line.slice(line.indexOf("{"))) as { peer: string; reason: string }
  expect(peer).toMatch(/^127\.0\.0\.1:\d+$/)
  return reason
}

describe("a connection that ended without DISCONNECT of the client", () => {
  it("the network is gone, or the client without a word", async () => {
    await start()
    const polite = await broker.connect(4, { clientId: "polite" })
    await polite.disconnect()
    const client = await broker.connect(4, { clientId: "meter" })
    client.drop()
    expect(await reasonOf("meter")).toBe("the client or the network closed the connection")
    expect(linesOf("polite")).toEqual([])
  })

  it("a client that is silent for too long", async () => {
    await start()
    const client = await broker.connect(5, { clientId: "silent", keepalive: 1 })
    await client.expectRefused(0x8d)
    expect(await reasonOf("silent")).toBe("keep alive timeout: no packet for 1.5 s")
    expect(linesOf("silent").length).toBe(1)
  })

  it("a packet that is too large, with the setting", async () => {
    await start((settings) => ({ ...settings, connection: { ...settings.connection, maxPacketSize: 1_000 } }))
    const client = await broker.connect(5, { clientId: "camera" })
    client.send(publishBytes(5, 0x30, "picture", { payload: "x".repeat(2_000) }))
    await client.expectRefused(0x95)
    const reason = await reasonOf("camera")
    expect(reason).toContain("1000 is the limit")
    expect(reason).toContain("connection.max_packet_size")
    expect(linesOf("camera").length).toBe(1)
  })

  it.each([true, false])(
    "the same client id elsewhere, clean session %s; repeated ones are summarised",
    async (clean) => {
      await start((settings) => ({ ...settings, log: { ...settings.log, repeatIntervalMillis: 500 } }))
      for (let time = 0; time < 30; time++) await broker.connect(4, { clientId: "DVES_0A1B2C", clean })
      expect(await reasonOf("DVES_0A1B2C")).toMatch(/^the same client id connected from 127\.0\.0\.1:\d+$/)
      const times = () =>
        linesOf("DVES_0A1B2C").map((line) => Number(/"times":(\d+)/.exec(line)?.[1] ?? 1)).reduce((a, b) => a + b, 0)
      await until(() => times() === 29 ? true : undefined)
      expect(linesOf("DVES_0A1B2C").length).toBeLessThan(29)
    }
  )
})

describe("a session that expired", () => {
  it.each(["fsync", "memory"] as const)(
    "the log says how many messages went with it, durability %s",
    async (durability) => {
      await start((settings) => ({
        ...settings,
        store: { ...settings.store, durability },
        session: { ...settings.session, persistentExpiryMillis: 1_000 }
      }))
      const goOn = stopClock(broker.broker)
      const client = await broker.connect(4, { clientId: "valve", clean: false })
      await client.subscribe("cmd/valve", 1)
      await client.disconnect()
      const publisher = await broker.connect(4)
      for (const command of ["1", "2", "3"]) await publisher.publish("cmd/valve", command, { qos: 1 })
      goOn()
      const line = await until(() => linesOf("valve").find((one) => one.startsWith("session expired with messages")))
      expect(line).toContain('"messages":3')
      expect(line).toContain('"limit":"session.persistent_expiry"')
    }
  )
})
