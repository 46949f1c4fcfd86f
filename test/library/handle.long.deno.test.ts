// Connections that the host program's own server hands to the broker.
import { assert, it } from "@effect/vitest"
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { Duplex } from "node:stream"
import { createServer as createTlsServer } from "node:tls"
import { onTestFinished } from "vitest"
import type { Broker, UpgradeRequest } from "../../src/library/index.ts"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { publishBytes } from "../support/packets.ts"
import { TestClient } from "../support/TestClient.ts"
import { connect, refusalOf, Seen, start } from "./withBroker.ts"

/** A stream without a socket, which stays open after its remote end has ended. */
const streamTo = async (broker: Broker, from?: UpgradeRequest | string) => {
  let stream!: Duplex
  const client = await TestClient.over((events) => {
    stream = new Duplex({ read: () => {}, write: (chunk, _, done) => done(void events.data(chunk)) })
    stream.on("finish", () => stream.push(null)).on("close", events.closed)
    broker.handle(stream, from)
    return {
      write: (bytes) => void stream.push(bytes),
      end: () => void stream.push(null),
      destroy: () => void stream.destroy()
    }
  }, 5)
  return { client, stream }
}

it("serves the sockets of a TCP server with the settings of the listener `handle`", async () => {
  const broker = await start({
    listeners: { tcp: { enabled: false }, handle: { mountpoint: "m/", max_connections: 1 } }
  })
  assert.deepStrictEqual([broker.url, broker.port, broker.urls], ["", 0, {}])
  const server = createServer({ pauseOnConnect: true }, broker.handle).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const url = `mqtt://127.0.0.1:${(server.address() as AddressInfo).port}`
  const client = await connect(url)
  await client.subscribeAsync("t", { qos: 1 })
  const large = "x".repeat(4_000_000)
  await broker.publish("m/t", large, { qos: 1 })
  assert.isTrue((await client.received.first(1))[0] === `t ${large}`)
  assert.strictEqual(await refusalOf(connect(url)), 0x97)
  await Promise.all([broker.close(), new Promise<void>((resolve) => client.once("close", () => resolve()))])
})

it.skipIf(opensslMissing !== undefined)(
  "serves the sockets of a TLS server, also with several packets in a write",
  async () => {
    const broker = await start({ authenticate: () => true })
    const { certificate: cert, key } = certificates().pair("server")
    const server = createTlsServer({ cert, key }, broker.handle).listen(0, "127.0.0.1")
    onTestFinished(() => void server.close())
    await once(server, "listening")
    const client = await (await TestClient.open((server.address() as AddressInfo).port, 4, "tls")).connect()
    onTestFinished(() => client.drop())
    await client.subscribe("t")
    const packets = [10, 40_000, 600, 10].map((size) => publishBytes(4, 0x30, "t", { payload: "x".repeat(size) }))
    client.send(Buffer.concat(packets))
    for (const packet of packets) assert.isTrue(packet.equals(await client.nextFrame()))
  }
)

it("counts a client as local only if that is certain", async () => {
  const addresses = new Seen<string>()
  const broker = await start({ authenticate: ({ address }) => addresses.add(address) ?? true })
  const request = (remoteAddress: string, headers = {}) => ({ socket: { remoteAddress }, headers })
  const cases = [
    [undefined, "0.0.0.0"],
    ["192.0.2.1", "192.0.2.1"],
    [request("127.0.0.1", { origin: "http://localhost:3000" }), "127.0.0.1"],
    [request("127.0.0.1", { origin: "https://example.com" }), "0.0.0.0"],
    [request("127.0.0.1", { "x-forwarded-for": "192.0.2.1" }), "0.0.0.0"],
    [request("192.0.2.1", { "x-forwarded-for": "127.0.0.1" }), "192.0.2.1"]
  ] as const
  for (const [from] of cases) await (await streamTo(broker, from)).client.connect()
  assert.deepStrictEqual(addresses.all, cases.map(([, address]) => address))
})

it.each(["ends", "fails"])("publishes the will when a stream %s", async (how) => {
  const broker = await start()
  const wills = new Seen<string>()
  broker.subscribe("will", (message) => wills.add(message.text()))
  const { client, stream } = await streamTo(broker, "127.0.0.1")
  await client.connect({ will: { topic: "will", payload: Buffer.from("gone"), qos: 0, retain: false } })
  if (how === "ends") client.end()
  else stream.destroy(new Error("reset"))
  assert.deepStrictEqual(await wills.first(1), ["gone"])
})

it("closes a stream that comes after the end, and refuses what is no stream of bytes", async () => {
  const broker = await start()
  assert.throws(() => broker.handle(new EventTarget() as never), "createWebSocketStream")
  assert.throws(() => broker.handle(new Duplex({ encoding: "utf8" })), "Duplex of bytes")
  assert.throws(() => broker.handle(new Duplex(), "localhost"), "not an IP address")
  await broker.close()
  await (await streamTo(broker)).client.expectClosed()
})
