// The list of devices on one node: its fields, its limits, and what the store keeps of it.
import { Effect } from "effect"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { requestHttpSocket } from "../../../src/broker/http/requestHttpSocket.ts"
import { deviceRow } from "../../../src/features/devices/deviceRow.ts"
import { openMemory } from "../../../src/store/MemoryEngine.ts"
import { deviceRecordKind } from "../../../src/store/StoredState.ts"
import { addUser, behindProxy, connectFrom, leave, login, refusedFrom, withUsers } from "../alerts/logins.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { engineWith } from "../../support/engineWith.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"

const minute = 60_000
const day = 24 * 60 * minute
const [lan, internet] = ["10.0.0.7", "203.0.113.7"]
const forAll = (toml = "") => behindProxy(`access.anonymous = "anywhere"\n${toml}`)

const start = async (change = forAll(), openEngine?) => {
  const inner = await startInnerBroker(change, openEngine)
  onTestFinished(inner.stop)
  return inner
}

const list = async (inner, query = "") => (await adminCall(inner, "GET", `/api/v1/devices?${query}`)).body.devices
const ids = async (inner, query = "") => (await list(inner, query)).map((one) => one.client_id)
const label = (inner, clientId, body) =>
  adminCall(inner, "PUT", `/api/v1/devices/${encodeURIComponent(clientId)}`, body)
const visit = async (inner, clientId, address = lan) => leave(inner, await connectFrom(inner, address, { clientId }))
const rowOf = (broker, clientId) => {
  const device = devicesOn(broker).find(clientId)
  return device && deviceRow(broker, device)
}

/** Moves the clock, and waits until the round of writes that is due has ended. */
const pass = async ({ broker }, millis) => {
  const { journal, scheduler } = broker.services
  jumpClock(broker, millis)
  scheduler.refresh()
  broker.monitor.round()
  for (
    let quiet = 0;
    quiet < 20;
    quiet = scheduler.busy || journal.commits.underWay.records.length > 0 ? 0 : quiet + 1
  ) {
    await new Promise((resolve) => setImmediate(resolve))
  }
}

describe("the list", () => {
  it("has the connection, the last message and the end of a client with a clean session", async () => {
    const inner = await start()
    const client = await connectFrom(inner, lan, { clientId: "rule:zähler" })
    await connectFrom(inner, lan, { clientId: "" })
    await pass(inner, minute)
    await client.publish("küche/温度", "21", { qos: 1 })
    const [online, ...others] = await list(inner)
    expect(others).toEqual([])
    expect([await ids(inner, "state=offline"), await ids(inner, "state=silent")]).toEqual([[], []])
    expect(online).toMatchObject({ client_id: "rule:zähler", state: "online", last_topic: "küche/温度", address: lan })
    expect(online.last_message_at).toBeGreaterThanOrEqual(online.connected_at + minute)
    await leave(inner, client)
    const [offline] = await list(inner, "state=offline")
    expect(offline).toMatchObject({
      last_topic: "küche/温度",
      disconnect_reason: "the client sent DISCONNECT",
      protocol: 5
    })
    await connectFrom(inner, internet, { clientId: "rule:zähler" }, 4)
    const [again] = await list(inner)
    expect(again).toMatchObject({ state: "online", address: internet, protocol: 4, last_topic: "küche/温度" })
    expect(again.connected_at - again.first_seen_at).toBeGreaterThanOrEqual(minute)
  })

  it("searches, filters and sorts, and lists a named device that has never connected", async () => {
    const inner = await start()
    await visit(inner, "b")
    await pass(inner, minute)
    await visit(inner, "a", internet)
    await label(inner, "export", { display_name: "Boiler", tags: ["cellar"] })
    await label(inner, "export", { note: "new" })
    expect(await list(inner, "tag=cellar")).toMatchObject([{ display_name: "Boiler", note: "new", last_seen_at: null }])
    expect(await ids(inner, "search=BOIL")).toEqual(["export"])
    for (const text of ["CELL", "ew"]) expect(await ids(inner, `search=${text}`)).toEqual(["export"])
    expect(await ids(inner, "search=203.0")).toEqual(["a"])
    expect(await ids(inner, "sort=last_seen")).toEqual(["export", "b", "a"])
    expect(await ids(inner, "sort=last_seen&order=desc&limit=2")).toEqual(["a", "b"])
    await label(inner, "export", { display_name: "Attic" })
    expect(await ids(inner, "sort=name")).toEqual(["a", "export", "b"])
    const tooMany = Array.from({ length: 33 }, (_, number) => `${number}`)
    const wrong = [{ tags: ["x,y"] }, { tags: tooMany }, { note: "x".repeat(2_001) }, { display_name: "x".repeat(257) }]
    for (const change of wrong) expect((await label(inner, "a", change)).status).toBe(400)
    await label(inner, "export", { display_name: "", tags: [], note: "" })
    expect(await ids(inner)).toEqual(["a", "b"])
  })

  it("exports the same CSV with ctl and over HTTP, without formulas", async () => {
    const inner = await start()
    const { dataDir } = inner.broker.services.settings.node
    const ctl = (...args) => runInProcess(["ctl", "--data", dataDir, "devices", ...args])
    await visit(inner, "=1+1")
    expect((await ctl("set", "new", "--name", 'a "b"', "--tags", "x, y")).code).toBe(0)
    const download = async (query = "") => {
      const url = new URL(`http://localhost/api/v1/devices/export/csv?${query}`)
      const request = requestHttpSocket(join(dataDir, "emqttd.sock"), url, { method: "GET", headers: {} })
      return (await Effect.runPromise(request)).text()
    }
    const csv = await download()
    expect(await download("tag=x&separator=semicolon")).toMatch(/^client_id;.*\r\nnew;.*\r\n$/)
    expect(csv).toMatch(
      /^client_id,.*\r\n'=1\+1,,offline,,,20\d\d-.*\r\nnew,"a ""b""",offline,"x,y",+never_connected,,not_installed\r\n$/
    )
    expect((await ctl("export")).stdout).toBe(csv)
    await ctl("set", "=1+1", "--note", "a;b,=c")
    expect((await ctl("export", "--separator", "semicolon")).stdout)
      .toMatch(/^client_id;.*\r\n'=1\+1;;offline;;"a;b,'=c";20/)
    expect((await ctl("list")).stdout).toMatch(/new +a "b" +never connected +never +x,y/)
    expect((await ctl("show", "=1+1")).stdout).toMatch(/last disconnect +20.*the client sent DISCONNECT/)
    expect((await ctl("set", "new")).code).toBe(2)
  })

  it("joins the credentials, the session and the events of a device in ctl", async () => {
    const inner = await start()
    const ctl = (...args) => runInProcess(["ctl", "--data", inner.broker.services.settings.node.dataDir, ...args])
    await ctl("users", "add", "pump", "--generate")
    const { serial } = (await adminCall(inner, "POST", "/api/v1/certificates/clients", { name: "pump" })).body
    const client = await connectFrom(inner, lan, { clientId: "pump", clean: false }, 4)
    await client.subscribe("pump/\u202eset", 1)
    await leave(inner, client)
    const { stdout } = await ctl("devices", "show", "pump")
    expect(stdout).toMatch(/^stored user +pump, enabled$/m)
    expect(stdout).toMatch(new RegExp(`^certificate +${serial}, valid until 20`, "m"))
    expect(stdout).toContain("  pump/\\u202eset (QoS 1)")
    expect(stdout).toMatch(/\n\n20.* connected/)
    expect(JSON.parse((await ctl("devices", "show", "pump", "--json")).stdout))
      .toMatchObject({ state: "offline", client: { session: { subscriptions: 1 } }, users: [{ name: "pump" }] })
  })

  it("shows a refusal only for an offline device, and not that of a stranger", async () => {
    const inner = await start(withUsers())
    const password = await addUser(inner, "pump")
    const client = await connectFrom(inner, lan, login("pump-1", "pump", password))
    await refusedFrom(inner, lan, login("pump-1", "pump", "wrong"))
    await leave(inner, client)
    for (const clientId of ["pump-1", "scan"]) await refusedFrom(inner, internet, login(clientId, "admin", "admin"))
    expect(await list(inner)).toMatchObject([{ client_id: "pump-1", state: "offline", refused_at: null }])
    await refusedFrom(inner, lan, login("pump-1", "pump", "wrong"))
    expect(await list(inner)).toMatchObject([{ state: "refused", refusal_reason: expect.stringMatching(/wrong pass/) }])
    await leave(inner, await connectFrom(inner, lan, login("pump-1", "pump", password)))
    expect(await list(inner)).toMatchObject([{ state: "offline" }])
  })

  it("shows the refusal of a device on another network, and of one that has never connected", async () => {
    const inner = await start(withUsers())
    await leave(inner, await connectFrom(inner, lan, login("pump-1", "pump", await addUser(inner, "pump"))))
    await label(inner, "new", { note: "imported" })
    await refusedFrom(inner, internet, login("pump-1", "pump", "wrong"))
    await refusedFrom(inner, internet, login("new", "typo", "wrong"))
    expect(await ids(inner, "state=refused")).toEqual(["new", "pump-1"])
  })

  it("lets random ids displace only each other, and one owner take only half", async () => {
    const inner = await start(forAll("devices.max_devices = 8"))
    await visit(inner, "other", internet)
    for (const clientId of ["old", "old", "named"]) await visit(inner, clientId)
    await label(inner, "named", { note: "keep" })
    for (let number = 10; number < 30; number++) await visit(inner, `r${number}`)
    expect(await ids(inner)).toEqual(["named", "old", "other", "r28", "r29"])
    for (const clientId of ["r28", "r29", "late"]) await visit(inner, clientId)
    expect(await ids(inner)).toEqual(["named", "old", "other", "r28", "r29"])
    expect(inner.broker.counters).toMatchObject({ devices_displaced_total: 18, devices_not_listed_total: 1 })
  })

  it("forgets an id that was seen once after a day, others after a month, and a named one never", async () => {
    const inner = await start()
    for (const clientId of ["once", "twice", "twice", "named"]) await visit(inner, clientId)
    await label(inner, "named", { note: "keep" })
    await visit(inner, "back")
    await connectFrom(inner, lan, { clientId: "back", keepalive: 0 })
    await pass(inner, 2 * day)
    await eventually("one has expired", async () => (await ids(inner)).join() === "back,named,twice")
    await pass(inner, 30 * day)
    await eventually("two have expired", async () => (await ids(inner)).join() === "back,named")
    expect(devicesOn(inner.broker).size).toBe(2)
  })
})

const show = async (inner, clientId) => (await adminCall(inner, "GET", `/api/v1/devices/${clientId}`)).body
const causesOf = async (inner, clientId) =>
  (await show(inner, clientId)).timeline.changes.map(({ cause }) => cause).reverse()

describe("the states", () => {
  it("have their causes, and the list counts, filters and sorts by them", async () => {
    const inner = await start(withUsers())
    const password = await addUser(inner, "user")
    const connect = (clientId, keepalive = 0) =>
      connectFrom(inner, lan, { ...login(clientId, "user", password), keepalive })
    for (const clientId of ["b", "h", "i"]) await label(inner, clientId, { note: "new" })
    for (const clientId of "acdddddd") {
      await connect(clientId)
      await pass(inner, 1_000)
    }
    await adminCall(inner, "POST", "/api/v1/alerts/silences", { subject: "c", milliseconds: 7 * day })
    for (let left = 6; left > 0; left--) await leave(inner, await connect("e"))
    ;(await connect("f")).drop()
    await connect("g", 1)
    await refusedFrom(inner, lan, login("h", "user", "typo"))
    await refusedFrom(inner, lan, login("i", "typo", password))
    await pass(inner, 2_000)
    await eventually("three are offline", async () => (await ids(inner, "status=offline")).length === 3)
    expect((await list(inner, "failures_first=true")).map((one) => `${one.client_id} ${one.status} ${one.cause}`))
      .toEqual([
        "h refused wrong_password",
        "i refused unknown_login",
        "e offline clean_disconnect",
        "f offline connection_lost",
        "g offline keep_alive_missed",
        "d flapping taken_over",
        "a online null",
        "b never_connected not_installed",
        "c maintenance silenced"
      ])
    expect((await ids(inner, "failures_first=true&order=desc")).join("")).toBe("ihgfedcba")
    expect((await ids(inner, "failures_first=true&sort=first_seen")).join("")).toBe("hiefgdbac")
    expect((await adminCall(inner, "GET", "/api/v1/devices/status/counts")).body.counts)
      .toEqual({ refused: 2, offline: 3, silent: 0, flapping: 1, maintenance: 1, never_connected: 1, online: 1 })
    await pass(inner, 10 * minute)
    await refusedFrom(inner, lan, login("h", "user", "typo"))
    const { refused_at, status_since } = await show(inner, "h")
    expect(refused_at - status_since).toBeGreaterThan(10 * minute)
    expect(await show(inner, "d")).toMatchObject({ status: "online", timeline: null })
  })

  it("make a timeline in which maintenance does not count", async () => {
    const inner = await start()
    await label(inner, "pump", { note: "keep" })
    const client = await connectFrom(inner, lan, { clientId: "pump", keepalive: 0 })
    await pass(inner, 3 * day)
    await leave(inner, client)
    await pass(inner, day)
    await adminCall(inner, "POST", "/api/v1/alerts/silences", { subject: "pump", milliseconds: 7 * day })
    await pass(inner, minute)
    await connectFrom(inner, lan, { clientId: "pump", keepalive: 0 })
    await pass(inner, 2 * day)
    expect(await causesOf(inner, "pump")).toEqual([null, "clean_disconnect", "silenced"])
    const { stdout } = await runInProcess([
      "ctl",
      "--data",
      inner.broker.services.settings.node.dataDir,
      "devices",
      "show",
      "pump"
    ])
    expect(stdout).toMatch(
      /^last 30 days +·{23}███▇▁·· now\ntime online +7[45].*%\noutage .* offline for .*by itself$/m
    )
  })
})

describe("the store", () => {
  const durable = async (toml = "") => {
    const node = await new DurableBroker(fromToml(`http.enabled = false\nlisteners.ws.enabled = false\n${toml}`))
      .start()
    onTestFinished(() => node.stop())
    return node
  }
  const storedIds = async ({ broker }) =>
    (await Effect.runPromise(broker.engine.readRecords(deviceRecordKind, "", 100))).map(({ key }) => key)

  it("has only ids that returned or stayed, and nobody is online after a crash", async () => {
    const node = await durable()
    for (const clientId of ["once", "twice", "twice"]) await leave(node, await node.connect(5, { clientId }))
    await (await node.connect(5, { clientId: "stays", keepalive: 0 })).publish("t", "x", { qos: 1 })
    await pass(node, 11 * minute)
    await eventually("they are written", async () => (await storedIds(node)).join() === "stays,twice")
    await node.crash()
    expect(rowOf(node.broker, "once")).toBeUndefined()
    expect(rowOf(node.broker, "stays"))
      .toMatchObject({ state: "offline", last_topic: "t", disconnect_reason: "the broker stopped unexpectedly" })
  })

  it("has all after a clean stop, so a lock-out is recognized at once", async () => {
    const node = await durable()
    await leave(node, await node.connect(5, { clientId: "once" }))
    await node.connect(5, { clientId: "connected" })
    const { connectedAt } = devicesOn(node.broker).find("once")
    await node.restart()
    expect(devicesOn(node.broker).find("once").connectedAt).toBe(connectedAt)
    expect(rowOf(node.broker, "connected")).toMatchObject({ state: "offline" })
    const { lockouts } = node.broker.recorders.troubles
    for (const clientId of ["once", "unknown"]) {
      for (const at of [1, 2, 3]) lockouts.onRefused(clientId, "127.0.0.1", { event: "refused" }, at)
    }
    expect(lockouts.lockedOut(3)).toMatchObject([{ clientId: "once", isKnown: true }])
  })

  const countingCommits = () => {
    const commits: Array<number> = []
    const counting = Effect.map(openMemory, (engine) =>
      engineWith(engine, {
        commit: (changes, at) => {
          const own = changes.records.filter(({ kind }) => kind === deviceRecordKind)
          if (own.length > 0) commits.push(own.reduce((sum, { key, value }) => sum + key.length + value.length, 0))
          return engine.commit(changes, at)
        }
      }))
    return { commits, counting }
  }

  it("keeps the timeline through a restart and a crash", async () => {
    const node = await durable()
    await label(node, "pump", { note: "keep" })
    for (const stop of [() => node.restart(), () => node.crash()]) {
      await node.connect(5, { clientId: "pump", keepalive: 0 })
      await pass(node, 11 * minute)
      await label(node, "pump", { note: "on disk" })
      await stop()
      await pass(node, minute)
    }
    expect(await causesOf(node, "pump")).toEqual([null, "broker_stopped", null, "broker_crashed"])
  })

  it("gets one small commit in ten minutes for a device that flaps all day", async () => {
    const { commits, counting } = countingCommits()
    const inner = await start(forAll(), counting)
    await label(inner, "pump", { note: "keep" })
    for (let minutes = 0; minutes < 24 * 60; minutes += 2) {
      await connectFrom(inner, lan, { clientId: "pump", keepalive: 0 })
      await pass(inner, 2 * minute)
    }
    expect(commits.length).toBeGreaterThan(100)
    expect(commits.length).toBeLessThanOrEqual(1 + 144)
    expect(Math.max(...commits)).toBeLessThan(600)
    const { status, timeline: { outages: [latest] } } = await show(inner, "pump")
    expect([status, latest.status, latest.cause]).toEqual(["flapping", "flapping", "taken_over"])
  })

  it("gets one small commit in ten minutes for 60 chatty devices, and none for idle ones", async () => {
    const { commits, counting } = countingCommits()
    const inner = await start(forAll(), counting)
    const clients = await Promise.all(
      Array.from({ length: 60 }, (_, number) => connectFrom(inner, lan, { clientId: `meter-${number}`, keepalive: 0 }))
    )
    for (let minutes = 5; minutes <= 30; minutes += 5) {
      await Promise.all(clients.map((client) => client.publish("home/cellar/meter/power", "1", { qos: 1 })))
      await pass(inner, 5 * minute)
      await eventually("the round is written", () => commits.length >= Math.floor(minutes / 10))
    }
    for (let left = 3; left > 0; left--) await pass(inner, 10 * minute)
    expect(commits).toHaveLength(3)
    // That is 2.2 MB of records a day.
    expect(Math.max(...commits)).toBeLessThan(15_000)
  })
})
