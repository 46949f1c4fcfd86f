// The import of devices by a tenant, and by the operator for a tenant.
import { expect, it, onTestFinished } from "vitest"
import { fromToml } from "../../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../../support/httpBroker.ts"
import { addTenant, loginOf, password } from "../../tenants/support.ts"
import { ask, ok } from "../../tenants/walkApi.ts"

const start = async (toml = "") => {
  const node = await startHttpBroker(fromToml(`authentication.links = ["users"]\n${toml}`))
  onTestFinished(node.stop)
  const operator = node.as.administrator
  await ok(node, operator, "POST /users", { name: "acme/old", password })
  for (const name of ["acme", "zeta"]) await addTenant(node, name)
  const key = basic(`acme/k:${(await ok(node, operator, "POST /keys", { name: "k", tenant: "acme" })).secret}`)
  const plan = (csv: string, more = {}) => ok(node, key, "POST /devices/import/plan", { file: btoa(csv), ...more })
  const send = (body: object, as = key) =>
    ask(node, as, { method: "POST", path: "/api/v1/devices/import", body: JSON.stringify(body) })
  return { node, operator, plan, send }
}

it("a tenant's import creates only its own users and labels", async () => {
  const { node, operator, plan, send } = await start()
  const devices = (await plan("name,tags\na,x\nacme/b,x\nzeta/c,x")).rows.map(({ device }) => device)
  expect((await send({ devices, tenant: "zeta" })).status).toBe(404)
  expect((await send({ devices })).status).toBe(200)
  expect((await ok(node, operator, "GET /users?tenant=acme")).users.map(({ name }) => name))
    .toEqual(["acme/a", "acme/b", "acme/zeta/c"])
  expect((await ok(node, operator, "GET /devices")).devices)
    .toMatchObject(["a", "b", "zeta/c"].map((client_id) => ({ client_id, tenant: "acme", tags: ["x"] })))
  await node.connect(5, { username: devices[0].name, password: Buffer.from(devices[0].password) })

  expect((await send({ devices: [{ name: "old", password }], update: true })).text).toContain("outside the tenant")
  expect((await send({ devices: [{ name: "d", password, topics: ["#"] }] })).text).toContain("only the operator")
  expect((await send({ devices: [{ name: "acme/", password }] })).text).toContain("an empty name")
  expect((await plan("name\nd\nacme/d")).rows[1].error).toBe("line 2 has the same name")
  expect((await plan("name\nd", { certificates: true })).obstacles).toHaveLength(1)
  expect((await plan(`name\nd${",".repeat(100_000)}`)).rows[0].error).toContain("too many fields")
})

it.each([["max_users", "1"], ["max_record_bytes", `"4KiB"`]])("it stays within tenants.%s", async (limit, value) => {
  const { node, plan, send } = await start(`tenants.${limit} = ${value}`)
  const note = "n".repeat(2_000)
  const { obstacles, rows } = await plan(`name,note\na,${note}\nb,${note}`)
  const devices = rows.map(({ device }) => device)
  expect(obstacles.join()).toContain(limit)
  expect((await send({ devices })).text).toContain(limit)
  expect(node.broker.builtIn.users.find("acme/a")).toBeUndefined()
  expect((await send({ devices: devices.slice(1) })).status).toBe(200)
})

it("the operator limits a tenant's devices to topics without the mount point", async () => {
  const { node, operator, send } = await start(`authorization.sources = [{ type = "built_in" }]`)
  await send({ tenant: "acme", devices: [{ name: "a", password, topics: ["own/a/#"] }] }, operator)
  const device = await node.connect(5, loginOf("acme", "a"))
  device.send({ cmd: "subscribe", messageId: 1, subscriptions: ["own/a/1", "b"].map((topic) => ({ topic, qos: 0 })) })
  expect((await device.receive("suback")).granted).toEqual([0, 0x87])
})
