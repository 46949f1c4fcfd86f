// A relay between two nodes does not know their secret. It can neither read nor change frames, nor force the older,
// unprotected protocol.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { FrameKind } from "../../src/cluster/Bus.ts"
import { LinkedNode, type LinkedOptions, until } from "./LinkedNode.ts"
import { type Meddling, Relay, type RelayedFrame } from "./Relay.ts"

const nodes: Array<LinkedNode> = []
const relays: Array<Relay> = []
afterEach(async () => {
  for (const relay of relays.splice(0)) relay.close()
  for (const node of nodes.splice(0)) await node.close()
})

/** `a` accepts, `b` calls it by way of the relay. */
const apart = async (meddle: Meddling, options: LinkedOptions = {}) => {
  const [a, b] = [await new LinkedNode("a", options).listen(), await new LinkedNode("b", options).listen()]
  nodes.push(a, b)
  const relay = new Relay(a.port, meddle)
  relays.push(relay)
  await until(() => relay.port > 0)
  b.links.dialer.add([{ host: "127.0.0.1", port: relay.port }], b.now)
  b.pass(100)
  return { a, b, relay }
}

const isUp = (node: LinkedNode): boolean => node.seen.some((line) => line.startsWith("up"))
const message = Buffer.from("a message that nobody else reads")

describe("an attacker on the path between two nodes", () => {
  it("cannot read what they send", async () => {
    const { a, b, relay } = await apart((frame) => [frame])
    await until(() => isUp(a) && isUp(b))
    a.links.send("b", FrameKind.Messages, message)
    b.links.send("a", FrameKind.Messages, message)
    await until(() => a.seen.includes(`b: ${message}`) && b.seen.includes(`a: ${message}`))
    const after = relay.seen.filter(({ kind }) => kind > FrameKind.Welcome)
    assert.isAtLeast(after.length, 2)
    for (const { body, kind } of after) {
      assert.strictEqual(kind, FrameKind.Sealed)
      assert.isFalse(body.includes(message))
    }
  })

  const added: RelayedFrame = { kind: FrameKind.Messages, body: Buffer.from("added") }
  const meddlings: ReadonlyArray<readonly [string, (frame: RelayedFrame) => ReadonlyArray<RelayedFrame>]> = [
    ["adds a frame", (frame) => [frame, added]],
    ["adds a frame and calls it sealed", (frame) => [frame, { kind: FrameKind.Sealed, body: added.body }]],
    ["sends a record twice", (frame) => [frame, frame]],
    ["changes one bit", ({ body, kind }) => {
      const changed = Buffer.from(body)
      changed.writeUInt8(changed.readUInt8(3) ^ 1, 3)
      return [{ kind, body: changed }]
    }],
    ["cuts off the last byte", ({ body, kind }) => [{ kind, body: body.subarray(0, -1) }]]
  ]
  for (const [what, meddle] of meddlings) {
    it(`${what}: the link is closed, and no part gets the frame`, async () => {
      let isMeddling = false
      const { a, b } = await apart((frame, direction) =>
        isMeddling && direction === "to the acceptor" ? meddle(frame) : [frame]
      )
      await until(() => isUp(a) && isUp(b))
      isMeddling = true
      b.links.send("a", FrameKind.Messages, message)
      await until(() => a.seen.includes("down b"))
      assert.includeMembers(["up b v3", `b: ${message}`, "down b"], a.seen)
      assert.strictEqual(a.counters.cluster_frames_bad_total, 1)
    })
  }

  it("omits a record: the next one closes the link", async () => {
    let left = 0
    const { a, b } = await apart((frame, direction) =>
      frame.kind === FrameKind.Sealed && direction === "to the acceptor" && left++ === 0 ? [] : [frame]
    )
    await until(() => isUp(a) && isUp(b))
    b.links.send("a", FrameKind.Messages, Buffer.from("left out"))
    await until(() => left === 1)
    b.links.send("a", FrameKind.Messages, message)
    await until(() => a.seen.includes("down b"))
    assert.deepStrictEqual(a.seen, ["up b v3", "down b"])
  })

  const speaksBoth = { versions: { lowest: 1, highest: 2 } }
  /** Magic, lowest version, highest version. */
  const onlyVersion1 = (frame: RelayedFrame, at: number): ReadonlyArray<RelayedFrame> => {
    const body = Buffer.from(frame.body)
    body.writeUInt16BE(1, at + 6)
    return [{ kind: frame.kind, body }]
  }
  it.each([["Hello", FrameKind.Hello, 0], ["Challenge", FrameKind.Challenge, 4]] as const)(
    "writes version 1 into the %s of two nodes that speak both: they refuse each other",
    async (_, kind, at) => {
      const { a, b } = await apart((frame) => frame.kind === kind ? onlyVersion1(frame, at) : [frame], speaksBoth)
      await until(() => b.logged.length > 0)
      assert.match(b.logged.join(), /^cluster: node refused .*different cluster secret/)
      assert.deepStrictEqual([a.seen, b.seen], [[], []])
    }
  )

  it("a handshake that is delayed until the secret changes admits no node", async () => {
    let isChanged = false
    const { a, b } = await apart((frame) => {
      if (frame.kind === FrameKind.Proof) {
        a.links.useSecrets(["the next secret"])
        isChanged = true
      }
      return [frame]
    })
    await until(() => isChanged && a.links.handshakes + b.links.handshakes === 0)
    assert.deepStrictEqual([a.seen, b.seen], [[], []])
  })
})
