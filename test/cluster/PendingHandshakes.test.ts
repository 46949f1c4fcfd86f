// Unproven connections to the cluster port displace each other, and a node can still connect.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { connect, type Socket } from "node:net"
import { PendingHandshakes } from "../../src/cluster/links/PendingHandshakes.ts"
import { LinkedNode, until } from "./LinkedNode.ts"

const nodes: Array<LinkedNode> = []
const strangers = new Set<Socket>()
afterEach(async () => {
  for (const socket of strangers) socket.removeAllListeners("close").destroy()
  strangers.clear()
  for (const node of nodes.splice(0)) await node.close()
})

describe("PendingHandshakes", () => {
  it("each network has its own limit, above which its oldest silent connection is closed", () => {
    const pending = new PendingHandshakes<string>(3, 100)
    for (const one of ["a1", "a2", "a3"]) assert.isUndefined(pending.add(one, "a", 0))
    assert.isUndefined(pending.add("b1", "b", 1_000))
    pending.spoke("a1")
    assert.strictEqual(pending.add("a4", "a", 1_000), "a2")
    pending.remove("a3")
    assert.isUndefined(pending.add("a5", "a", 1_000))
    for (const one of ["a4", "a5"]) pending.spoke(one)
    assert.strictEqual(pending.add("a6", "a", 2_000), "a1", "all have spoken: the oldest")
    assert.strictEqual(pending["slots"].size, 4)
  })

  it("a new connection has time to send its Hello, as long as others have slots", () => {
    const pending = new PendingHandshakes<number>(3, 6)
    for (let one = 1; one <= 6; one++) assert.isUndefined(pending.add(one, "a", one))
    assert.strictEqual(pending.add(7, "a", 7), 1)
    assert.strictEqual(pending.add(8, "b", 8), 2)
    assert.strictEqual(pending.add(9, "a", 1_000), 3)
    assert.strictEqual(pending["slots"].size, 6)
  })

  it("when all slots are taken, the network with the most connections loses its oldest", () => {
    const pending = new PendingHandshakes<string>(10, 6)
    for (const one of ["a1", "b1", "b2", "b3", "c1", "c2"]) assert.isUndefined(pending.add(one, one.slice(0, 1), 0))
    assert.strictEqual(pending.add("d1", "d", 0), "b1")
    assert.strictEqual(pending["slots"].size, 6)
  })
})

describe("300 silent connections of one address that are opened again and again", () => {
  it("do not keep out a node of the same address, and the log names the setting", async () => {
    const [a, b] = [await new LinkedNode("a").listen(), await new LinkedNode("b").listen()]
    nodes.push(a, b)
    let closed = 0
    let connected = 0
    const open = () => {
      const socket = connect(a.port, "127.0.0.1", () => connected++)
      strangers.add(socket)
      socket.on("error", () => {})
      socket.on("close", () => {
        strangers.delete(socket)
        closed++
        open()
      })
    }
    for (let count = 0; count < 100; count++) open()
    await until(() => connected >= 100)
    // These have had the time to speak and have not reached their time-out: the limit closes them.
    a.pass(600)
    for (let count = 0; count < 200; count++) open()
    await until(() => a.counters.cluster_handshakes_dropped_total > 0)
    a.live()
    await until(() => closed > 300)
    b.live().call(a)
    await until(() => a.seen.includes("up b v3") && b.seen.includes("up a v3"))
    const told = a.warnings.filter((line) => line.includes("cluster.max_handshakes_per_address is reached"))
    // A slow run also gets summaries, which count the repeats.
    assert.strictEqual(told.filter((line) => !line.includes('"times":')).length, 1)
  })
})
