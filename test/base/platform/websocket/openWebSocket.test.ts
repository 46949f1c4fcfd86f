// The client's side of a WebSocket against a remote broker that the test plays byte by byte.
import { assert, describe, it } from "@effect/vitest"
import { afterAll } from "vitest"
import { acceptanceOf } from "../../../../src/base/platform/httpHead.ts"
import { clientFrame, serverFrame } from "../../../support/wsPackage.ts"
import { Dialed } from "../Dialed.ts"
import { type Accepted, RemoteServers } from "../RemoteServers.ts"

const servers = new RemoteServers()
afterAll(() => servers.close())

const requested = async (path = "", timeoutMillis?: number) => {
  const { accepted, port } = await servers.listen("mqtt")
  const dialed = new Dialed(`ws://127.0.0.1:${port}${path}`, {}, timeoutMillis)
  const remote = await accepted
  await remote.until(() => remote.bytes.includes("\r\n\r\n"))
  return { dialed, remote, port, request: remote.bytes.toString() }
}

const responseTo = (request: string, more = ""): string =>
  "HTTP/1.1 101 Switching Protocols\r\nupgrade: WebSocket\r\nconnection: keep-alive, Upgrade\r\n" +
  `Sec-WebSocket-Accept: ${acceptanceOf(/Sec-WebSocket-Key: (.+)/.exec(request)?.[1] ?? "")}\r\n${more}\r\n`

/** A connection whose request the remote broker has responded. The received bytes begin behind the request. */
const opened = async () => {
  const { dialed, remote, request } = await requested()
  remote.write(responseTo(request, "Sec-WebSocket-Protocol: mqtt\r\n"))
  const socket = await dialed.opened()
  const frames = async (length: number): Promise<Buffer> => {
    await remote.until(() => remote.receivedBytes >= request.length + length)
    return remote.bytes.subarray(request.length)
  }
  return { dialed, remote, socket, frames }
}

/** The opcode and the payload of a masked control frame. */
const control = (frame: Buffer): readonly [number, string] => {
  assert.strictEqual((frame[1] ?? 0) & 0x80, 0x80)
  const payload = frame.subarray(6).map((byte, at) => byte ^ (frame[2 + at % 4] ?? 0))
  return [(frame[0] ?? 0) & 0x0f, Buffer.from(payload).toString("latin1")]
}

describe("the client's side of a WebSocket", () => {
  it("asks for the path of the address, or for /mqtt, and offers the subprotocol", async () => {
    const given = await requested("/some/where?key=1")
    assert.match(given.request, /^GET \/some\/where\?key=1 HTTP\/1\.1\r\n/)
    assert.include(given.request, `\r\nHost: 127.0.0.1:${given.port}\r\n`)
    const usual = await requested()
    assert.match(usual.request, /^GET \/mqtt HTTP\/1\.1\r\n/)
    assert.include(usual.request, "\r\nSec-WebSocket-Protocol: mqtt\r\n")
    given.dialed.cancel()
    usual.dialed.cancel()
    await given.remote.until(() => given.remote.closed)
    assert.isEmpty(given.dialed.calls)
  })

  it("reads frames that come with the response, in fragments, and cut anywhere", async () => {
    const { dialed, remote, request } = await requested()
    const stream = Buffer.concat([
      Buffer.from(responseTo(request)),
      serverFrame(2, "one ", false),
      serverFrame(9, "ping"),
      serverFrame(0, "two "),
      serverFrame(2, Buffer.alloc(70_000, "x"))
    ])
    for (const byte of stream.subarray(0, 200)) remote.write(Buffer.of(byte))
    remote.write(stream.subarray(200))
    await dialed.until(() => dialed.bytes === 70_008)
    assert.strictEqual(dialed.all.toString(), `one two ${"x".repeat(70_000)}`)
  })

  it("responds to a Ping with its payload", async () => {
    const { frames, remote, socket } = await opened()
    remote.write(serverFrame(9, "are you there?"))
    assert.deepStrictEqual(control(await frames(20)), [0xa, "are you there?"])
    socket.destroy()
  })

  it("end sends a Close frame, and close follows when the remote broker has closed", async () => {
    const { dialed, frames, remote, socket } = await opened()
    socket.end()
    assert.deepStrictEqual(control(await frames(8)), [8, "\x03\xe8"])
    remote.write(serverFrame(2, "late"))
    remote.end("")
    await dialed.until(() => dialed.calls.includes("close"))
    assert.deepStrictEqual([dialed.calls, dialed.bytes, dialed.closeReason], [["open", "close"], 0, undefined])
  })

  it.each<readonly [string, Buffer, number, string | undefined]>([
    ["a normal end", serverFrame(8, Buffer.from([3, 0xe8])), 1000, undefined],
    [
      "an end with a reason",
      serverFrame(8, Buffer.from("\x03\xf0no such user", "latin1")),
      1008,
      "the remote broker closed the WebSocket with code 1008: no such user"
    ],
    ["a frame with a mask", clientFrame(2, "x"), 1002, "the remote broker sent a frame with a mask"],
    ["a text frame", serverFrame(1, "x"), 1003, "the remote broker sent a text frame, but MQTT needs binary frames"]
  ])("%s: responds with its code, and says the reason", async (_, frame, code, reason) => {
    const { dialed, frames, remote } = await opened()
    remote.write(frame)
    await dialed.until(() => dialed.calls.includes("close"))
    assert.strictEqual(dialed.closeReason, reason)
    const [opcode, payload] = control(await frames(8))
    assert.deepStrictEqual([opcode, Buffer.from(payload, "latin1").readUInt16BE(0)], [8, code])
  })

  it.each<readonly [string, (remote: Accepted, request: string) => void, string, string]>([
    [
      "another page",
      (remote) => remote.write("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"),
      "404",
      "the remote broker responds with 404 Not Found"
    ],
    [
      "a redirect",
      (remote) => remote.write("HTTP/1.1 301 Moved Permanently\r\nLocation: https://127.0.0.1/\r\n\r\n"),
      "301",
      "the remote broker responds with 301 Moved Permanently, which names https://127.0.0.1/ instead"
    ],
    [
      "no HTTP",
      (remote) => remote.write("220 hello\r\n\r\n"),
      "ERR_WEBSOCKET",
      "the remote broker does not respond with HTTP"
    ],
    [
      "no end",
      (remote) => remote.write("x".repeat(20_000)),
      "ERR_WEBSOCKET",
      "the remote broker does not respond with HTTP"
    ],
    [
      "another key",
      (remote) => remote.write(responseTo("Sec-WebSocket-Key: x")),
      "ERR_WEBSOCKET",
      "the response of the remote broker opens no WebSocket: Sec-WebSocket-Accept is wrong"
    ],
    [
      "another subprotocol",
      (remote, request) => remote.write(responseTo(request, "Sec-WebSocket-Protocol: chat\r\n")),
      "ERR_WEBSOCKET",
      "the response of the remote broker opens no WebSocket: its subprotocol is chat"
    ],
    [
      "a TLS alert",
      (remote) => remote.write(Buffer.from("15030100020246", "hex")),
      "ERR_WEBSOCKET",
      "this port expects TLS. Use mqtts:// or wss://"
    ],
    ["nothing", (remote) => remote.end(""), "ECONNRESET", "the remote broker closes the connection without a response"]
  ])("%s is a failure with a reason", async (_, respond, code, reason) => {
    const { dialed, remote, request } = await requested()
    respond(remote, request)
    assert.deepStrictEqual(await dialed.failed(), { step: "websocket", code, reason })
    await remote.until(() => remote.closed)
    assert.deepStrictEqual(dialed.calls, ["failed"])
  })

  it("does not wait forever for the response", async () => {
    const { dialed } = await requested("", 300)
    assert.deepStrictEqual(await dialed.failed(), {
      step: "websocket",
      code: "ETIMEDOUT",
      reason: "the remote broker does not respond to the WebSocket request"
    })
  })
})
