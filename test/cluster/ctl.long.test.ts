// `emqttd ctl cluster` with real nodes: status, join, leave and remove. Also a node that stops, and one in a minority.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import packageJson from "../../package.json" with { type: "json" }
import { TestClient } from "../support/TestClient.ts"
import { NodeFarm } from "./ClusterNode.ts"

let farm: NodeFarm
beforeEach(() => {
  farm = new NodeFarm()
})
afterEach(() => farm.close())

describe("emqttd ctl cluster", () => {
  it("says how to create a cluster on a node without one", async () => {
    const alone = await farm.start("a@test", "--set", "cluster.listen=", "--cluster-listen", "")
    const status = await alone.ctlInProcess("cluster", "status")
    assert.deepInclude(status, { code: 1, stdout: "" })
    assert.match(status.stderr, /this node is in no cluster. Start it with --cluster/)
  })

  it("join, status, leave, and join again", async () => {
    const [a, b] = [await farm.start("a@test"), await farm.start("b@test")]
    const wrong = await b.ctlInProcess("cluster", "join", "127.0.0.1:1")
    assert.deepInclude(wrong, { code: 1 })
    assert.match(wrong.stderr, /127\.0\.0\.1:1: .*ECONNREFUSED/)
    assert.match((await b.ctlInProcess("cluster", "join", b.address)).stderr, /that is this node itself/)
    const joined = await b.ctl("cluster", "join", a.address)
    assert.deepInclude(joined, { code: 0, stdout: "joined: a@test\n", stderr: "" })
    const status = await a.ctl("cluster", "status")
    assert.strictEqual(status.code, 0)
    assert.match(status.stdout, new RegExp(`^a@test +alive +\\S+Z +self +- +${a.address} +\\S+ +0 +0 bytes +\\S`, "m"))
    assert.match(
      status.stdout,
      new RegExp(`^b@test +alive +\\S+Z +up +\\S+Z +${b.address} +${packageJson.version} `, "m")
    )
    assert.match(status.stdout, /^majority +seen$/m)
    assert.match(status.stdout, /^secret +none: only nodes of this user on this machine can join$/m)
    assert.match(status.stdout, /^sessions +0 on this node, 0 moving$/m)
    const json = JSON.parse((await a.ctlInProcess("cluster", "status", "--json")).stdout)
    assert.deepInclude(json, { cluster: "emqttd", node: "a@test", state: "member", majority: true, secrets: 0 })
    assert.deepInclude(json, { minority: "serve", program: packageJson.version })
    assert.strictEqual(json.protocol.highest, 3)
    const [, other] = json.members
    assert.deepInclude(other, { name: "b@test", link: "up", link_fault: "", protocol: 3, program: packageJson.version })
    assert.isAtLeast(other.link_since, other.started)

    assert.deepInclude(await b.ctl("cluster", "leave"), { code: 0, stdout: "left the cluster\n" })
    await a.logged("cluster: member has left", "node=b@test")
    await a.logged("cluster: link down", "node=b@test")
    assert.notMatch((await a.ctlInProcess("cluster", "status")).stdout, /b@test/)
    assert.match((await b.ctlInProcess("cluster", "status")).stdout, /no longer a member/)
    assert.deepInclude(await b.ctlInProcess("cluster", "join", a.address), { code: 0 })
    await a.logged("cluster: member is alive", "node=b@test", 2)
  })

  it("a stopped node is dead at once, and only a dead one can be removed", async () => {
    const a = await farm.start("a@test")
    const b = await farm.start("b@test", "--cluster", a.address, "--set", "cluster.suspicion_timeout=10m")
    const c = await farm.start("c@test", "--cluster", a.address)
    await a.logged("cluster: link up", "node=b@test")
    await a.logged("cluster: link up", "node=c@test")
    const alive = await a.ctlInProcess("cluster", "remove", "b@test")
    assert.deepInclude(alive, { code: 1 })
    assert.match(alive.stderr, /b@test: this member is alive: only a dead member can be removed/)
    b.process.signal("SIGTERM")
    await a.logged("cluster: member is dead", "node=b@test")
    const removed = await a.ctlInProcess("cluster", "remove", "b@test")
    assert.deepInclude(removed, { code: 0 })
    assert.match(removed.stdout, /^removed: b@test\n[^]*messages kept for it: 0\n$/)
    await c.logged("cluster: member has left", "node=b@test")
    assert.notMatch(a.process.stderr, /member is suspect/)
  })

  it(`minority = "refuse": who sees no more than half takes no new client until it sees more`, async () => {
    const a = await farm.start("a@test", "--set", "cluster.minority=refuse")
    const b = await farm.start("b@test", "--cluster", a.address)
    await a.logged("cluster: link up", "node=b@test")
    const before = await (await TestClient.open(a.port, 5)).connect({ clientId: "before" })
    await b.kill()
    await a.logged("cluster: member is dead", "node=b@test")
    const alone = await a.ctl("cluster", "status")
    assert.strictEqual(alone.code, 1)
    assert.match(alone.stdout, /^majority +NOT seen: .*, and refuses new clients$/m)
    assert.match(alone.stdout, /^no link +b@test: \S.*ECONNREFUSED/m)
    assert.match(alone.stdout, /^b@test +dead +\S+Z +down +\S+Z /m)
    const refused = await TestClient.open(a.port, 5)
    refused.send({ cmd: "connect", clientId: "after", clean: true, keepalive: 60, protocolVersion: 5 })
    await refused.receive("connack", { reasonCode: 0x88 })
    await before.ping()
    await farm.start("b@test", "--cluster-listen", b.address)
    await a.logged("cluster: member is alive", "node=b@test", 2)
    await a.logged("cluster: more than half of the members are seen again", "")
    const after = await (await TestClient.open(a.port, 5)).connect({ clientId: "after" })
    await after.disconnect()
    await before.disconnect()
  })

  it("a node that has restarted alone reports no majority", async () => {
    const a = await farm.start("a@test")
    const b = await farm.start("b@test", "--cluster", a.address)
    await a.logged("cluster: link up", "node=b@test")
    const sleeper = await (await TestClient.open(b.port, 4)).connect({ clientId: "sleeper", clean: false })
    await sleeper.subscribe("data", 1)
    await b.kill()
    // The PUBACK waits for a commit, so the store then has the member.
    const publisher = await (await TestClient.open(a.port, 5)).connect({ clientId: "publisher" })
    await publisher.publish("data", "1", { qos: 1 })
    await a.kill()
    const again = await farm.start("a@test")
    assert.match((await again.ctl("cluster", "status")).stdout, /^majority +NOT seen/m)
  })
})
