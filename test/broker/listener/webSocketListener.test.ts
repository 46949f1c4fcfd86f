// A WebSocket listener of a real broker, byte by byte: what clients get that are wrong here, and what the operator reads of them.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { defaultWebSocketListener } from "../../../src/config/Settings.ts"
import { Effect } from "effect"
import { generate } from "mqtt-packet"
import { createServer, type Server } from "node:net"
import { RawClient } from "../../base/platform/RawClient.ts"
import { connectBytes, publishBytes, subscribeBytes } from "../../support/packets.ts"
import { type InnerBroker, startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"
import { serverFrame, upgradeRequest } from "../../support/Wire.ts"
import { clientFrame } from "../../support/wsPackage.ts"
import { stopClock } from "../../support/stopClock.ts"

const { access } = defaultSettings

/** A WebSocket whose every byte the test sees. */
class RawWebSocket {
  readonly raw: RawClient
  private taken = 0

  private constructor(raw: RawClient) {
    this.raw = raw
  }

  static async open(port: number, ...request: ReadonlyArray<string | Buffer>): Promise<RawWebSocket> {
    const client = new RawWebSocket(await RawClient.connect(port))
    for (const part of request) client.raw.socket.write(part)
    return client
  }

  /** The head of the response, its empty line left out. */
  async head(): Promise<string> {
    await this.raw.until(() => this.raw.bytes.includes("\r\n\r\n") || this.raw.ended || this.raw.closed)
    const end = this.raw.bytes.indexOf("\r\n\r\n")
    this.taken = end + 4
    return this.raw.bytes.toString("latin1", 0, end)
  }

  /** The next frame: its opcode and its payload in hex. */
  async frame(): Promise<readonly [number, string]> {
    const next = () => serverFrame(this.raw.bytes.subarray(this.taken))
    await this.raw.until(() => next() !== undefined || this.raw.ended || this.raw.closed)
    const frame = next()
    if (frame === undefined) throw new Error(`ended after ${this.raw.bytes.toString("hex")}`)
    this.taken += frame.size
    return [frame.opcode, frame.payload.toString("hex")]
  }

  /** All that came, once the broker has ended. */
  async whole(): Promise<string> {
    await this.raw.until(() => this.raw.ended || this.raw.closed)
    return this.raw.bytes.toString("latin1")
  }

  send(...parts: ReadonlyArray<Buffer>): void {
    this.raw.socket.write(Buffer.concat(parts))
  }

  async close(): Promise<void> {
    this.raw.socket.end()
    await this.raw.until(() => this.raw.closed)
  }
}

/** The port is in use: by this, or already. */
const holding = (port: number): Promise<Server | undefined> =>
  new Promise((resolve) => {
    const server = createServer().listen(port, "0.0.0.0", () => resolve(server))
    server.once("error", () => resolve(undefined))
  })

const connect = clientFrame(2, connectBytes(4, { clientId: "c" }))
const connack = "20020000"
const close = (code: number, reason = ""): string =>
  Buffer.concat([Buffer.of(code >> 8, code & 0xff), Buffer.from(reason)]).toString("hex")

describe("a listener of type ws", () => {
  let inner: InnerBroker
  let port: number
  const clients: Array<RawWebSocket> = []

  const start = async (changes: Partial<typeof defaultWebSocketListener> = {}): Promise<void> => {
    const listener = { ...defaultWebSocketListener, address: "127.0.0.1", port: 0, ...changes }
    const connection = { ...defaultSettings.connection, writeHighWatermarkBytes: 1024 * 1024 }
    inner = await startInnerBrokerWithoutStore((settings) => ({ ...settings, connection, listeners: [listener] }))
    port = inner.broker.addresses[0]?.port ?? 0
  }
  beforeEach(() => start())
  afterEach(async () => {
    for (const client of clients.splice(0)) client.raw.socket.destroy()
    await inner.stop()
  })

  const open = async (...request: ReadonlyArray<string | Buffer>): Promise<RawWebSocket> => {
    const client = await RawWebSocket.open(port, ...request)
    clients.push(client)
    return client
  }

  const upgraded = async (): Promise<RawWebSocket> => {
    const client = await open(upgradeRequest())
    assert.match(await client.head(), /^HTTP\/1.1 101 /)
    return client
  }

  const connected = async (clientId = "c"): Promise<RawWebSocket> => {
    const client = await upgraded()
    client.send(clientFrame(2, connectBytes(4, { clientId })))
    assert.deepStrictEqual(await client.frame(), [2, connack])
    return client
  }

  /** The broker handles the end of a connection in a turn of its own. */
  const emptied = async (): Promise<void> => {
    while (inner.broker.connections > 0) await new Promise((resolve) => setImmediate(resolve))
  }

  const lineWith = (text: string): string => inner.lines.find((line) => line.includes(text)) ?? inner.lines.join("\n")

  it("a reload decides whether pages of other sites may connect from the broker's own machine", async () => {
    const statusOf = async (): Promise<string | undefined> => {
      const page = ["Sec-WebSocket-Protocol: mqtt", "Origin: https://example.com"]
      return (await (await open(upgradeRequest("/mqtt", page))).head()).split(" ")[1]
    }
    for (const [anonymous, status] of [["anywhere", "101"], ["loopback", "403"], ["nowhere", "101"]] as const) {
      await Effect.runPromise(
        inner.broker.reload({ ...inner.broker.services.settings, access: { ...access, anonymous } })
      )
      assert.strictEqual(await statusOf(), status, anonymous)
    }
  })

  it("[MQTT-6.0.0-1] [MQTT5-6.0.0-1] sends and receives packets in binary frames", async () => {
    const client = await connected()
    client.send(clientFrame(2, Buffer.from("c000", "hex")))
    assert.deepStrictEqual(await client.frame(), [2, "d000"])
  })

  it("[MQTT-6.0.0-2] [MQTT5-6.0.0-2] accepts several packets or parts of them in one frame, also right after the request", async () => {
    const packets = Buffer.concat([
      connectBytes(4, { clientId: "c" }),
      subscribeBytes(4, "t", { qos: 0 }),
      publishBytes(4, 0x30, "t", { payload: "1" }),
      publishBytes(4, 0x30, "t", { payload: "2" })
    ])
    const frames = [
      clientFrame(2, packets.subarray(0, 1), false),
      clientFrame(0, ""),
      clientFrame(2, packets.subarray(1, 20)),
      clientFrame(2, packets.subarray(20))
    ]
    const client = await open(upgradeRequest(), ...frames)
    await client.head()
    let all = ""
    while (!all.endsWith("32")) all += (await client.frame())[1]
    assert.match(all, /^20020000(?:9003[0-9a-f]{4}00)(?:3004000174)(?:31)(?:3004000174)(?:32)$/)
  })

  it("sends everything of one turn in one frame, also if it is large", async () => {
    const client = await connected()
    client.send(clientFrame(2, subscribeBytes(4, "t", { qos: 0 })))
    await client.frame()
    const small = Array.from({ length: 50 }, (_, i) => publishBytes(4, 0x30, "t", { payload: String(i) }))
    client.send(clientFrame(2, Buffer.concat(small)))
    assert.deepStrictEqual(await client.frame(), [2, Buffer.concat(small).toString("hex")])
    const large = publishBytes(4, 0x30, "t", { payload: Buffer.alloc(300_000, "abc") })
    client.send(clientFrame(2, large))
    let all = ""
    while (all.length < 2 * large.length) all += (await client.frame())[1]
    assert.isTrue(all === large.toString("hex"))
  })

  it("a slow client gets whole frames in order, and loses only QoS 0 messages", async () => {
    const client = await connected()
    client.send(clientFrame(2, subscribeBytes(4, "t", { qos: 0 })))
    await client.frame()
    client.raw.socket.pause()
    const sender = await connected("sender")
    const { counters } = inner.broker
    const messages = (from: number): Buffer =>
      Buffer.concat(Array.from({ length: 40 }, (_, i) => {
        const payload = Buffer.alloc(3_000, from + i)
        payload.writeUInt32BE(from + i)
        return publishBytes(4, 0x30, "t", { payload })
      }))
    let sent = 0
    for (; counters.deliveries_dropped_congested_total === 0; sent += 40) {
      sender.send(clientFrame(2, messages(sent)), clientFrame(2, Buffer.from("c000", "hex")))
      assert.deepStrictEqual(await sender.frame(), [2, "d000"])
    }
    const dropped = counters.deliveries_dropped_congested_total
    client.raw.socket.resume()
    const parts: Array<Buffer> = []
    let bytes = 0
    const size = publishBytes(4, 0x30, "t", { payload: Buffer.alloc(3_000) }).length
    while (bytes < (sent - dropped) * size) {
      const part = Buffer.from((await client.frame())[1], "hex")
      parts.push(part)
      bytes += part.length
    }
    const all = Buffer.concat(parts)
    for (let i = 0; i < sent - dropped; i++) {
      const payload = all.subarray((i + 1) * size - 3_000, (i + 1) * size)
      assert.strictEqual(payload.readUInt32BE(), i)
      assert.isTrue(payload.subarray(4).every((byte) => byte === (i & 0xff)), `message ${i}`)
    }
  })

  it("a new path applies to new clients, and connected ones stay", async () => {
    const client = await connected()
    const { settings } = inner.broker.services
    const listeners = settings.listeners.map((one) => ({ ...one, path: "/elsewhere" }))
    assert.deepStrictEqual(await Effect.runPromise(inner.broker.listeners.apply({ ...settings, listeners })), [])
    port = inner.broker.addresses[0]?.port ?? 0
    assert.match(await (await open(upgradeRequest())).whole(), /^HTTP\/1.1 404 [^]*at \/elsewhere/)
    assert.match(await (await open(upgradeRequest("/elsewhere"))).head(), /^HTTP\/1.1 101 /)
    client.send(clientFrame(2, Buffer.from("c000", "hex")))
    assert.deepStrictEqual(await client.frame(), [2, "d000"])
  })

  it("serves only its own path if it has one", async () => {
    await inner.stop()
    await start({ path: "/mqtt" })
    assert.match(await (await open(upgradeRequest("/"))).whole(), /^HTTP\/1.1 404 /)
  })

  it("serves /mqtt and / by default, and lists them in the response to another path", async () => {
    for (const path of ["/mqtt", "/", "/?x=1"]) {
      assert.match(await (await open(upgradeRequest(path))).head(), /^HTTP\/1.1 101 /, path)
    }
    assert.match(await (await open(upgradeRequest("/ws"))).whole(), /^HTTP\/1.1 404 [^]*at \/mqtt and \/:/)
  })

  it("sends a Ping after ws_ping_interval without other traffic", async () => {
    await inner.stop()
    await start({ wsPingIntervalMillis: 200 })
    const goOn = stopClock(inner.broker)
    const client = await connected()
    goOn()
    assert.deepStrictEqual(await client.frame(), [9, ""])
    client.send(clientFrame(10, ""))
    assert.deepStrictEqual(await client.frame(), [9, ""])
  })

  it("responds to a Ping with its payload, also between fragments", async () => {
    const client = await connected()
    client.send(clientFrame(2, "\u0000", false), clientFrame(9, "there?"))
    assert.deepStrictEqual(await client.frame(), [10, Buffer.from("there?").toString("hex")])
  })

  it("responds to DISCONNECT with a Close frame of code 1000", async () => {
    const client = await connected()
    client.send(clientFrame(2, Buffer.from("e000", "hex")))
    assert.deepStrictEqual(await client.frame(), [8, close(1000)])
    await client.whole()
    client.send(clientFrame(8, Buffer.from(close(1000), "hex")))
    await client.close()
    assert.isUndefined(client.raw.error)
  })

  it("responds to a Close frame with its code, and publishes the client's will", async () => {
    const watcher = await connected()
    watcher.send(clientFrame(2, subscribeBytes(4, "gone", { qos: 0 })))
    await watcher.frame()
    const client = await upgraded()
    const will = { topic: "gone", payload: Buffer.from("x"), qos: 0 as const, retain: false }
    client.send(clientFrame(2, generate({ cmd: "connect", clientId: "w", clean: true, keepalive: 0, will })))
    assert.deepStrictEqual(await client.frame(), [2, connack])
    client.send(clientFrame(8, Buffer.from("0fa0", "hex")))
    assert.deepStrictEqual(await client.frame(), [8, "0fa0"])
    assert.deepStrictEqual(await watcher.frame(), [2, publishBytes(4, 0x30, "gone", { payload: "x" }).toString("hex")])
    await client.whole()
    await client.close()
  })

  it.each<readonly [string, () => Buffer, number, RegExp]>([
    ["[MQTT-6.0.0-1] [MQTT5-6.0.0-1] a text frame", () => clientFrame(1, "hello"), 1003, /a text frame/],
    ["a frame without a mask", () => Buffer.from("8200", "hex"), 1002, /a frame without a mask/],
    ["a frame above ws_max_frame_size", () => Buffer.from("82ff000000007fffffff00000000", "hex"), 1009, /is the limit/]
  ])("%s: the code, the end, a line for the operator", async (_, bytes, code, reason) => {
    const client = await connected()
    client.send(bytes())
    const [opcode, payload] = await client.frame()
    assert.strictEqual(opcode, 8)
    assert.strictEqual(Buffer.from(payload, "hex").readUInt16BE(), code)
    assert.match(Buffer.from(payload, "hex").toString("latin1", 2), reason)
    await client.whole()
    assert.match(
      lineWith("websocket error"),
      /^websocket error .*"listener":"ws","peer":"127.0.0.1:\d+","code":\d+,"reason"/
    )
    assert.match(lineWith("websocket error"), reason)
    assert.strictEqual(inner.broker.counters.websocket_errors_total, 1)
    await emptied()
    await client.close()
    assert.isUndefined(client.raw.error)
  })

  it.each<readonly [string, string | Buffer, RegExp, RegExp]>([
    ["a wrong path", upgradeRequest("/ws"), /^HTTP\/1.1 404 [^]*at \/mqtt/, /"status":404,"reason":"path \/ws"/],
    [
      "a proxy without Upgrade",
      "GET / HTTP/1.1\r\nHost: x\r\nSec-WebSocket-Version: 13\r\n\r\n",
      /^HTTP\/1.1 426 [^]*MQTT over WebSocket/,
      /426.*plain HTTP/
    ],
    ["no subprotocol", upgradeRequest("/mqtt", ["X: y"]), /^HTTP\/1.1 400 [^]*"mqtt"/, /400.*no subprotocol/],
    [
      "a page from elsewhere in a browser on this machine",
      upgradeRequest("/mqtt", ["Sec-WebSocket-Protocol: mqtt", "Origin: https://example.com"]),
      /^HTTP\/1.1 403 /,
      /origin https:\/\/example.com: it is not in ws_allowed_origins/
    ],
    ["MQTT over TCP", connectBytes(4, { clientId: "c" }), /^HTTP\/1.1 400 /, /MQTT without WebSocket/],
    [
      "a head without an end",
      `GET / HTTP/1.1\r\nX: ${"x".repeat(9000)}`,
      /^HTTP\/1.1 431 /,
      /431.*more than 8192 bytes/
    ]
  ])("%s: a response in words, the end, a line for the operator", async (_, request, text, line) => {
    const client = await open(request)
    assert.match(await client.whole(), text)
    assert.match(lineWith("websocket refused"), /^websocket refused .*"listener":"ws","peer":"127.0.0.1:\d+"/)
    assert.match(lineWith("websocket refused"), line)
    assert.strictEqual(inner.broker.counters.websocket_refused_total, 1)
    await emptied()
    await client.close()
    assert.isUndefined(client.raw.error)
  })

  it("closes an incomplete request with 408 after connect_timeout", async () => {
    await inner.stop()
    const listener = { ...defaultWebSocketListener, address: "127.0.0.1", port: 0 }
    inner = await startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      connection: { ...settings.connection, connectTimeoutMillis: 100 },
      listeners: [listener]
    }))
    port = inner.broker.addresses[0]?.port ?? 0
    const client = await open("GET /mqtt HTTP/1.1\r\n")
    assert.match(await client.whole(), /^HTTP\/1.1 408 /)
  })

  it("the default listener only logs a warning if its port is in use", async () => {
    const [held] = await Promise.all([holding(defaultWebSocketListener.port), inner.stop()])
    inner = await startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      listeners: [...settings.listeners, defaultWebSocketListener]
    }))
    assert.deepStrictEqual(inner.broker.addresses.map(({ name }) => name), ["tcp"])
    assert.match(lineWith("no WebSocket"), /cannot listen on 0.0.0.0:8083: the address is in use.*listeners.ws.port/)
    const asked = startInnerBrokerWithoutStore((settings) => ({
      ...settings,
      listeners: [{ ...defaultWebSocketListener }]
    }))
    assert.match(await asked.then(() => "started", String), /listener ws: cannot listen on 0.0.0.0:8083/)
    held?.close()
  })

  it("a client does not count as local if its proxy on this machine names another address", async () => {
    const elsewhere = upgradeRequest("/mqtt", ["Sec-WebSocket-Protocol: mqtt", "X-Forwarded-For: 192.0.2.7"])
    for (let i = 0; i < 2; i++) {
      const client = await open(elsewhere, connect)
      await client.head()
      // access.anonymous = "loopback"
      assert.deepStrictEqual(await client.frame(), [2, "20020005"])
    }
    const warnings = inner.lines.filter((line) => line.startsWith("clients of a proxy on this machine do not count"))
    assert.strictEqual(warnings.length, 1)
    assert.include(warnings[0], "listeners.ws.trust_forwarded_for")
    const local = upgradeRequest("/mqtt", ["Sec-WebSocket-Protocol: mqtt", "X-Forwarded-For: 127.0.0.1"])
    const client = await open(local, connect)
    await client.head()
    assert.deepStrictEqual(await client.frame(), [2, connack])
  })

  it("uses X-Forwarded-For where it is trusted, and refuses a request without it", async () => {
    await inner.stop()
    await start({ trustForwardedFor: true })
    const request = upgradeRequest("/mqtt", ["Sec-WebSocket-Protocol: mqtt", "X-Forwarded-For: 192.0.2.7"])
    const client = await open(request, connect)
    await client.head()
    assert.deepStrictEqual(await client.frame(), [2, "20020005"])
    assert.match(lineWith("connection refused"), /"peer":"192.0.2.7:0"/)
    assert.match(await (await open(upgradeRequest())).whole(), /^HTTP\/1.1 400 [^]*X-Forwarded-For/)
    assert.match(lineWith("websocket refused"), /"status":400,"reason":"trust_forwarded_for is set, and/)
  })
})
