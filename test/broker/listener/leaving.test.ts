// Clients that leave: their slots are free at once, and a client that keeps its socket open holds nobody up.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { defaultListener, type ListenerSettings, type Settings } from "../../../src/config/Settings.ts"
import { RawClient } from "../../base/platform/RawClient.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { connectBytes } from "../../support/packets.ts"
import { wireSettings } from "../../support/Wire.ts"

let inner: InnerBroker
const clients: Array<RawClient> = []
afterEach(async () => {
  for (const client of clients.splice(0)) client.socket.destroy()
  await inner.stop()
})

const start = async (
  changes: Partial<ListenerSettings> = {},
  change: (settings: Settings) => Settings = (same) => same
): Promise<void> => {
  const listener = { ...defaultListener, ...wireSettings("tcp"), address: "127.0.0.1", port: 0, ...changes }
  inner = await startInnerBrokerWithoutStore((settings) => change({ ...settings, listeners: [listener] }))
}

/** The CONNACK in hex. */
const connected = async (clientId: string): Promise<[RawClient, string]> => {
  const client = await RawClient.connect(inner.broker.addresses[0]?.port ?? 0)
  clients.push(client)
  client.socket.write(connectBytes(4, { clientId }))
  await client.until(() => client.receivedBytes >= 4 || client.closed || client.ended)
  return [client, client.bytes.toString("hex")]
}

describe("when all slots are taken", () => {
  it.each<readonly [string, Partial<ListenerSettings>, (settings: Settings) => Settings]>([
    ["of the listener", { maxConnections: 10 }, (same) => same],
    ["of the node", {}, (all) => ({ ...all, overload: { ...all.overload, maxConnections: 10 } })]
  ])("%s, clients come in as soon as others have closed their sockets", async (_, changes, change) => {
    await start(changes, change)
    for (let round = 0; round < 20; round++) {
      const together = Array.from({ length: 10 }, (_, i) => connected(`r${round}c${i}`))
      for (const [client, connack] of await Promise.all(together)) {
        assert.strictEqual(connack, "20020000", `round ${round}`)
        client.socket.destroy()
      }
    }
    const last = await Promise.all(Array.from({ length: 11 }, (_, i) => connected(`last${i}`)))
    assert.strictEqual(last.filter(([, connack]) => connack === "20020003").length, 1)
  })

  it("a client that has sent DISCONNECT and keeps its socket open needs no slot", async () => {
    await start({ maxConnections: 1 })
    for (let i = 0; i < 5; i++) {
      const [client, connack] = await connected(`c${i}`)
      assert.strictEqual(connack, "20020000", `client ${i}`)
      client.socket.write(Buffer.from("e000", "hex"))
    }
    // Such sockets do not pile up: the broker closes the oldest of them.
    while (inner.broker.connections > 2) await new Promise((resolve) => setImmediate(resolve))
  })
})

describe("a broker that stops", () => {
  it("closes the sockets of clients that do not close them", async () => {
    await start({}, (all) => ({ ...all, node: { ...all.node, shutdownTimeoutMillis: 3_600_000 } }))
    const [client] = await connected("silent")
    // No timer of its connection ends it, so this hangs if the listener does not.
    inner.broker.services.wheel.advance = () => {}
    await Effect.runPromise(inner.broker.shutdown)
    await client.until(() => client.ended || client.closed)
    assert.strictEqual(inner.broker.connections, 0)
  })
})
