// The TLS records that a listener sends. A client that reads one packet each time its socket is readable gets all
// packets only if the last record holds nothing of an earlier packet.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { defaultListener, type ListenerSettings } from "../../../src/config/Settings.ts"
import { runtime } from "../../../src/base/platform/runtimeName.ts"
import { onlyIf } from "../../support/applicable.ts"
import { opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { publishBytes } from "../../support/packets.ts"
import { TestClient } from "../../support/TestClient.ts"
import { wireSettings } from "../../support/Wire.ts"

let inner: InnerBroker | undefined
const sockets: Array<Socket> = []
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await inner?.stop()
})

/** What TLS 1.3 adds to the content of a record, in bytes. */
const recordOverhead = 17

/** A subscriber behind a relay that notes the content length of each record of the broker. */
const watchRecords = async (type: "tls" | "wss", settings: Partial<ListenerSettings> = {}) => {
  const plain = { ...defaultListener, address: "127.0.0.1", port: 0 }
  const { broker, connection } = inner = await startInnerBrokerWithoutStore((all) => ({
    ...all,
    connection: { ...all.connection, writeHighWatermarkBytes: 2 ** 26 },
    listeners: [plain, { ...plain, ...wireSettings(type), ...settings, name: "secure" }]
  }))
  const [plainPort = 0, securePort = 0] = broker.addresses.map(({ port }) => port)
  const records: Array<number> = []
  const far = connect({ host: "127.0.0.1", port: securePort, noDelay: true })
  if (settings.proxyProtocol === true) far.write("PROXY TCP4 127.0.0.1 127.0.0.1 4711 8883\r\n")
  let rest = Buffer.alloc(0)
  const relay = createServer({ noDelay: true }, (near) => {
    for (const socket of [near, far]) sockets.push(socket.on("error", () => {}))
    near.pipe(far).on("data", (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk])
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt16BE(3)) {
        records.push(rest.readUInt16BE(3) - recordOverhead)
        rest = rest.subarray(5 + rest.readUInt16BE(3))
      }
      near.write(chunk)
    })
  }).listen(0, "127.0.0.1")
  await once(relay, "listening")
  const subscriber = await TestClient.open((relay.address() as AddressInfo).port, 4, type)
  await subscriber.connect({ clientId: "subscriber" })
  relay.close()
  await subscriber.subscribe("t")
  const publisher = await (await TestClient.open(plainPort, 4, "tcp")).connect({ clientId: "publisher" })
  const sent: Array<Buffer> = []
  return {
    far,
    socket: connection("subscriber").socket,
    /** Publishes messages with payloads of these sizes in one write. */
    publish: async (sizes: ReadonlyArray<number>) => {
      const packets = sizes.map((size, at) => publishBytes(4, 0x30, "t", { payload: Buffer.alloc(size, at) }))
      if (sent.length === 0) records.length = 0
      sent.push(...packets)
      publisher.send(Buffer.concat(packets))
      await publisher.ping()
    },
    /** Receives all that was published, checks the last record, and returns all records. */
    receive: async () => {
      const packets = sent.splice(0)
      for (const packet of packets) assert.isTrue(packet.equals(await subscriber.nextFrame()))
      const frameHeader = type === "wss" ? 4 : 0
      assert.isAtMost(records.at(-1) ?? Infinity, (packets.at(-1)?.length ?? 0) + frameHeader, records.slice(-5).join())
      return records
    }
  }
}

const times = (count: number, size: number): Array<number> => Array.from({ length: count }, () => size)

const bursts = [
  [0, 0],
  times(3, 16),
  times(20, 64),
  [10, 600],
  [600, 10],
  [10, 9_000],
  [16_370, 10],
  [16_000, 1_000],
  [10, 16_370],
  [10, 16_380],
  [10, 40_000],
  [40_000, 10, 10],
  [300_000, 200, 10],
  times(1_000, 100)
]

describe.skipIf(opensslMissing !== undefined).each(["tls", "wss"] as const)("the last record over %s", (type) => {
  it.each([{}, { proxyProtocol: true }])("holds only the last packet, with the settings %j", async (settings) => {
    const { publish, receive } = await watchRecords(type, settings)
    for (const sizes of bursts) {
      await publish(sizes)
      await receive()
    }
  })

  it("holds only the last packet, within max_record_size", onlyIf(runtime !== "deno"), async () => {
    const { publish, receive } = await watchRecords(type, { maxRecordSize: 1_024 })
    for (const sizes of bursts) {
      await publish(sizes)
      assert.isAtMost(Math.max(...await receive()), 1_024)
    }
  })

  it("is the only further record of a write", async () => {
    const { publish, receive } = await watchRecords(type)
    for (const [sizes, count] of [[[16], 1], [times(20, 64), 2], [[9_000], 1], [times(5, 16), 2]] as const) {
      await publish(sizes)
      assert.lengthOf(await receive(), count)
    }
  })

  it("holds only the last packet after writes had to wait", async () => {
    const { far, publish, receive, socket } = await watchRecords(type)
    for (const last of [[10], times(20, 64)]) {
      far.pause()
      while (socket.bufferedBytes < 300_000) await publish(times(10, 10_000))
      for (const sizes of [[10], [10, 10], last]) await publish(sizes)
      far.resume()
      await receive()
      await eventually("the socket is empty", () => socket.bufferedBytes === 0)
    }
  })
})
