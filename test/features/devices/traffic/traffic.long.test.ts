// The traffic of connections and devices on one node: what counts, what the store keeps, and its limits.
import { Effect } from "effect"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { requestHttpSocket } from "../../../../src/broker/http/requestHttpSocket.ts"
import { openMemory } from "../../../../src/store/MemoryEngine.ts"
import { trafficKind } from "../../../../src/store/StoredState.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { engineWith } from "../../../support/engineWith.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { startInnerBroker, startInnerBrokerWithoutStore } from "../../../support/innerBroker.ts"
import { leave } from "../../alerts/logins.ts"
import { addCustomer, call, ok } from "../../tenants/removalSupport.ts"
import { loginOf } from "../../tenants/support.ts"
import { beginMonth, day, messages, messagesOf, pass, rows, storedKeys, visit } from "./support.ts"

const ready = async (starting) => {
  const node = await starting
  onTestFinished(() => node.stop())
  await beginMonth(node)
  return node
}
const start = (toml = "", openEngine?) => ready(startInnerBroker(fromToml(toml), openEngine))
const durable = () => ready(new DurableBroker(fromToml("http.enabled = false\nlisteners.ws.enabled = false")).start())
const withAnonymous = `access.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`
const stay = (node, clientId) => node.connect(4, { clientId, keepalive: 0 })

it("counts each byte of a connection once, and ranks one large message above many small ones", async () => {
  const node = await start()
  const [camera, meter] = [await stay(node, "camera"), await stay(node, "meter")]
  await meter.subscribe("t", 0)
  await camera.publish("t", "x".repeat(100_000), { qos: 1 })
  await meter.receive("publish")
  for (let left = 3; left > 0; left--) await meter.publish("u", "1", { qos: 1 })
  await meter.ping()
  const counts = [
    // CONNECT and PUBLISH. CONNACK and PUBACK.
    { client_id: "camera", bytes_in: 20 + 100_009, bytes_out: 4 + 4, messages_in: 1, messages_out: 0 },
    // CONNECT, SUBSCRIBE, PUBLISH and PINGREQ. CONNACK, SUBACK, PUBLISH, PUBACK and PINGRESP.
    {
      client_id: "meter",
      bytes_in: 19 + 8 + 24 + 2,
      bytes_out: 4 + 5 + 100_007 + 12 + 2,
      messages_in: 3,
      messages_out: 1
    }
  ]
  for (const [sort, expected] of [["bytes_in", counts], ["bytes", counts.toReversed()]]) {
    expect(await rows(node, `sort=${sort}`)).toMatchObject(expected)
    expect((await ok(node, `GET /clients?sort=${sort}&order=desc`)).clients).toMatchObject(expected)
  }
  await leave(node, camera)
  const { days, months } = await ok(node, "GET /traffic/camera")
  expect([days, months]).toMatchObject([[{ bytes_in: 100_031 }], [{ bytes_in: 100_031, messages_in: 1 }]])
  expect(await storedKeys(node)).toEqual([])
})

it("splits a long connection at the end of a day, and counts beyond 2^32", async () => {
  const node = await start()
  const client = await stay(node, "meter")
  node.connection("meter").chunks.bytesReceived += 2 ** 40
  await pass(node, day)
  for (let left = 2; left > 0; left--) {
    await client.publish("t", "1", { qos: 1 })
    await pass(node)
  }
  const { days, months } = await ok(node, "GET /traffic/meter")
  expect(days).toMatchObject([{ bytes_in: 16, messages_in: 2 }, { bytes_in: 2 ** 40 + 19, messages_in: 0 }])
  expect(months).toMatchObject([{ bytes_in: 2 ** 40 + 35, messages_in: 2 }])
  expect(await rows(node, `period=${days[0].period}`)).toMatchObject([{ bytes_in: 16 }])
  expect(await storedKeys(node)).toHaveLength(3)
  for (const period of ["2026-13", "2026-02-30", "x", ""]) {
    expect((await call(node, `GET /traffic?period=${period}`)).status).toBe(400)
  }
})

it("keeps all through a stop, and the last round through a crash", async () => {
  const node = await durable()
  const counts = () => Promise.all(["once", "meter"].map((clientId) => messagesOf(node, clientId)))
  await visit(node, "once")
  await (await stay(node, "meter")).publish("t", "1", { qos: 1 })
  await node.restart()
  expect(await counts()).toEqual([1, 1])
  await pass(node)
  await visit(node, "meter")
  await pass(node)
  await visit(node, "meter")
  await node.crash()
  expect(await counts()).toEqual([1, 2])
})

it("commits once an hour while devices ping, and not at all while they are silent", async () => {
  let commits = 0
  const counting = Effect.map(openMemory, (engine) =>
    engineWith(engine, {
      commit: (changes, at) => {
        if (changes.records.some(({ kind }) => kind === trafficKind)) commits++
        return engine.commit(changes, at)
      }
    }))
  const node = await start("", counting)
  const clients = await Promise.all(["a", "b", "c"].map((clientId) => stay(node, clientId)))
  for (let hours = 0; hours < 5; hours++) {
    if (hours < 3) await Promise.all(clients.map((client) => client.ping()))
    await rows(node)
    node.broker.monitor.round()
    await pass(node)
  }
  expect(commits).toBe(3)
})

it("waits in memory while the store is full", async () => {
  const node = await start()
  const { admission } = node.broker.journal
  Object.defineProperty(admission, "takesBulkRecords", { value: false, configurable: true })
  await (await stay(node, "meter")).publish("t", "1", { qos: 1 })
  await pass(node, day)
  expect([await messages(node), await storedKeys(node)]).toEqual([{ meter: 1 }, []])
  delete admission.takesBulkRecords
  await pass(node)
  expect([await messages(node), (await storedKeys(node)).length]).toEqual([{ meter: 1 }, 2])
})

it("counts without a store", async () => {
  const node = await ready(startInnerBrokerWithoutStore())
  await (await stay(node, "meter")).publish("t", "1", { qos: 1 })
  await pass(node, day)
  expect(await messages(node)).toEqual({ meter: 1 })
})

it("keeps 40 days and 13 months that had traffic, however far the clock jumps", async () => {
  const node = await start()
  const client = await stay(node, "meter")
  for (let left = 42; left > 0; left--) {
    await client.ping()
    await pass(node, 400 * day)
  }
  await client.ping()
  const { days, months } = await ok(node, "GET /traffic/meter")
  expect([days.length, months.length]).toEqual([40, 13])
})

it("adds to the records of many devices at once", async () => {
  const node = await start()
  const ids = Array.from({ length: 600 }, (_, number) => `meter-${number}`)
  const clients = []
  for (const clientId of ids) clients.push(await stay(node, clientId))
  await pass(node)
  await Promise.all(clients.map((client) => client.publish("t", "1", { qos: 1 })))
  await pass(node)
  expect(await messages(node)).toEqual(Object.fromEntries(ids.map((clientId) => [clientId, 1])))
  expect(await storedKeys(node)).toHaveLength(1_200)
})

it("ever new client ids end in the row of the others, and never in the store", async () => {
  const node = await start("devices.max_devices = 8")
  for (const clientId of ["meter", "meter", ""]) await visit(node, clientId)
  for (let number = 0; number < 20; number++) await visit(node, `random-${number}`)
  await pass(node)
  expect(await messages(node)).toEqual({ "": 18, meter: 2, "random-17": 1, "random-18": 1, "random-19": 1 })
  expect(node.broker.counters.device_traffic_merged_total).toBe(17)
  await pass(node, 2 * day)
  await pass(node)
  expect(await messages(node)).toEqual({ "": 21, meter: 2 })
  expect((await storedKeys(node)).filter((key) => key.includes("random"))).toEqual([])
})

it("one owner gets half of a day's rows for devices that the list does not keep", async () => {
  const node = await start(`devices.max_devices = 4\n${withAnonymous}`)
  await addCustomer(node, "acme")
  for (const clientId of ["a", "b", "c", "d", "named"]) await stay(node, clientId)
  await node.connect(4, { clientId: "late", keepalive: 0, ...loginOf("acme", "dev") })
  await ok(node, "PUT /devices/named", { note: "x" })
  await pass(node)
  expect(Object.keys(await messages(node)).sort()).toEqual(["", "a", "b", "late", "named"])
})

it("a device that is known by its login has one row for all its client ids", async () => {
  const node = await start(`authentication.links = ["users"]`)
  const { users: [{ password }] } = await ok(node, "POST /users/generate", { names: ["th-1"] })
  await ok(node, "PUT /devices/th-1", { display_name: "Freezer" })
  for (const id of ["x1", "x2", ""]) await visit(node, id, 1, { username: "th-1", password: Buffer.from(password) })
  expect(await rows(node)).toMatchObject([{ client_id: "th-1", display_name: "Freezer", messages_in: 3 }])
})

it("a tenant sees only its own traffic, and a removal deletes that of a device or a tenant", async () => {
  const node = await start(withAnonymous)
  for (const name of ["acme", "acme2"]) await addCustomer(node, name)
  const visitAll = async () => {
    for (const clientId of ["meter", "meter 2", ""]) await visit(node, clientId, 1, loginOf("acme", "dev"))
    for (const login of [loginOf("acme2", "dev"), {}, {}]) await visit(node, "meter", 1, login)
  }
  await visitAll()
  await visitAll()
  await pass(node)
  await visitAll()
  expect(await messages(node, "", "acme")).toEqual({ "": 3, meter: 3, "meter 2": 3 })
  expect((await ok(node, "GET /traffic/meter", undefined, "acme2")).months).toMatchObject([{ messages_in: 3 }])
  expect((await call(node, "GET /traffic?tenant=acme2", undefined, "acme")).status).toBe(404)
  await node.connect(4, { clientId: "meter" })
  await ok(node, "DELETE /devices/meter")
  await eventually("it is deleted", async () => await messagesOf(node) === 0)
  expect((await rows(node)).map(({ tenant }) => tenant).sort()).toEqual(["acme", "acme", "acme", "acme2"])
  await ok(node, "DELETE /tenants/acme?confirm=acme@1")
  await eventually("it is swept", async () => (await storedKeys(node)).length === 2)
  await pass(node)
  expect((await storedKeys(node)).map((key) => key.split(" ")[1])).toEqual(["acme2@1", "acme2@1"])
})

it("ctl ranks and shows, and exports the same CSV as the API, without formulas", async () => {
  const node = await start()
  const { dataDir } = node.broker.services.settings.node
  const ctl = async (...args) => (await runInProcess(["ctl", "--data", dataDir, ...args])).stdout
  await visit(node, "=1+1", 5_000)
  await stay(node, "zähler 100%")
  expect(await ctl("traffic", "list")).toMatch(
    /^CLIENT ID .*\n=1\+1 +- +\d{4}-\d\d +4\.9 KiB +8 bytes +1 +0\nzähler 100% /
  )
  expect(await ctl("traffic", "show", "=1+1")).toMatch(/\n\d{4}-\d\d +4\.9 KiB.*\n\d{4}-\d\d-01 +4\.9 KiB/)
  expect(await ctl("clients", "list", "--sort", "bytes")).toMatch(/BYTES IN +BYTES OUT\nzähler.* 26 bytes +4 bytes/)
  await pass(node)
  const url = new URL("http://localhost/api/v1/traffic/export/csv")
  const response = await Effect.runPromise(
    requestHttpSocket(join(dataDir, "emqttd.sock"), url, { method: "GET", headers: {} })
  )
  const linesOf = (csv) => csv.trim().split("\r\n").sort()
  const lines = linesOf(await response.text())
  expect(lines.map((line) => line.replace(/^\d{4}-\d\d,/, ""))).toEqual([
    "'=1+1,,,5028,8,1,0",
    "zähler 100%,,,26,4,0,0",
    "period,client_id,display_name,tenant,bytes_in,bytes_out,messages_in,messages_out"
  ])
  expect(linesOf(await ctl("traffic", "export"))).toEqual(lines)
})
