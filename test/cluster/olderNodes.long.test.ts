// Nodes of releases before 0.3.0 are refused. OLDER names the executable of such a release.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { connectAsync } from "mqtt"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"
import { LinkedNode, type LinkedOptions, until } from "./LinkedNode.ts"

const way = "Upgrade all nodes to 0.3.0 first, or stop all nodes"
const nodes: Array<LinkedNode> = []
let farm: NodeFarm | undefined
afterEach(async () => {
  farm?.close()
  for (const node of nodes.splice(0)) await node.close()
})

const node = async (name: string, options: LinkedOptions = {}): Promise<LinkedNode> => {
  const made = await new LinkedNode(name, options).listen()
  nodes.push(made)
  return made
}

/** Its identity ends before the standing, as that of 0.2.0 does. */
const oldNode = async (options: LinkedOptions = {}): Promise<LinkedNode> => {
  const old = await node("old", options)
  const identify = old.links.identify.bind(old.links)
  old.links.identify = (role, socket) => ({ ...identify(role, socket), program: "0.2.0", standing: undefined })
  return old
}

const refusal = async (caller: LinkedNode, called: LinkedNode) => {
  caller.call(called)
  await until(() => caller.warnings.length > 0 && called.warnings.length > 0)
  assert.deepStrictEqual([caller.seen, called.seen], [[], []])
}

describe("a node before 0.3.0", () => {
  it.each(["old", "new"])("is refused when the %s node dials, and both logs name the way", async (dialer) => {
    const [old, young] = [await oldNode(), await node("new")]
    await (dialer === "old" ? refusal(old, young) : refusal(young, old))
    for (const { warnings } of [old, young]) {
      assert.include(warnings[0], `old runs 0.2.0, and a rolling upgrade needs 0.3.0. ${way}`)
    }
    assert.include(young.links.olderNodes.closedBecause, way)
  })

  it("is refused with protocol 1, also without a secret", async () => {
    const versions = { lowest: 1, highest: 1 }
    const [young, local] = [await node("new"), await node("local", { secrets: [] })]
    await refusal(await node("old", { versions }), young)
    await refusal(await node("old", { versions, secrets: [] }), local)
    for (const { warnings } of [young, local]) assert.include(warnings[0], way)
  })

  it("locks no client out if it lacks the secret", async () => {
    const young = await node("new")
    await refusal(await oldNode({ secrets: ["another"] }), young)
    assert.isEmpty(young.links.olderNodes.running)
  })

  it("is reported, but locks no client out, if it starts long after this node", async () => {
    const young = await node("new")
    await refusal(await oldNode({ epoch: young.now + 3_600_000 }), young)
    const { closedBecause, running } = young.links.olderNodes
    assert.deepStrictEqual([closedBecause, running.length], [undefined, 1])
  })

  it("counts no longer once it is upgraded", async () => {
    const young = await node("new")
    await refusal(await oldNode(), young)
    ;(await node("old")).call(young)
    await until(() => young.seen.length > 0)
    assert.isUndefined(young.links.olderNodes.closedBecause)
  })
})

const connect = ({ port }: ClusterNode) =>
  connectAsync({ host: "127.0.0.1", port, reconnectPeriod: 0 }, undefined, false)
const isServed = (at: ClusterNode) => connect(at).then((client) => client.endAsync().then(() => true), () => false)
const args = ["--set", "cluster.secret=s3cret"]

/** The node refuses clients and says why, until the old node has stopped. */
const isClosedUntil = async (young: ClusterNode, stop: () => Promise<void>) => {
  await young.logged("cluster: clients are refused", way)
  assert.isFalse(await isServed(young))
  assert.include((await young.ctlInProcess("cluster", "status")).stdout, way)
  await eventually("an alert", async () => (await young.ctlInProcess("alerts", "list")).stdout.includes(way))
  await stop()
  await eventually("clients are served", () => isServed(young))
}

describe("a new node beside an old one", () => {
  it("disconnects and refuses its clients while the old node runs", async () => {
    farm = new NodeFarm()
    const young = await farm.start("new@test", ...args)
    const client = await connect(young)
    const old = (await oldNode({ epoch: 1 })).live()
    old.links.dialer.add([{ host: "127.0.0.1", port: Number(young.address.split(":")[1]) }], old.now)
    await until(() => !client.connected)
    await isClosedUntil(young, () => old.close())
  })

  const older = process.env["OLDER"]
  for (const dialer of ["old", "new"]) {
    it(`does so with the executable OLDER when the ${dialer} node dials`, onlyIf(older !== undefined), async () => {
      const nodes = farm = new NodeFarm()
      const start = (name: string, ...more: ReadonlyArray<string>) => {
        nodes.executable = name === "old" ? older : undefined
        return nodes.start(`${name}@test`, ...args, ...more)
      }
      const first = await start(dialer === "old" ? "new" : "old")
      const second = await start(dialer, "--cluster", first.address)
      const [old, young] = dialer === "old" ? [second, first] : [first, second]
      await old.process.told(new RegExp(way))
      assert.isTrue(await isServed(old))
      await isClosedUntil(young, () => old.kill())
    })
  }
})
