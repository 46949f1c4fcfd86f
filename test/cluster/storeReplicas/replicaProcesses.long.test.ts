// What an operator sees of the replicas, with real nodes.
import { afterEach, assert, beforeEach, it } from "@effect/vitest"
import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { TestClient } from "../../support/TestClient.ts"
import { type ClusterNode, NodeFarm } from "../ClusterNode.ts"

let farm: NodeFarm
beforeEach(() => void (farm = new NodeFarm()))
afterEach(() => farm.close())

const replicasAt = async (node: ClusterNode): Promise<string> => {
  const { members } = JSON.parse((await node.ctlInProcess("cluster", "status", "--json")).stdout)
  return members.map(({ name, replica }) =>
    `${name[0]}${name.match(/-\d/)?.[0] ?? ""} ${replica?.state} ${replica?.holder[0]}`
  ).join(", ")
}

const shows = (node: ClusterNode, text: string) =>
  eventually(text, async () => await replicasAt(node) === text, { pauseMillis: 100 })

const foldersIn = (...names: ReadonlyArray<string>) => {
  const folder = join(farm.directory, ...names)
  return existsSync(folder) ? readdirSync(folder).map((name) => name.replace(/-\w+$/, "")).sort() : []
}

it("shows each replica, says what waits in that of a dead node, and lets its holder leave only when it is not needed", async () => {
  const httpPort = await freePort()
  const c = await farm.start("c@test")
  const b = await farm.start(
    "b@test",
    "--cluster",
    c.address,
    "--set",
    "http.enabled=true",
    "--set",
    `http.port=${httpPort}`
  )
  const sleeper = await (await TestClient.open(c.port, 5))
    .connect({ clientId: "meter", clean: false, properties: { sessionExpiryInterval: 1_000 } })
  await sleeper.subscribe("orders", 1)
  await sleeper.disconnect()
  const publisher = await (await TestClient.open(b.port, 5)).connect({})
  for (const payload of ["1", "2", "3"]) await publisher.publish("orders", payload, { qos: 1 })
  await shows(b, "b current c, c current b")
  assert.match((await b.ctlInProcess("cluster", "status")).stdout, /^c@test .* current on b@test$/m)
  const metrics = async () => await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
  assert.match(await metrics(), /^emqttd_cluster_replica_current\{holder="c@test".*\} 1$/m)

  await c.kill()
  await publisher.publish("orders", "4", { qos: 1 })
  await shows(b, "b absent c, c current b")
  assert.match(await metrics(), /^emqttd_cluster_replica_current\{holder="c@test".*\} 0$/m)
  const alerts = async () => (await b.ctlInProcess("alerts", "list", "--json")).stdout
  const waiting = "Its replica on b@test has 1 session and 3 queued messages. It was current"
  for (const text of [waiting, "replica_missing"]) await eventually(text, async () => (await alerts()).includes(text))
  assert.include(await alerts(), "emqttd ctl cluster remove c@test")

  const a = await farm.start("a@test", "--cluster", b.address)
  await a.linkedTo("b@test")
  const refused = await b.ctlInProcess("cluster", "leave")
  assert.strictEqual(refused.code, 1)
  assert.include(refused.stderr, "it has the replica of c@test, which is absent")
  publisher.drop()
})

it("a node leaves when the replica that it holds has a successor, and its own replica is deleted", async () => {
  const c = await farm.start("c@test")
  const b = await farm.start("b@test", "--cluster", c.address)
  await shows(b, "b current c, c current b")
  const a = await farm.start("a@test", "--cluster", b.address, "--cluster", c.address)
  await eventually("a has a replica", async () => (await replicasAt(c)).startsWith("a current"))
  assert.strictEqual((await b.ctlInProcess("cluster", "leave")).code, 0)
  assert.match(await replicasAt(c), /^a current c, (b .*, )?c current a$/)
  await eventually(
    "only two replicas are left",
    () => `${foldersIn("a@test", "replicas")} ${foldersIn("c@test", "replicas")}` === "c@test a@test"
  )
  assert.notInclude(a.process.stderr + c.process.stderr, "set aside")
})

it("each worker has a replica on another machine, and none is left behind when the node has one process again", async () => {
  const b = await farm.start("b@test")
  const flags = [
    "--port",
    `${await freePort()}`,
    "--cluster",
    b.address,
    "--cluster-listen",
    `127.0.0.1:${await freePort(2)}`
  ]
  const a = await farm.start("a@test", ...flags, "--workers", "2")
  await shows(b, "a-1 current b, a-2 current b, b current a")
  a.process.signal("SIGTERM")
  await a.process.ended
  await farm.start("a@test", ...flags)
  await shows(b, "a current b, b current a")
  await eventually("b holds one replica", () => `${foldersIn("b@test", "replicas")}` === "a@test")
  await eventually("a holds one replica", () => `${foldersIn("a@test", "replicas")}` === "b@test")
  assert.isEmpty([...foldersIn("a@test", "worker-2", "replicas"), ...foldersIn("b@test", "replicas-set-aside")])
})
