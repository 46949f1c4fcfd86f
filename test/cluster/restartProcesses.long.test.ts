// Real nodes with SQLite stop and start again, and their sleeping clients keep their sessions.
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { eventually } from "../support/eventually.ts"
import { TestClient } from "../support/TestClient.ts"
import { type ClusterNode, NodeFarm } from "./ClusterNode.ts"

const serverUnavailable = 0x88

let farm: NodeFarm
beforeEach(() => {
  farm = new NodeFarm()
})
afterEach(() => farm.close())

const start = async (name: string, ...others: ReadonlyArray<ClusterNode>): Promise<ClusterNode> => {
  const node = await farm.start(name, ...others.flatMap(({ address }) => ["--cluster", address]))
  for (const other of others) await Promise.all([node.linkedTo(other.name), other.linkedTo(name)])
  return node
}

const stop = async (node: ClusterNode, ...others: ReadonlyArray<ClusterNode>): Promise<void> => {
  const noticed = others.map((other) => other.next("cluster: link down", `node=${node.name}`))
  node.process.signal("SIGTERM")
  expect((await node.process.ended).code).toBe(0)
  await Promise.all(noticed)
}

const connect = async (node: ClusterNode, clientId: string): Promise<TestClient> =>
  (await TestClient.open(node.port, 5)).connect({ clientId, clean: false, properties: { sessionExpiryInterval: 1000 } })

const sleep = async (node: ClusterNode, clientId: string): Promise<void> => {
  const client = await connect(node, clientId)
  await client.subscribe("orders", 1)
  await client.disconnect()
}

/** Returns the reason code of a refusal, and otherwise whether the session is present. */
const responseTo = async (node: ClusterNode, clientId: string): Promise<number | boolean> => {
  const client = await TestClient.open(node.port, 5)
  client.sendConnect({ clientId, clean: false, properties: { sessionExpiryInterval: 1000 } })
  const { reasonCode, sessionPresent } = await client.receive("connack")
  client.drop()
  return reasonCode === 0 ? sessionPresent : reasonCode
}

describe("a planned restart", () => {
  it("of each node in turn refuses only the clients of that node, and keeps their sessions and messages", async () => {
    let a = await start("a@test")
    let b = await start("b@test", a)
    await sleep(a, "meter")
    await b.knowsRoutesOf(a)
    await stop(a, b)
    expect([await responseTo(b, "meter"), await responseTo(b, "newcomer")]).toEqual([serverUnavailable, false])
    await b.logged("connection refused", "client_id=meter .*a@test \\(cluster.restart_timeout\\)")
    await (await connect(b, "office")).publish("orders", "read", { qos: 1 })

    a = await start("a@test", b)
    const meter = await connect(b, "meter")
    expect(meter.connack.sessionPresent).toBe(true)
    await meter.receive("publish", { payload: "read" })
    await meter.disconnect()
    await stop(b, a)
    expect(await responseTo(a, "meter")).toBe(serverUnavailable)
    b = await start("b@test", a)
    expect(await responseTo(a, "meter")).toBe(true)
  })

  it("of all nodes keeps a client waiting until its member is removed", async () => {
    const a = await start("a@test")
    let b = await start("b@test", a)
    await sleep(a, "meter")
    await sleep(b, "valve")
    await stop(a, b)
    await stop(b)
    b = await start("b@test")
    expect(await responseTo(b, "meter")).toBe(serverUnavailable)
    expect((await b.ctlInProcess("cluster", "remove", "a@test", "--discard")).code).toBe(0)
    expect([await responseTo(b, "valve"), await responseTo(b, "meter")]).toEqual([true, false])
  })

  it("that takes too long gives the client a new session, which is counted and logged", async () => {
    farm.args = ["--set", "cluster.restart_timeout=500ms"]
    const a = await start("a@test")
    const b = await start("b@test", a)
    await sleep(a, "meter")
    await stop(a, b)
    await eventually("the client has a new session", async () => await responseTo(b, "meter") === false)
    await b.logged("cluster: client gets a new session, because a node is not back in time", "meter node=a@test")
    expect((await b.ctlInProcess("counters")).stdout).toMatch(/sessions_overdue_total +1\n/)
  })
})
