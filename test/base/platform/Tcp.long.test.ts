// The contract of platform/Tcp.ts, kept by the implementation of this runtime, and on Bun by both.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { spawnSync } from "node:child_process"
import { createHash } from "node:crypto"
import { mkdtempSync, rmSync } from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connect as connectTls } from "node:tls"
import { afterAll } from "vitest"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { tcp } from "../../../src/base/platform/runtimeTcp.ts"
import {
  hostPort,
  ListenFailed,
  listenFailed,
  type Tcp,
  type TcpHandlers,
  type TcpListener,
  type TcpListenOptions,
  type TcpSocket,
  unixPath
} from "../../../src/base/platform/Tcp.ts"
import { tcpBun } from "../../../src/base/platform/TcpBun.ts"
import { tcpNode } from "../../../src/base/platform/TcpNode.ts"
import { makeTls } from "../../../src/base/platform/Tls.ts"
import { onlyIf } from "../../support/applicable.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { Happenings, RawClient } from "./RawClient.ts"

const onBun = runtimeName.startsWith("bun")
const loopback = { address: "127.0.0.1", port: 0, backlog: 4096 }
const folder = mkdtempSync(join(tmpdir(), "emqttd-tcp-"))
afterAll(() => rmSync(folder, { recursive: true, force: true }))
let serial = 0

const hasSs = spawnSync("ss", ["-V"]).status === 0
/** What the kernel says of the sockets with this local port, one a line. */
const socketsOf = (port: number, option: string): string =>
  spawnSync("ss", ["-Htn", option, `sport = :${port}`], { encoding: "utf8" }).stdout

interface Subject {
  readonly name: string
  readonly tcp: Tcp
  /** A new address each time. */
  readonly options: () => TcpListenOptions
  readonly connect: (listener: TcpListener, host?: string) => Promise<RawClient>
}

const subject = (name: string, tcp: Tcp): Subject => ({
  name,
  tcp,
  options: () => loopback,
  connect: ({ port }, host) => RawClient.connect(port, host)
})

const unixSubject = (name: string, tcp: Tcp): Subject => ({
  name,
  tcp,
  options: () => ({ address: `unix:${join(folder, `${++serial}.sock`)}`, port: 0, backlog: 4096 }),
  connect: ({ address }) => RawClient.over(connect({ path: unixPath(address) ?? "", allowHalfOpen: true }))
})

const tlsSubject = (): Subject => ({
  name: "Tls",
  tcp: Effect.runSync(makeTls(
    {
      clientCertificate: "off",
      versions: ["1.2", "1.3"],
      ciphers: "",
      handshakeTimeoutMillis: 10_000,
      maxHandshakes: 1_000,
      onFailed: () => {},
      onRefused: () => {}
    },
    { ...certificates().pair("server"), ca: undefined, crl: undefined, names: [] }
  )),
  options: () => loopback,
  connect: ({ port }, host = "127.0.0.1") => {
    const below = connect({ port, host, noDelay: true, allowHalfOpen: true })
    const ca = certificates().text("ca.crt")
    const options = { socket: below, ca, servername: "localhost", allowHalfOpen: true }
    return RawClient.over(connectTls(options), "secureConnect", below)
  }
})

const subjects: ReadonlyArray<Subject> = [
  ...(onBun
    ? [subject("TcpBun", tcpBun), subject("TcpNode on Bun", tcpNode), unixSubject("TcpBun on a Unix socket", tcpBun)]
    : [subject("TcpNode", tcpNode), unixSubject("TcpNode on a Unix socket", tcpNode)]),
  ...(opensslMissing === undefined ? [tlsSubject()] : [])
]

class Accepted {
  readonly socket: TcpSocket
  chunks: Array<Buffer> = []
  bytes = 0
  drains = 0
  closes: Array<string | undefined> = []

  constructor(socket: TcpSocket) {
    this.socket = socket
  }

  get all(): Buffer {
    return Buffer.concat(this.chunks)
  }
}

class Server extends Happenings implements TcpHandlers<Accepted> {
  sockets: Array<Accepted> = []
  onOpen: (socket: TcpSocket) => void = () => {}
  onData: (accepted: Accepted, chunk: Buffer) => void = () => {}

  open(socket: TcpSocket): Accepted {
    const accepted = new Accepted(socket)
    this.sockets.push(accepted)
    this.onOpen(socket)
    this.happened()
    return accepted
  }

  data(accepted: Accepted, chunk: Buffer): void {
    assert.isEmpty(accepted.closes)
    accepted.chunks.push(chunk)
    accepted.bytes += chunk.length
    this.happened()
    this.onData(accepted, chunk)
  }

  drain(accepted: Accepted): void {
    assert.isEmpty(accepted.closes)
    accepted.drains++
    this.happened()
  }

  close(accepted: Accepted, error: string | undefined): void {
    accepted.closes.push(error)
    this.happened()
  }

  async accepted(index = 0): Promise<Accepted> {
    await this.until(() => this.sockets.length > index)
    const accepted = this.sockets[index]
    if (accepted === undefined) throw new Error("no such socket")
    return accepted
  }
}

const digest = (bytes: Buffer) => createHash("sha1").update(bytes).digest("hex")

/** Bytes that differ at every place, so that a lost, doubled or overtaken range shows. */
const patterned = (length: number): Buffer => {
  const bytes = Buffer.alloc(length)
  for (let at = 0; at + 4 <= length; at += 4) bytes.writeUInt32LE((at * 2654435761) >>> 0, at)
  return bytes
}

for (const { connect: open, name, options, tcp: implementation } of subjects) {
  const isUnix = unixPath(options().address) !== undefined
  const isTls = name === "Tls"
  /** A server with one client, which is closed at the end. */
  const connected = (
    body: (server: Server, client: RawClient, accepted: Accepted, listener: TcpListener) => Promise<void>,
    prepare: (server: Server) => void = () => {}
  ) =>
    Effect.gen(function* () {
      const server = new Server()
      prepare(server)
      const listener = yield* implementation.listen(options(), server)
      yield* Effect.promise(async () => {
        const client = await open(listener)
        try {
          await body(server, client, await server.accepted(), listener)
        } finally {
          client.socket.destroy()
          await server.until(() => server.sockets.every((accepted) => accepted.closes.length > 0))
        }
      })
    })

  describe(name, () => {
    it.effect("knows the address of a client after a reset", () =>
      connected(async (server, client, accepted) => {
        const port = client.socket.localPort
        client.socket.resetAndDestroy()
        await server.until(() => accepted.closes.length > 0)
        assert.strictEqual(accepted.socket.remoteAddress, "127.0.0.1")
        assert.strictEqual(accepted.socket.remotePort, isUnix ? 0 : port)
      }))

    it.effect("uses a free port, and knows the client's address", () =>
      connected(async (_server, client, accepted, listener) => {
        assert.strictEqual(accepted.socket.remoteAddress, "127.0.0.1")
        if (isUnix) {
          assert.match(listener.address, /^unix:\//)
          assert.deepStrictEqual([listener.port, accepted.socket.remotePort], [0, 0])
          return
        }
        assert.isAbove(listener.port, 0)
        assert.strictEqual(listener.address, "127.0.0.1")
        assert.strictEqual(accepted.socket.remotePort, client.socket.localPort)
      }))

    it.effect("carries bytes in both directions, and never changes a received chunk", () =>
      connected(async (server, client, accepted) => {
        client.socket.write("ping")
        await server.until(() => accepted.bytes === 4)
        const first = accepted.chunks[0]
        assert.instanceOf(first, Buffer)
        // Who keeps the chunk does not keep a slab of 64 KB with it.
        assert.isAtMost(first?.buffer.byteLength ?? Infinity, 2 * 4)
        const response = Buffer.from("[pong]")
        assert.isTrue(accepted.socket.write(response, 1, 5))
        response.fill(0)
        await client.until(() => client.receivedBytes === 4)
        assert.strictEqual(client.bytes.toString(), "pong")
        client.socket.write("another")
        await server.until(() => accepted.bytes === 11)
        assert.strictEqual(first?.toString(), "ping")
      }))

    it.effect("accepts more bytes than the kernel, keeps their order, and reports when they are sent", () =>
      connected(async (server, client, accepted) => {
        client.socket.pause()
        const sent = patterned(24 << 20)
        const piece = Buffer.alloc(256 << 10)
        let all = true
        for (let at = 0; at < sent.length; at += piece.length) {
          sent.copy(piece, 0, at, at + piece.length)
          all = accepted.socket.write(piece, 0, piece.length) && all
          piece.fill(0xee) // the caller's buffer is its own again at once
        }
        assert.isFalse(all)
        assert.isAbove(accepted.socket.bufferedBytes, 1 << 20)
        assert.strictEqual(accepted.drains, 0)
        client.socket.resume()
        await client.until(() => client.receivedBytes === sent.length)
        assert.strictEqual(digest(client.bytes), digest(sent))
        await server.until(() => accepted.drains === 1)
        assert.strictEqual(accepted.socket.bufferedBytes, 0)
      }))

    it.effect("end first sends the waiting bytes, and accepts no more", () =>
      connected(async (server, client, accepted) => {
        client.socket.pause()
        const sent = patterned(12 << 20)
        accepted.socket.write(sent, 0, sent.length)
        assert.isAbove(accepted.socket.bufferedBytes, 0)
        accepted.socket.end()
        accepted.socket.write(sent, 0, 100)
        accepted.socket.end()
        client.socket.resume()
        await client.until(() => client.ended)
        assert.strictEqual(client.receivedBytes, sent.length)
        assert.strictEqual(digest(client.bytes), digest(sent))
        assert.strictEqual(accepted.socket.bufferedBytes, 0)
        client.socket.end()
        await server.until(() => accepted.closes.length > 0)
        assert.deepStrictEqual(accepted.closes, [undefined])
        assert.strictEqual(accepted.drains, 0)
      }))

    it.effect("end only half-closes: the client can still send, and close follows when it has closed too", () =>
      connected(async (server, client, accepted) => {
        accepted.socket.write(Buffer.from("bye"), 0, 3)
        accepted.socket.end()
        await client.until(() => client.ended)
        assert.strictEqual(client.bytes.toString(), "bye")
        client.socket.write("but")
        await server.until(() => accepted.bytes === 3)
        assert.isEmpty(accepted.closes)
        client.socket.end()
        await server.until(() => accepted.closes.length > 0)
        assert.deepStrictEqual(accepted.closes, [undefined])
        assert.isUndefined(client.error)
      }))

    it.effect("destroy after end does not wait for the client", () =>
      connected(async (server, client, accepted) => {
        accepted.socket.write(Buffer.from("bye"), 0, 3)
        accepted.socket.end()
        await client.until(() => client.ended)
        accepted.socket.destroy()
        assert.isEmpty(accepted.closes) // not inside the caller's stack
        await server.until(() => accepted.closes.length > 0)
        assert.strictEqual(client.bytes.toString(), "bye")
      }))

    it.effect("destroy closes at once and drops waiting bytes", () =>
      connected(async (server, client, accepted) => {
        client.socket.pause()
        const sent = patterned(12 << 20)
        accepted.socket.write(sent, 0, sent.length)
        accepted.socket.destroy()
        assert.isEmpty(accepted.closes)
        await server.until(() => accepted.closes.length > 0)
        accepted.socket.destroy()
        accepted.socket.end()
        accepted.socket.pause()
        accepted.socket.resume()
        accepted.socket.write(sent, 0, 10)
        client.socket.resume()
        await client.until(() => client.ended || client.closed)
        assert.isBelow(client.receivedBytes, sent.length)
        assert.deepStrictEqual(accepted.closes, [undefined])
      }))

    it.effect("destroy works inside open", () =>
      connected(async (server, client, accepted) => {
        await server.until(() => accepted.closes.length > 0)
        await client.until(() => client.ended || client.closed)
        assert.lengthOf(accepted.closes, 1)
      }, (server) => server.onOpen = (socket) => socket.destroy()))

    it.effect("write works inside open", () =>
      connected(async (_server, client) => {
        await client.until(() => client.ended)
        assert.strictEqual(client.bytes.toString(), "full")
      }, (server) =>
        server.onOpen = (socket) => {
          socket.write(Buffer.from("full"), 0, 4)
          socket.end()
        }))

    it.effect("pause makes the client wait, and resume loses nothing", () =>
      connected(async (server, client, accepted, listener) => {
        accepted.socket.pause()
        const sent = patterned(24 << 20)
        let flushed = false
        client.socket.write(sent, () => {
          flushed = true
          client.happened()
        })
        // Another connection's round trip: time in which bytes of the first would have come.
        const other = await open(listener)
        const otherAccepted = await server.accepted(1)
        for (let round = 0; round < 50; round++) {
          other.socket.write("x")
          await server.until(() => otherAccepted.bytes > round)
        }
        other.socket.destroy()
        assert.isBelow(accepted.bytes, 1 << 20)
        // Deno's own client takes everything at once when it encrypts.
        assert.isTrue(!flushed || (isTls && !onBun))
        accepted.socket.resume()
        await server.until(() => accepted.bytes === sent.length)
        assert.strictEqual(digest(accepted.all), digest(sent))
      }))

    it.effect("a normal close by the client is no error", () =>
      connected(async (server, client, accepted) => {
        client.socket.end("last")
        await server.until(() => accepted.closes.length > 0)
        assert.strictEqual(accepted.all.toString(), "last")
        assert.deepStrictEqual(accepted.closes, [undefined])
      }))

    it.effect("a reset by the client gives close with its error message, and the listener continues", () =>
      connected(async (server, client, accepted, listener) => {
        client.socket.pause()
        const sent = patterned(12 << 20)
        accepted.socket.write(sent, 0, sent.length)
        client.reset()
        await server.until(() => accepted.closes.length > 0)
        assert.lengthOf(accepted.closes, 1)
        assert.match(accepted.closes[0] ?? "", /ECONNRESET|EPIPE|reset/i)
        const next = await open(listener)
        assert.isTrue(next.connected)
        await server.accepted(1)
        next.socket.destroy()
      }))

    it.effect("an error in a handler closes only its own connection", () =>
      connected(async (server, client, accepted, listener) => {
        const other = await open(listener)
        const otherAccepted = await server.accepted(1)
        client.socket.write("bad")
        await server.until(() => accepted.closes.length > 0)
        assert.deepStrictEqual(accepted.closes, ["no such packet"])
        other.socket.write("good")
        await server.until(() => otherAccepted.bytes === 4)
        assert.isEmpty(otherAccepted.closes)
        other.socket.destroy()
      }, (server) =>
        server.onData = (_accepted, chunk) => {
          if (chunk.toString() === "bad") throw new Error("no such packet")
        }))

    it.effect("stop accepts no more connections and keeps the existing ones", () =>
      connected(async (server, client, accepted, listener) => {
        await Effect.runPromise(listener.stop)
        await Effect.runPromise(listener.stop)
        // A process that another test is starting holds a copy of the socket for a moment.
        await eventually("it refuses", async () => /refused|ENOENT/i.test((await open(listener)).error ?? ""))
        client.socket.write("still here")
        await server.until(() => accepted.bytes === 10)
        accepted.socket.write(accepted.all, 0, 10)
        await client.until(() => client.receivedBytes === 10)
      }))

    it.effect("the end of the scope closes the listener", () =>
      Effect.gen(function* () {
        const scope = yield* Scope.make()
        const listener = yield* Scope.provide(implementation.listen(options(), new Server()), scope)
        yield* Scope.close(scope, Exit.void)
        const late = yield* Effect.promise(() => open(listener))
        assert.isFalse(late.connected)
      }))

    /** A test that does not apply to a Unix socket. */
    const onPort = (name, test, skip = false) => it.effect(name, test, { skip, ...onlyIf(!isUnix) })

    onPort("IPv6", () =>
      Effect.gen(function* () {
        const server = new Server()
        const listener = yield* implementation.listen({ ...loopback, address: "::1" }, server)
        yield* Effect.promise(async () => {
          const client = await open(listener, "::1")
          const accepted = await server.accepted()
          assert.strictEqual(accepted.socket.remoteAddress, "::1")
          client.socket.destroy()
          await server.until(() => accepted.closes.length > 0)
        })
      }))

    it.effect("AddressInUse names the address", () =>
      Effect.gen(function* () {
        const listener = yield* implementation.listen(options(), new Server())
        const error = yield* Effect.flip(
          implementation.listen({ ...loopback, address: listener.address, port: listener.port }, new Server())
        )
        assert.instanceOf(error, ListenFailed)
        assert.strictEqual(error.reason, "AddressInUse")
        assert.strictEqual(
          error.message,
          `cannot listen on ${hostPort(listener.address, listener.port)}: the address is in use`
        )
      }))

    onPort("AddressNotAvailable", () =>
      Effect.gen(function* () {
        // TEST-NET-1: no machine has it.
        const error = yield* Effect.flip(implementation.listen({ ...loopback, address: "192.0.2.1" }, new Server()))
        assert.strictEqual(error.reason, "AddressNotAvailable")
        assert.match(error.message, /^cannot listen on 192\.0\.2\.1:0: /)
      }))

    onPort("a host name that nobody knows", () =>
      Effect.gen(function* () {
        // RFC 6761: no name under .invalid is ever there.
        const error = yield* Effect.flip(implementation.listen({ ...loopback, address: "no.invalid" }, new Server()))
        assert.strictEqual(
          error.message,
          "cannot listen on no.invalid:0: this is not an IP address, and no host of this name is known"
        )
      }))

    onPort("Other: a port that is none", () =>
      Effect.gen(function* () {
        const port = yield* Effect.flip(implementation.listen({ ...loopback, port: 70000 }, new Server()))
        assert.strictEqual(port.reason, "Other")
        assert.match(port.message, /^cannot listen on 127\.0\.0\.1:70000: /)
      }))

    onPort("its backlog is the one that was asked for", () =>
      Effect.gen(function* () {
        const { port } = yield* implementation.listen({ ...options(), backlog: 700 }, new Server())
        assert.match(socketsOf(port, "-l"), /^LISTEN +0 +700 /)
      }), !hasSs)

    onPort(
      "the kernel probes a silent connection only where keep alive is on",
      () =>
        Effect.gen(function* () {
          for (const keepAliveMillis of [600_000, 0]) {
            const server = new Server()
            const listener = yield* implementation.listen({ ...options(), keepAliveMillis }, server)
            const client = yield* Effect.promise(() => open(listener))
            yield* Effect.promise(() => server.until(() => server.sockets.length === 1))
            const timer = /timer:\(keepalive,9min/
            if (keepAliveMillis === 0) assert.notMatch(socketsOf(listener.port, "-o"), timer)
            else {
              // While bytes of a handshake wait for their acknowledgement, another timer runs.
              yield* Effect.promise(async () => {
                while (!timer.test(socketsOf(listener.port, "-o"))) {
                  await new Promise((resolve) => setTimeout(resolve, 10))
                }
              })
            }
            client.socket.destroy()
          }
        }),
      !hasSs
    )
  })
}

describe("listenFailed", () => {
  const failure = (code: string) =>
    listenFailed({ address: "::", port: 80, backlog: 1 }, Object.assign(new Error("x"), { code }))

  it("distinguishes the reasons", () => {
    assert.strictEqual(failure("EACCES").reason, "PermissionDenied")
    assert.strictEqual(failure("EACCES").message, "cannot listen on [::]:80: permission denied")
    assert.strictEqual(failure("EADDRINUSE").reason, "AddressInUse")
    assert.strictEqual(failure("EADDRNOTAVAIL").reason, "AddressNotAvailable")
    assert.strictEqual(failure("ENOTSUP").reason, "Other")
    assert.strictEqual(failure("ENOTSUP").message, "cannot listen on [::]:80: x")
  })
})

it("selects the implementation of this runtime", () => {
  assert.strictEqual(tcp, onBun ? tcpBun : tcpNode)
})
