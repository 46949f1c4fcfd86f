// Large messages go to real brokers and back over each transport, in uneven pieces and with a slow reader.
import { assert, describe, it } from "@effect/vitest"
import { createHash } from "node:crypto"
import { afterAll, beforeAll } from "vitest"
import { defaultListener, type ListenerSettings } from "../../../src/config/Settings.ts"
import { encodeConnect, encodeSubscribe } from "../../../src/mqtt/encodeClient.ts"
import { FrameReader } from "../../../src/mqtt/FrameReader.ts"
import { Message } from "../../../src/mqtt/Message.ts"
import { noMaximumPacketSize, PacketType } from "../../../src/mqtt/Packet.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { Mosquitto, mosquittoMissing } from "../../support/Mosquitto.ts"
import { Dialed } from "./Dialed.ts"

interface Remote {
  readonly addresses: ReadonlyArray<string>
  readonly stop: () => Promise<void>
}

const schemes = ["mqtt", "ws", "mqtts", "wss"] as const

const emqttd = async (): Promise<Remote> => {
  const files = certificates()
  const listeners = (["tcp", "ws", "tls", "wss"] as const).map((type): ListenerSettings => ({
    ...defaultListener,
    name: type,
    type,
    address: "127.0.0.1",
    port: 0,
    certificate: files.file("server.crt"),
    key: files.file("server.key")
  }))
  const { broker, stop } = await startInnerBroker((settings) => ({ ...settings, listeners }))
  return { addresses: broker.addresses.map(({ port }, index) => `${schemes[index]}://127.0.0.1:${port}`), stop }
}

const mosquitto = async (): Promise<Remote> => {
  const server = await Mosquitto.start()
  return { addresses: server.addresses, stop: () => server.stop() }
}

const digest = (bytes: Uint8Array) => createHash("sha1").update(bytes).digest("hex")

/** Takes the packets out of what the remote broker has sent. */
class Packets {
  private readonly dialed: Dialed
  private readonly reader = new FrameReader(noMaximumPacketSize)
  private taken = 0

  constructor(dialed: Dialed) {
    this.dialed = dialed
  }

  /** The next packet of this type. Others are skipped. */
  async next(type: number): Promise<Buffer> {
    for (;;) {
      while (this.reader.next()) {
        const { buffer, end, header, start } = this.reader
        if (header >> 4 === type) return Buffer.from(buffer.subarray(start, end))
      }
      const { chunks } = this.dialed
      await this.dialed.until(() => chunks.length > this.taken || this.dialed.calls.includes("close"))
      const chunk = chunks[this.taken++]
      if (chunk === undefined) throw new Error(`the remote broker has closed: ${this.dialed.closeReason}`)
      this.reader.push(chunk)
    }
  }
}

const missing = { emqttd: opensslMissing, mosquitto: opensslMissing ?? mosquittoMissing }

describe.each(["emqttd", "mosquitto"] as const)("dial to %s", (make) => {
  if (missing[make] !== undefined) return it.skip(`not tested: ${missing[make]}`)
  let remote: Remote
  beforeAll(async () => {
    remote = await (make === "emqttd" ? emqttd() : mosquitto())
  })
  afterAll(() => remote.stop())

  it.each(schemes)("%s:// carries a large message there and back", async (scheme) => {
    const address = remote.addresses[schemes.indexOf(scheme)] ?? ""
    const dialed = new Dialed(address, { ca: certificates().text("ca.crt"), serverName: "localhost" })
    const socket = await dialed.opened()
    const packets = new Packets(dialed)
    const send = (bytes: Buffer, start = 0, end = bytes.length) => socket.write(bytes, start, end)
    const [clientId, topic] = [`large-${scheme}`, `large/${scheme}`]
    const login = { username: undefined, password: undefined, will: undefined, properties: [] }
    send(encodeConnect({ version: 4, clientId, cleanStart: true, keepAliveSeconds: 0, ...login }))
    assert.strictEqual((await packets.next(PacketType.Connack))[3], 0)
    send(encodeSubscribe(4, 1, { topicFilters: [topic], qos: 0, options: 0, properties: [] }))
    await packets.next(PacketType.Suback)

    // Mosquitto 2.0 stops in the middle of large messages to WebSocket clients, whoever they are.
    const isSmall = make === "mosquitto" && scheme.startsWith("ws")
    const payload = Buffer.alloc(isSmall ? 8_000 : 4 << 20)
    for (let at = 0; at < payload.length; at += 4) payload.writeUInt32LE((at * 2654435761) >>> 0, at)
    const made = Message.make({ topic, payload, qos: 0, retain: false, publisher: "", properties: null, now: 0 })
    const sent = made.buffer.subarray(made.start, made.end)
    for (let at = 0, size = 1; at < sent.length; at += size, size = size * 7 % 300_007) {
      send(sent, at, Math.min(sent.length, at + size))
    }
    socket.pause()
    await new Promise((resolve) => setTimeout(resolve, 50))
    socket.resume()
    const received = await packets.next(PacketType.Publish)
    assert.strictEqual(digest(received.subarray(-payload.length)), digest(payload))
    socket.destroy()
    await dialed.until(() => dialed.calls.includes("close"))
  })
})
