// A rolling upgrade from release 0.1.0, whose nodes speak version 1 of the protocol: its frames, byte by byte as that release writes them.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { createHmac, randomBytes } from "node:crypto"
import { connect, createServer, type Server, type Socket } from "node:net"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { FrameCutter } from "../../src/cluster/links/FrameCutter.ts"
import { reasonOf, Refusal, versionsSpoken } from "../../src/cluster/links/handshake.ts"
import { LinkedNode, type LinkedOptions, until } from "./LinkedNode.ts"
import { frameOf } from "./Relay.ts"

const nodes: Array<LinkedNode> = []
const sockets: Array<Socket | Server> = []
afterEach(async () => {
  for (const socket of sockets.splice(0)) {
    if ("destroy" in socket) socket.destroy()
    else socket.close()
  }
  for (const node of nodes.splice(0)) await node.close()
})

const text = (value: string): Buffer => {
  const bytes = Buffer.from(value)
  return Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 0xff]), bytes])
}

/** A node of release 0.1.0: its side of the handshake, and plain frames after it. */
class OldNode {
  readonly frames: Array<string> = []
  readonly said: Buffer
  private readonly secret: string
  private readonly cutter = new FrameCutter(1024 * 1024)
  private socket: Socket | undefined
  private hello: Buffer = Buffer.alloc(0)

  constructor(secret: string) {
    const epoch = Buffer.alloc(8)
    epoch.writeBigUInt64BE(1_700_000_000_000n)
    const window = Buffer.from([0, 64, 0, 0])
    const versions = Buffer.from([0, 1, 0, 1])
    this.secret = secret
    this.said = Buffer.concat([
      Buffer.from("EMQC"),
      ...[versions, text("emqttd"), text("old"), epoch, randomBytes(48), window, text("0.1.0")]
    ])
  }

  call(node: LinkedNode): void {
    this.use(connect(node.port, "127.0.0.1"))
    this.say(FrameKind.Hello, this.said)
  }

  async accept(): Promise<number> {
    const server = createServer((socket) => this.use(socket)).listen(0, "127.0.0.1")
    sockets.push(server)
    await until(() => server.listening)
    const address = server.address()
    return address !== null && typeof address === "object" ? address.port : 0
  }

  say(kind: number, body: Buffer): void {
    this.socket?.write(frameOf({ kind, body }))
  }

  private use(socket: Socket): void {
    sockets.push(socket)
    this.socket = socket
    socket.on("error", () => {})
    socket.on("data", (chunk: Buffer) => {
      this.cutter.push(chunk)
      while (this.cutter.next()) this.take(this.cutter.kind, Buffer.from(this.cutter.body))
    })
  }

  private take(kind: number, body: Buffer): void {
    if (kind === FrameKind.Hello) {
      this.hello = body
      const proof = this.proof("acceptor", body, this.said)
      this.say(FrameKind.Challenge, Buffer.concat([lengthOf(this.said), this.said, proof]))
    } else if (kind === FrameKind.Challenge) {
      const said = body.subarray(4, 4 + body.readUInt32BE(0))
      const isKnown = body.includes(this.proof("acceptor", this.said, said))
      this.frames.push(isKnown ? "a good proof" : "a bad proof")
      this.say(FrameKind.Proof, this.proof("initiator", this.said, said))
    } else if (kind === FrameKind.Proof) {
      this.frames.push(body.equals(this.proof("initiator", this.hello, this.said)) ? "a good proof" : "a bad proof")
      this.say(FrameKind.Welcome, Buffer.alloc(0))
    } else if (kind === FrameKind.Refused) this.frames.push(`refused: ${reasonOf(body.readUInt8(0))}`)
    else if (kind >= FrameKind.RoutesDelta) this.frames.push(`${kind}: ${body}`)
    else if (kind === FrameKind.Welcome) this.frames.push("welcome")
  }

  private proof(role: string, hello: Buffer, response: Buffer): Buffer {
    return createHmac("sha256", this.secret).update(`emqttd cluster ${role}\0`).update(lengthOf(hello))
      .update(lengthOf(response)).update(hello).update(response).digest()
  }
}

const lengthOf = (bytes: Buffer): Buffer => {
  const length = Buffer.alloc(4)
  length.writeUInt32BE(bytes.length)
  return length
}

const node = async (options: LinkedOptions = {}): Promise<LinkedNode> => {
  const made = await new LinkedNode("new", options).listen()
  nodes.push(made)
  return made
}

const allowed = { versions: versionsSpoken(true) }

const exchange = async (young: LinkedNode, old: OldNode) => {
  await until(() => young.seen.includes("up old v1") && old.frames.length > 0)
  old.say(FrameKind.Messages, Buffer.from("from the old one"))
  young.links.send("old", FrameKind.Messages, Buffer.from("from the new one"))
  await until(() => young.seen.length > 1 && old.frames.some((frame) => frame.startsWith(`${FrameKind.Messages}:`)))
  assert.deepStrictEqual(young.seen, ["up old v1", "old: from the old one"])
  assert.include(old.frames, "a good proof")
  assert.include(old.frames, `${FrameKind.Messages}: from the new one`)
}

describe("a node of release 0.1.0", () => {
  it("is refused, and the log names the setting that accepts it", async () => {
    const young = await node()
    const old = new OldNode("s3cret")
    old.call(young)
    await until(() => old.frames.length > 0 && young.logged.length > 0)
    assert.deepStrictEqual(old.frames, [`refused: ${reasonOf(Refusal.Version)}`])
    assert.match(young.logged.join(), /node refused .*new speaks 2, the other one 1".*cluster\.allow_protocol_1 = true/)
    assert.deepStrictEqual(young.seen, [])
  })

  it("is accepted while cluster.allow_protocol_1 is set, whichever node connects", async () => {
    const [called, calling] = [await node(allowed), await node(allowed)]
    const [old, other] = [new OldNode("s3cret"), new OldNode("s3cret")]
    old.call(called)
    await exchange(called, old)
    calling.links.dialer.add([{ host: "127.0.0.1", port: await other.accept() }], calling.now)
    calling.pass(100)
    await exchange(calling, other)
  })

  it("is accepted without a configured secret too, on this machine", async () => {
    const [called, calling] = [await node({ ...allowed, secrets: [] }), await node({ ...allowed, secrets: [] })]
    const [old, other] = [new OldNode(""), new OldNode("")]
    old.call(called)
    await exchange(called, old)
    calling.links.dialer.add([{ host: "127.0.0.1", port: await other.accept() }], calling.now)
    calling.pass(100)
    await exchange(calling, other)
  })

  it("loses its link when the setting is removed, and is refused after that", async () => {
    const young = await node(allowed)
    const old = new OldNode("s3cret")
    old.call(young)
    await until(() => young.seen.includes("up old v1"))
    assert.strictEqual(young.links.useVersions(versionsSpoken(false)), 1)
    await until(() => young.seen.includes("down old"))
    const again = new OldNode("s3cret")
    again.call(young)
    await until(() => again.frames.length > 0)
    assert.deepStrictEqual(again.frames, [`refused: ${reasonOf(Refusal.Version)}`])
  })
})
