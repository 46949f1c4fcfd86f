// An imported device is recognized by its login, and ids that came once are folded.
import { expect, it, onTestFinished } from "vitest"
import { loginKeysOf } from "../../../src/features/devices/DeviceLogins.ts"
import { devicesOn } from "../../../src/features/devices/DevicesService.ts"
import { sessionIdOf } from "../../../src/config/sessionIds.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { addUser, connectFrom, leave, login, refusedFrom, withUsers } from "../alerts/logins.ts"

const lan = "10.0.0.7"

const start = async (toml = "") => {
  const inner = await startInnerBroker(withUsers(toml))
  onTestFinished(inner.stop)
  const password = await addUser(inner, "th-1")
  const rows = async (query = "") => (await adminCall(inner, "GET", `/api/v1/devices?${query}`)).body.devices
  return {
    inner,
    rows,
    states: async () => (await rows()).map((row) => `${row.client_id} ${row.state}`),
    name: (id = "th-1") => adminCall(inner, "PUT", `/api/v1/devices/${id}`, { display_name: "Freezer" }),
    connect: (id, address = lan, clean = true) =>
      connectFrom(inner, address, { ...login(id, "th-1", password), clean }, 4),
    ctl: (...args) => runInProcess(["ctl", "--data", inner.broker.services.settings.node.dataDir, ...args])
  }
}

it("lists a device under its login, whatever id it brings, and also its refusal", async () => {
  const { connect, inner, name, rows, states } = await start()
  await leave(inner, await connect("factory"))
  await name()
  for (const id of ["factory", "", "zufällig"]) {
    const client = await connect(id)
    expect(await states()).toEqual(["th-1 online"])
    await leave(inner, client)
  }
  expect(await rows("search=zuf*g")).toMatchObject([{ state: "offline", connects_as: "zufällig" }])
  await refusedFrom(inner, "10.0.0.8", login("other", "th-1", "mistyped"))
  expect(await states()).toEqual(["th-1 refused"])
})

it("trusts only verified names, and keeps them within their tenant", () => {
  const keys = (subject) => loginKeysOf({ subject })
  expect(keys({ by: "anonymous", userName: "claim", certificateName: "th-1" })).toEqual(["th-1"])
  const ofTenant = sessionIdOf("th-1", "acme@1")
  expect(keys({ by: "users", userName: "acme/th-1", tenant: "acme@1" })).toEqual([ofTenant])
  expect(keys({ by: "http", userName: ofTenant })).toEqual([""])
})

it("recognizes a client that was connected before its label, and removes it with its user and session", async () => {
  const { connect, inner, name, states } = await start()
  const client = await connect("factory", lan, false)
  await client.publish("t", "x", { qos: 1, retain: true })
  await name()
  await eventually("it is recognized", () => devicesOn(inner.broker).find("th-1").isOnline)
  await leave(inner, client)
  const { changes } = (await adminCall(inner, "DELETE", "/api/v1/devices/th-1?retained=true")).body
  expect(changes.map(({ kind }) => kind)).toEqual(["user", "session", "entry", "retained"])
  expect(await states()).toEqual([])
})

it("names the clients of a shared login, and lets none hide the failure of another", async () => {
  const { connect, ctl, inner, name, states } = await start()
  await name()
  const dead = await connect("before")
  const first = await connect("a")
  await leave(inner, dead)
  await connect("b", "10.0.0.8")
  expect((await ctl("devices", "list")).stderr).toContain("several clients share the login of th-1: a, b")
  await leave(inner, first)
  expect(await states()).toEqual(["a offline", "th-1 online"])
  await leave(inner, await connect("th-1"))
  expect(await states()).toEqual(["a offline", "b online", "th-1 offline"])
})

it("keeps a client id that a label or a watch names", async () => {
  const { connect, name, states } = await start(`[watches.w]\ndevices = ["plug-*"]\noffline_for = "1h"`)
  await name()
  await name("named")
  for (const id of ["named", "plug-1"]) await connect(id)
  expect(await states()).toEqual(["named online", "plug-1 online", "th-1 offline"])
})

it("folds the ids that came once, but not for programs", async () => {
  const { connect, ctl, inner, rows } = await start()
  for (const id of ["pump", "pump", "r1", "r2", "r3", "r4"]) await leave(inner, await connect(id))
  expect((await ctl("devices", "list")).stdout).toMatch(/^CLIENT ID.*\npump .*\nand 4 client ids that came once/m)
  for (const flag of ["--all", "--json"]) expect((await ctl("devices", "list", flag)).stdout).toContain("r4")
  expect([(await rows()).length, (await rows("one_time=only")).length]).toEqual([5, 4])
})

it("counts what a pattern matches, and warns of one that matches nothing", async () => {
  const { connect, ctl, name } = await start()
  await name()
  await (await connect("a")).publish("house/kitchen", "21", { qos: 1, retain: true })
  const watch = (name, topic) => ctl("watches", "add", name, "--topic", topic, "--no-message-for", "1h")
  const wrong = await watch("star", "house/*")
  expect(wrong.stdout).toMatch(/^warning: .*Use \+/m)
  expect(wrong.stderr).toContain("covers no topic yet")
  expect((await watch("plus", "house/+")).stdout).toContain("matches now: 1 topic")
  expect((await ctl("alerts", "silence", "--subject", "th-*")).stdout).toContain("0 active alerts, 1 device")
  expect((await ctl("devices", "show", "th-1")).stdout).toContain("maintenance")
  expect((await ctl("alerts", "silence", "--subject", "ht-*")).stderr).toContain("matches nothing")
  expect((await ctl("users", "list", "--search", "t*1")).stdout).toContain("th-1")
})
