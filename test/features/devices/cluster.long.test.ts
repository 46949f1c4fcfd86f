// A device is in the list of one node: after a move, a split, a restart and a leave.
import { Effect } from "effect"
import { expect, it, onTestFinished } from "vitest"
import { leave, login } from "../alerts/logins.ts"
import { ApiClient, withHttp } from "../../cluster/ApiClient.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"

const start = async (...names) => {
  const cluster = new BrokerCluster(withHttp)
  onTestFinished(() => cluster.stop())
  const holders = (clientId) =>
    [...cluster.nodes.values()].filter(({ broker }) => devicesOn(broker).find(clientId)).map(({ name }) => name).join()
  const isOnlyOn = (name, clientId = "meter") => until(`only ${name} has ${clientId}`, () => holders(clientId) === name)
  return { cluster, isOnlyOn, nodes: await cluster.start(...names) }
}

const visit = async (node, clientId = "meter", topic = "t") => {
  const client = await node.connect(5, { clientId })
  await client.publish(topic, "x", { qos: 1 })
  await leave(node, client)
}

it("a device that moves is listed once, with its first time and its last message", async () => {
  const { isOnlyOn, nodes: [a, b, c] } = await start("a", "b", "c")
  const api = new ApiClient(c.broker)
  await visit(a)
  const { firstSeenAt } = devicesOn(a.broker).find("meter")
  await b.connect(5, { clientId: "meter" })
  await isOnlyOn("b")
  await api.call("PUT", "/api/v1/devices/meter", { body: { display_name: "Boiler" } })
  await isOnlyOn("b")
  const { devices } = (await api.call("GET", "/api/v1/devices")).body
  expect(devices).toMatchObject([{ node: "b", state: "online", last_topic: "t" }])
  expect(Math.abs(devices[0].first_seen_at - firstSeenAt)).toBeLessThan(1_000)
  await a.connect(5, { clientId: "meter" })
  await isOnlyOn("a")
  const csv = await fetch(`${api.url}/api/v1/devices/export/csv`, {
    headers: { authorization: `Basic ${btoa("viewer:secret")}` }
  })
  expect(await csv.text()).toMatch(/^client_id,.*\r\nmeter,\w*,online,.*\r\n$/)
})

it("a named device moves to the node of its first connection, and a refusal finds it", async () => {
  const { isOnlyOn, nodes: [a, b] } = await start("a", "b")
  await new ApiClient(a.broker).call("PUT", "/api/v1/devices/meter", { body: { note: "new" } })
  await visit(b)
  await isOnlyOn("b")
  a.broker.services.log.history.recordByAddress("meter", "", { event: "refused", peer: "127.0.0.1:1", reason: "no" })
  await until("it is refused", () => devicesOn(b.broker).find("meter").isRefused)
})

it("the later connection wins after a split", async () => {
  const { cluster, isOnlyOn, nodes: [a, b] } = await start("a", "b")
  const heal = await cluster.part("a", "b")
  await visit(a, "to-b", "old")
  await visit(b, "to-a", "old")
  await until("time has passed", ((from) => () => performance.now() > from + 20)(performance.now()))
  await visit(b, "to-b", "new")
  await visit(a, "to-a", "new")
  await heal()
  await isOnlyOn("a", "to-a")
  await isOnlyOn("b", "to-b")
  expect(devicesOn(b.broker).find("to-b").record(0)).toMatchObject({ topic: "new", is_established: true })
})

it("a leave moves the devices, also the connected ones", async () => {
  const { cluster, isOnlyOn, nodes: [a] } = await start("a", "b")
  await a.connect(5, { clientId: "meter" })
  expect(await Effect.runPromise(a.broker.clusteredNode.leave([]))).toEqual([])
  await isOnlyOn("b")
  await cluster.kill("b")
  expect(devicesOn((await cluster.startOne("b")).broker).find("meter").isOnline).toBe(false)
})

it("a device that is known by its login moves with a new id, and leaves no row of a former one", async () => {
  const cluster = new BrokerCluster((all) => ({
    ...withHttp(all),
    authentication: { ...all.authentication, links: ["users"] }
  }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const api = new ApiClient(a.broker)
  const [{ password }] = (await api.call("POST", "/api/v1/users/generate", { body: { names: ["th-1"] } })).body.users
  await until("b has the user", () => b.broker.builtIn.users.size === 1)
  const connect = (node, id) => node.connect(5, login(id, "th-1", password))
  const lists = () =>
    [a, b].map(({ broker }) => [...devicesOn(broker).all()].flatMap((one) => one?.clientId ?? [])).join("|")
  await leave(a, await connect(a, "factory"))
  await api.call("PUT", "/api/v1/devices/th-1", { body: { display_name: "Freezer" } })
  const first = await connect(b, "factory")
  await until("only b has it", () => lists() === "|th-1")
  await connect(a, "random")
  await leave(b, first)
  await until("only a has it", () => lists() === "th-1|")
})

it("twins on two nodes flap, and their timeline moves with them", async () => {
  const { isOnlyOn, nodes: [a, b] } = await start("a", "b")
  const api = new ApiClient(a.broker)
  const get = async (path) => (await api.call("GET", `/api/v1/devices${path}`)).body
  await api.call("PUT", "/api/v1/devices/meter", { body: { note: "twin" } })
  await a.connect(5, { clientId: "lamp" })
  for (const node of [a, b, a, b, a, b]) {
    expect((await get("?status=flapping")).devices).toEqual([])
    await node.connect(5, { clientId: "meter" })
    await isOnlyOn(node.name)
  }
  expect(await get("?status=flapping")).toMatchObject({ devices: [{ cause: "taken_over" }], missing: [] })
  expect((await get("/status/counts")).counts).toMatchObject({ flapping: 1, online: 1 })
  const { devices: [first], next } = await get("?failures_first=true&limit=1")
  expect([first, ...(await get(`?failures_first=true&after=${next}`)).devices]).toMatchObject([{ client_id: "meter" }, {
    client_id: "lamp"
  }])
  const { changes } = (await get("/meter")).timeline
  expect(changes.filter(({ status }) => status === "online").length).toBeGreaterThanOrEqual(5)
  expect(changes[0].status).toBe("flapping")
})
