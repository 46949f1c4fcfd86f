// A node with several workers is in a cluster with another node. `emqttd ctl cluster` acts on all its workers.
// FORMER names the executable of the former release, for the mixed cluster.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { until, WorkerNode } from "../cli/WorkerNode.ts"
import { skipUnless } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { NodeFarm } from "./ClusterNode.ts"
import { nothing } from "./History.ts"
import { WorkerLoad } from "./WorkerLoad.ts"

let farm = new NodeFarm()
let node: WorkerNode | undefined
let load = new WorkerLoad()
beforeEach(() => {
  farm = new NodeFarm()
})
afterEach(() => {
  load.close()
  load = new WorkerLoad()
  node?.close()
  farm.close()
})

describe("a node of two workers in a cluster", () => {
  it("leaves under load: its clients go on at the other machine, and nothing that was acknowledged is lost", async () => {
    const other = await farm.start("other@test", "--set", "queue.capacity=1000000")
    node = await WorkerNode.start(
      ...["--node-name", "n@test", "--cluster-listen", `127.0.0.1:${await freePort(2)}`, "--cluster", other.address],
      ...["--set", "cluster.max_backoff=500ms", "--set", "queue.capacity=1000000"]
    )
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: link up", `node=${name}`)
    await load.begin(node)
    await load.progress(200)
    load.port = other.port
    assert.deepInclude(await node.ctlInProcess("cluster", "leave"), {
      code: 0,
      stdout: "left the cluster\n",
      stderr: ""
    })
    await load.progress(200)
    assert.deepStrictEqual(await load.findings(), nothing)
    assert.strictEqual((await node.status()).sessions, 0)
  })

  it("works with the workers of the former release: messages, wills and sessions cross in both directions", async (context) => {
    const executable = process.env["FORMER"]
    skipUnless(context, executable !== undefined, "FORMER names no executable")
    const flags = ["queue.capacity=1000000", "http.enabled=false"].flatMap((setting) => ["--set", setting])
    const address = `127.0.0.1:${await freePort(2)}`
    const former = await WorkerNode.beginWith(executable, "--node-name", "o@one", "--cluster-listen", address, ...flags)
    context.onTestFinished(() => former.close())
    await former.process.told(/all workers are ready/)
    const current = node = await WorkerNode.start(
      ...["--node-name", "n@two", "--cluster-listen", `127.0.0.1:${await freePort(2)}`, "--cluster", address, ...flags]
    )
    for (const { process } of [former, current]) await process.told(/(?:cluster: link up[^]*){6}/)
    await load.begin(former, current)
    for (const [from, to] of [[current, former], [former, current]]) {
      await load.progress(500)
      const topic = `status/${to.port}`
      const watcher = await to.connect(`watcher-${to.port}`)
      await watcher.subscribe(topic, 0)
      const device = await from.connect(`device-${to.port}`, { will: { topic, payload: "offline", qos: 1 } })
      let hasRoute = false
      const first = watcher.receive("publish").finally(() => hasRoute = true)
      await until(() => device.publish(topic, "probe", { qos: 1 }).then(() => hasRoute))
      await first
      await device.publish(topic, "online", { qos: 1 })
      device.drop()
      const statuses: Array<string> = []
      while (statuses.at(-1) !== "offline") statuses.push(String((await watcher.receive("publish")).payload))
      assert.deepStrictEqual(statuses.filter((one) => one !== "probe"), ["online", "offline"])
      load.port = to.port
      for (const { client } of load.subscribers) client.drop()
    }
    await load.progress(500)
    assert.deepStrictEqual(await load.findings(), nothing)
    assert.deepStrictEqual(load.subscribers.map(({ losses }) => losses), [0, 0, 0, 0])
  })

  it("a ctl command that changes something covers the cluster, or names the members that it leaves out", async () => {
    const flags = ["--set", "delayed.enabled=true", "--set", "cluster.max_backoff=500ms"]
    const other = await farm.start("other@test", ...flags)
    node = await WorkerNode.start(
      ...["--node-name", "n@test", "--cluster-listen", `127.0.0.1:${await freePort(2)}`, "--cluster", other.address],
      ...flags
    )
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: member is alive", `node=${name}`)
    for (const [here, there, leftOut] of [[other, node, "n-1@test, n-2@test"], [node, other, "other@test"]]) {
      const near = await (await TestClient.open(here.port, 5)).connect()
      const far = await (await TestClient.open(there.port, 5)).connect({ clientId: "far" })
      for (const client of [near, far]) await client.publish("$delayed/600/a", "x", { qos: 1 })
      // Each process loads this part of the API at its first request. On a busy machine, that outlasts the time-out.
      await until(async () => (await here.ctlInProcess("delayed", "cancel", "--topic", "none")).stderr === "")
      const cancelled = await here.ctlInProcess("delayed", "cancel", "--topic", "#", "--json")
      assert.deepStrictEqual([cancelled.stderr, JSON.parse(cancelled.stdout || "{}").cancelled], ["", 2])
      assert.deepInclude(await here.ctlInProcess("clients", "kick", "far"), { code: 0, stderr: "" })
      await far.expectRefused(0x98)
      assert.deepInclude(await here.ctlInProcess("log", "level", "info"), {
        code: 0,
        stderr: `emqttd: this command covers one node, and leaves out ${leftOut}\n`
      })
    }
    await other.kill()
    assert.match((await node.ctlInProcess("delayed", "cancel", "--topic", "#")).stderr, /other@test has not responded/)
  })

  it("leaves whole: every session goes to another machine; joins whole; when it is dead it is removed whole", async () => {
    const other = await farm.start("other@test")
    const listen = `127.0.0.1:${await freePort(2)}`
    const started = node = await WorkerNode.start(
      ...["--node-name", "n@test", "--cluster-listen", listen, "--cluster", other.address],
      ...["--set", "cluster.max_backoff=500ms", "--set", "cluster.suspicion_timeout=1s"]
    )
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: link up", `node=${name}`)
    const clients = await started.spread((id) => started.durable(id))
    for (const client of clients) client.drop()
    const status = await started.ctlInProcess("cluster", "status")
    assert.strictEqual(status.code, 0)
    assert.match(status.stdout, /^node +n-1@test at \S+, a member\n +n-2@test at \S+, a member$/m)
    assert.match(status.stdout, /^n-1@test +alive +\S+Z +self /m)
    assert.match(status.stdout, /^other@test +alive +\S+Z +up /m)

    assert.deepInclude(await started.ctlInProcess("cluster", "leave"), {
      code: 0,
      stdout: "left the cluster\n",
      stderr: ""
    })
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: member has left", `node=${name}`)
    const left = JSON.parse((await other.ctlInProcess("cluster", "status", "--json")).stdout)
    assert.deepStrictEqual(left.members.map(({ name }: { name: string }) => name), ["other@test"])
    assert.strictEqual(JSON.parse((await other.ctlInProcess("status", "--json")).stdout).sessions, clients.length)
    assert.strictEqual((await started.status()).sessions, 0)
    assert.match(
      (await started.ctlInProcess("cluster", "status")).stdout,
      /n-1@test .*no longer a member.*\n.*n-2@test .*no longer a member/
    )

    assert.deepInclude(await started.ctlInProcess("cluster", "join", other.address), {
      code: 0,
      stdout: "joined: other@test\n"
    })
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: member is alive", `node=${name}`, 2)
    // The workers link to each other again too.
    await eventually(
      "a linked second worker",
      async () => /^n-2@test +alive +\S+Z +self /m.test((await started.ctlInProcess("cluster", "status")).stdout)
    )

    const early = await other.ctlInProcess("cluster", "remove", "n@test")
    assert.deepInclude(early, { code: 1 })
    assert.match(early.stderr, /n-1@test: this member is alive/)
    started.process.signal("SIGTERM")
    for (const name of ["n-1@test", "n-2@test"]) await other.logged("cluster: member is dead", `node=${name}`)
    const removed = await other.ctlInProcess("cluster", "remove", "n@test")
    assert.deepInclude(removed, { code: 0 })
    assert.match(removed.stdout, /^removed: n-1@test\nremoved: n-2@test\n[^]*messages kept for it: 0\n$/)
    assert.notMatch((await other.ctlInProcess("cluster", "status")).stdout, /n-\d@test/)
  })
})
