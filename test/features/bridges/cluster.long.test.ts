// A bridge of a cluster of real processes: one node runs it, and another one takes it over with its session.
import { afterEach, assert, describe, it } from "@effect/vitest"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { nothing } from "../../cluster/History.ts"
import { Publisher } from "../../product/crash/clients.ts"
import { eventually } from "../../support/eventually.ts"
import { BridgedCluster } from "./BridgedCluster.ts"

let cluster: BridgedCluster | undefined
afterEach((context) => {
  if (context.task.result?.state === "fail") {
    for (const { name, process } of cluster?.farm.nodes ?? []) console.error(`${name}\n${process.stderr.slice(-4_000)}`)
  }
  cluster?.close()
  cluster = undefined
})

describe("a bridge in a cluster", () => {
  it("runs on one node, which sends the messages of all nodes once and in order", async () => {
    const { nodes } = cluster = await BridgedCluster.start(3)
    const runner = await cluster.runner()
    await cluster.connect()
    await cluster.publish(50)
    assert.deepStrictEqual(await cluster.findings(), nothing)
    const connected = nodes.filter((node) => node.count("bridge connected", "bridge=far") > 0)
    assert.deepStrictEqual(connected, [runner])
  })

  it("moves to another node with what waits when its node stops", async () => {
    const { nodes } = cluster = await BridgedCluster.start(2)
    const runner = await cluster.runner()
    await cluster.connect()
    await cluster.publish(20)
    await cluster.killRemote()
    await cluster.publish(20)
    runner.process.signal("SIGTERM")
    await runner.process.ended
    await cluster.publish(20, cluster.living)
    await cluster.restartRemote()
    await cluster.runner(nodes.filter((node) => node !== runner))
    assert.deepStrictEqual(await cluster.findings(), nothing)
  })

  it("goes on at another node when its node is killed, and what waited there follows when it returns", async () => {
    const { nodes } = cluster = await BridgedCluster.start(3)
    const runner = await cluster.runner()
    const others = nodes.filter((node) => node !== runner)
    await cluster.connect()
    await cluster.publish(20)
    await cluster.killRemote()
    await cluster.publish(20)
    await runner.kill()
    await cluster.restartRemote()
    await cluster.runner(others)
    cluster.merged++
    await cluster.publish(20, cluster.living)
    await cluster.restart(runner)
    assert.deepStrictEqual(await cluster.findings(), nothing)
  })

  it("stays stopped in the whole cluster, also when its node is killed, until it is started on any node", async () => {
    const { nodes } = cluster = await BridgedCluster.start(2)
    const runner = await cluster.runner()
    const [other] = nodes.filter((node) => node !== runner)
    if (other === undefined) throw new Error("no other node")
    await cluster.connect()
    assert.strictEqual((await other.ctlInProcess("bridges", "stop", "far")).code, 0)
    await eventually(
      "a stopped bridge",
      async () => (await runner.ctlInProcess("bridges", "list")).stdout.includes("stopped")
    )
    await cluster.publish(5)
    await runner.kill()
    await other.logged("bridge: a node runs it", `node=${other.name}`)
    await cluster.publish(5, cluster.living)
    assert.strictEqual(other.count("bridge connected", "bridge=far"), 0)
    assert.strictEqual((await other.ctlInProcess("bridges", "start", "far")).code, 0)
    await cluster.runner([other])
    const late = new Publisher("late", 2)
    await late.connect(other.door)
    await cluster.publish(5, [late])
    assert.isTrue(await cluster.subscriber.seen([...late.acknowledged], 20_000))
    late.client?.drop()
  })

  it("runs on one worker of --workers 2", async () => {
    cluster = await BridgedCluster.start(0)
    // At a first start both workers can propose a client id. The bridge then reconnects once, with the older one.
    const node = await WorkerNode.start("--config", cluster.settings, "--set", "bridges.far.client_id=near")
    try {
      // A worker that is silent for 2 s at the start counts as absent, so both may begin. Then one of them yields.
      await eventually("one worker that runs the bridge for both", () => {
        const log = node.process.stderr
        const named = new Map(
          Array.from(log.matchAll(/a node runs it" worker=(\d) .*node=\S+-(\d)@/g), (m) => [m[1], m[2]])
        )
        const connected = [...log.matchAll(/bridge connected" worker=(\d)/g)].at(-1)?.[1]
        return connected !== undefined && named.get("1") === connected && named.get("2") === connected
      })
      const settled = node.process.stderr.length
      const publishers = Array.from({ length: 8 }, (_, index) => new Publisher(`w${index}`, 2))
      cluster.publishers.push(...publishers)
      for (const publisher of publishers) await publisher.connect(node.port)
      await cluster.publish(20)
      assert.deepStrictEqual(await cluster.findings(), nothing)
      assert.notMatch(node.process.stderr.slice(settled), /bridge connected|a node runs it/, node.process.stderr)
    } finally {
      node.close()
    }
  })
})
