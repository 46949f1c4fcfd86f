// The traffic of a device adds up over the nodes, and no move counts it twice.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { trafficOn } from "../../../../src/features/devices/traffic/TrafficService.ts"
import { BrokerCluster, until } from "../../../cluster/BrokerCluster.ts"
import { eventually } from "../../../support/eventually.ts"
import { ok } from "../../tenants/removalSupport.ts"
import { messagesOf, storedKeys, visit } from "./support.ts"

const start = async (names, change?) => {
  const cluster = new BrokerCluster(change)
  onTestFinished(() => cluster.stop())
  return { cluster, nodes: await cluster.start(...names) }
}

const save = ({ broker }) => Effect.runPromise(trafficOn(broker).round(trafficOn(broker).day))

it("adds up a device that changes nodes, names an absent node, and keeps all when a node leaves", async () => {
  const { cluster, nodes: [a, b, c] } = await start(["a", "b", "c"])
  for (const node of [a, a, b, c, a]) await visit(node, "meter")
  await save(a)
  await (await a.connect(4, { clientId: "meter" })).publish("t", "1", { qos: 1 })
  expect(await messagesOf(b)).toBe(6)
  await (await a.connect(4, { clientId: "meter" })).publish("t", "1", { qos: 1 })
  expect(await Effect.runPromise(a.broker.clusteredNode.leave([]))).toEqual([])
  expect(await storedKeys(a)).toEqual([])
  await cluster.kill("a")
  await eventually("nobody is missing", async () => (await ok(b, "GET /traffic")).missing.length === 0)
  expect(await messagesOf(b)).toBe(7)
  await cluster.kill("c")
  expect((await ok(b, "GET /traffic")).missing).toMatchObject([{ node: "c" }])
})

it("a move that is interrupted and repeated counts nothing twice", async () => {
  const { nodes: [a, b] } = await start(["a", "b"])
  const give = (records) => trafficOn(b.broker).moveIn(records)
  await visit(a, "meter")
  await Effect.runPromiseExit(
    trafficOn(a.broker).moveOut((records) => Effect.andThen(give(records), Effect.fail("cut")))
  )
  expect([(await storedKeys(a)).length, (await storedKeys(b)).length]).toEqual([2, 1])
  expect(await messagesOf(a)).toBe(1)
  await visit(b, "meter")
  await visit(b, "meter")
  await save(b)
  await Effect.runPromise(trafficOn(a.broker).moveOut(give))
  expect(await messagesOf(a)).toBe(3)
})

it("the removal of a device or its user deletes its traffic on all nodes", async () => {
  const withUsers = (all) => ({ ...all, authentication: { ...all.authentication, links: ["users"] } })
  const { nodes: [a, b] } = await start(["a", "b"], withUsers)
  const { users } = await ok(a, "POST /users/generate", { names: ["meter", "pump"] })
  await until("b has the users", () => b.broker.builtIn.users.size === 2)
  for (const { name, password } of users) {
    for (const node of [a, a, b, b]) await visit(node, name, 1, { username: name, password: Buffer.from(password) })
  }
  await eventually("only b lists them", async () => (await ok(a, "GET /devices")).total === 2)
  await Promise.all([a, b].map(save))
  await ok(a, "DELETE /devices/meter")
  await eventually("it is deleted", async () => await messagesOf(a) === 0)
  expect(await messagesOf(a, "pump")).toBe(4)
  await ok(a, "DELETE /user-removal?name=pump&confirm=pump")
  await eventually("it is swept", async () => await messagesOf(a, "pump") === 0)
})
