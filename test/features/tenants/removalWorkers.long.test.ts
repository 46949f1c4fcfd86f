// `emqttd ctl tenants remove` and `emqttd ctl users delete` on a real process with two workers.
import { afterAll, assert, beforeAll, describe, expect, it } from "@effect/vitest"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { socketCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { loginOf, password } from "./support.ts"

let node: WorkerNode
afterAll(() => node.close())
beforeAll(async () => {
  const settings = ["authentication.links=users", "streams.history.filters=#", "streams.history.per_tenant=true"]
  node = await WorkerNode.start(...settings.flatMap((one) => ["--set", one]))
})

const addUser = (name: string, tenant: string) =>
  socketCall(node.directory, "POST", "/api/v1/users/", { name, password, tenant })

/** Enough clients that both workers get some. */
const clientIds = Array.from({ length: 8 }, (_, index) => `d${index}`)

const connect = (clientId: string, tenant: string) =>
  node.connect(clientId, { clean: false, properties: { sessionExpiryInterval: 1000 }, ...loginOf(tenant, "dev") })

const fill = async (tenant: string) => {
  await node.ctlInProcess("tenants", "add", tenant)
  await addUser("dev", tenant)
  for (const clientId of clientIds) {
    const client = await connect(clientId, tenant)
    assert.isFalse(client.connack.sessionPresent)
    await client.publish(`r/${clientId}`, "x", { qos: 1, retain: true })
    await client.disconnect()
  }
}

describe("removals with workers", () => {
  it("shows the counts of all workers, and removes only with a confirmation", async () => {
    await fill("acme")
    const preview = async () =>
      JSON.parse((await node.ctlInProcess("tenants", "remove", "acme", "--dry-run", "--json")).stdout)
    await eventually("all is counted", async () => (await preview()).counts.retained_messages === 8)
    assert.deepInclude((await preview()).counts, { users: 1, sessions: 8, history_messages: 8 })
    const unconfirmed = await node.ctlInProcess("tenants", "remove", "acme")
    assert.strictEqual(unconfirmed.code, 2)
    assert.match(unconfirmed.stdout, /sessions +8/)
    assert.match((await node.ctlInProcess("tenants", "remove", "acme", "--yes")).stdout, /removed: acme\n?$/)
    await node.ctlInProcess("tenants", "add", "acme")
    assert.deepStrictEqual((await preview()).counts, {})
    assert.include((await node.ctlInProcess("sessions", "list", "--json")).stdout, `"total": 0`)
  })

  it("disconnects a deleted user on all workers, and gives its queues to a later one only on request", async () => {
    await node.ctlInProcess("tenants", "add", "gamma")
    await addUser("dev", "gamma")
    // A busy machine refuses some of eight passwords that come at once.
    const clients = []
    for (const clientId of clientIds) clients.push(await connect(clientId, "gamma"))
    for (const client of clients) await client.subscribe("jobs", 1)
    await node.ctlInProcess("users", "delete", "gamma/dev")
    for (const client of clients) await client.expectRefused(0x98)
    await addUser("dev", "gamma")
    await (await connect("sender", "gamma")).publish("jobs", "left", { qos: 1 })
    for (const clientId of clientIds) await expect(connect(clientId, "gamma")).rejects.toThrow()
    const assigned = await node.ctlInProcess("sessions", "assign", "--user", "dev", "--to", "dev", "--tenant", "gamma")
    assert.match(assigned.stdout, /^assigned sessions: 9, waiting messages: [89]/)
    for (const clientId of clientIds) await (await connect(clientId, "gamma")).receive("publish", { payload: "left" })
  })

  it("says what a deleted user has left, and deletes that with --purge", async () => {
    await fill("beta")
    const deleted = await node.ctl("users", "delete", "beta/dev")
    assert.strictEqual(deleted.stdout, "deleted: beta/dev\n")
    const before = await node.ctlInProcess("users", "delete", "beta/dev", "--purge", "--dry-run")
    assert.match(before.stdout, /sessions +8/)
    assert.include(
      (await node.ctlInProcess("users", "delete", "beta/dev", "--purge", "--yes")).stdout,
      "removed: beta/dev"
    )
    const left = await node.ctlInProcess("users", "delete", "beta/dev", "--purge", "--dry-run")
    assert.include(left.stdout, "deletes no data")
  })
})
