// The version of a cluster with the executables of other releases. FORMER names that of the last release, and OLDER
// that of the release before it.
import { afterEach, assert, beforeEach, describe, it } from "vitest"
import { onlyIf } from "../support/applicable.ts"
import { eventually } from "../support/eventually.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"

const [former, older] = [process.env["FORMER"], process.env["OLDER"]]
const current = undefined
const newSetting = ["config", "set", "authentication.recheck_interval=1m"]

let farm: NodeFarm
beforeEach(() => void (farm = new NodeFarm()))
afterEach(() => farm.close())

const start = (name: string, executable: string | undefined, ...args: ReadonlyArray<string>) => {
  farm.executable = executable
  return farm.start(`${name}@t`, "--set", "cluster.secret=s3cret", ...args)
}
const stop = async ({ process }: ClusterNode) => {
  process.signal("SIGTERM")
  await process.ended
}
const succeeds = async (node: ClusterNode, ...args: ReadonlyArray<string>) => {
  const { code, stderr, stdout } = await node.ctl(...args)
  assert.strictEqual(code, 0, stderr)
  return stdout
}
const shows = (node: ClusterNode, line: RegExp) =>
  eventually(`the status has ${line}`, async () => line.test((await node.ctl("cluster", "status")).stdout))

describe("a cluster of the last release", { ...onlyIf(former !== undefined), timeout: 120_000 }, () => {
  it("takes a new node, refuses new settings until its upgrade, and its old nodes after that", async () => {
    const a = await start("a", former)
    // The old node asks a peer for these features.
    await succeeds(a, "tenants", "add", "acme")
    await succeeds(a, "config", "set", "quotas.byte_rate=1000", 'receipts.verified_topics=["v/#"]')
    const b = await start("b", current, "--cluster", a.address)
    await shows(b, /^version +2; it rises to 3 when .*: a@t$/m)
    assert.notInclude(await succeeds(b, "cluster", "status"), "queue.capacity")
    const { code, stderr } = await b.ctl(...newSetting)
    assert.match(`${code} ${stderr}`, /^1 .*needs version 3 of the cluster. Upgrade and start a@t/)

    await stop(a)
    await shows(b, /^version +2; .*: a@t$/m)
    const upgraded = await start("a", current, "--cluster", b.address)
    for (const node of [upgraded, b]) await shows(node, /^version +3$/m)
    await succeeds(b, ...newSetting)

    const late = await start("c", former, "--cluster", b.address)
    const why = "risen to version 3.* Upgrade c@t"
    await Promise.all([b.logged("cluster: node refused", why), late.logged("cluster: refused by a node", why)])
    for (const node of [b, late]) await shows(node, new RegExp(`^refused .*${why}`, "m"))
    assert.strictEqual(late.count("cluster: link up", ""), 0)
  })

  it("lets a node go back until the version rises, and migrates the stores then", async () => {
    const durable = async ({ port }: ClusterNode) =>
      (await TestClient.open(port, 5))
        .connect({ clientId: "meter", clean: false, properties: { sessionExpiryInterval: 1_000 } })
    const a = await start("a", former)
    const restart = async (node: ClusterNode, executable: string | undefined) => {
      await stop(node)
      const next = await start("b", executable, "--cluster", a.address)
      await Promise.all([next.linkedTo("a@t"), a.linkedTo("b@t")])
      return next
    }
    const sleepOn = async (node: ClusterNode, payload: string) => {
      const client = await durable(node)
      await client.subscribe("t", 2)
      await client.disconnect()
      await a.knowsRoutesOf(node)
      await (await (await TestClient.open(a.port, 5)).connect()).publish("t", payload, { qos: 2 })
    }
    let b = await restart(await start("b", former, "--cluster", a.address), current)
    await sleepOn(b, "stored by the new release")
    b = await restart(b, former)
    const back = await durable(b)
    await back.acknowledge(await back.receive("publish", { payload: Buffer.from("stored by the new release") }))
    await back.disconnect()
    await sleepOn(b, "stored by the last release")
    b = await restart(b, current)
    assert.strictEqual(b.count("store: migrated", ""), 0)

    await stop(a)
    const upgraded = await start("a", current, "--cluster", b.address)
    for (const node of [upgraded, b]) await node.logged("store: migrated", "to_version=4")
    await (await durable(upgraded)).receive("publish", { payload: Buffer.from("stored by the last release") })
  })

  it("gives a user the session without a user, and disconnects it when a new node deletes it", async () => {
    const settings = [
      "authentication.links=users,anonymous",
      "access.anonymous=anywhere",
      "authentication.takeover=same_user"
    ]
      .flatMap((one) => ["--set", one])
    const a = await start("a", former, ...settings)
    const b = await start("b", current, "--cluster", a.address, ...settings)
    const password = (await succeeds(b, "users", "add", "ann", "--generate")).trim().split(":")[1]
    await eventually("a has the user", async () => (await succeeds(a, "users", "list")).includes("ann"))
    const connect = async ({ port }: ClusterNode, login = {}) =>
      (await TestClient.open(port, 5)).connect({
        clientId: "meter",
        clean: false,
        properties: { sessionExpiryInterval: 100 },
        ...login
      })
    await connect(a)
    assert.isTrue((await connect(b, { username: "ann", password })).connack.sessionPresent)
    // Until then, the old node judges a CONNECT by its copy, which has no user.
    await shows(a, /^sessions +0 on this node, 0 moving/m)
    const client = await connect(a, { username: "ann", password })
    await succeeds(b, "users", "delete", "ann")
    await client.expectRefused(0x98)
  })

  it("takes a node with workers that has run alone, and rises when all workers are upgraded", async () => {
    const [listenA, listenB] = [`127.0.0.1:${await freePort(2)}`, `127.0.0.1:${await freePort(2)}`]
    const startWorkers = async (name: string, executable: string | undefined, ...args: ReadonlyArray<string>) => {
      const node = await start(name, executable, "--workers", "2", "--port", String(await freePort()), ...args)
      await node.process.told(/all workers are ready/)
      return node
    }
    await stop(await startWorkers("b", current, "--cluster-listen", listenB))
    const b = await startWorkers("b", current, "--cluster-listen", listenB, "--cluster", listenA)
    const a = await startWorkers("a", former, "--cluster-listen", listenA)
    await shows(b, /^version +2; .*: a-1@t, a-2@t$/m)
    await stop(a)
    const upgraded = await startWorkers("a", current, "--cluster-listen", listenA)
    for (const node of [upgraded, b]) await node.logged("cluster: version has risen", "version=3", 2)
  })
})

it("a node of the release before the last gets no link, and both say why", onlyIf(older !== undefined), async () => {
  const old = await start("old", older)
  const young = await start("new", current, "--cluster", old.address)
  const why = "old@t runs 0.4.0, and a rolling upgrade needs 0.5.0"
  await Promise.all([young.logged("cluster: node refused", why), old.logged("cluster: refused by a node", why)])
  await shows(young, new RegExp(`^refused .*${why}`, "m"))
  assert.strictEqual(young.count("cluster: link up", ""), 0)
})
