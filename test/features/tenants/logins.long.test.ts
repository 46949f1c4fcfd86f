// Tenants as a resource, their stored users, suspension, bans, access rules, and the clients that have no tenant.
import { assert, describe, it, onTestFinished } from "@effect/vitest"
import { tenantKind } from "../../../src/access/tenants/Tenant.ts"
import { loginOf } from "../../../src/access/users/User.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { mayPublish } from "../../broker/connection/tokenClients.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { clientFinal } from "../../support/scramClient.ts"
import { as, done, placeOf, placeOverHttp, startWith } from "./loginSupport.ts"
import { addTenant, addTenantUser } from "./support.ts"

const withUsers = `authentication.links = ["users", "anonymous"]\n`

/** acme, beta and the operator each have the user dev. */
const startThree = async (toml = "") => {
  const node = await startWith(withUsers + toml)
  for (const tenant of ["acme", "beta"]) await addTenantUser(node, tenant, "dev")
  await done(node, "POST", "/users/", { name: "dev", password: "secret" })
  return node
}

describe("a tenant", () => {
  it("is listed with its quotas, and bad input changes nothing", async () => {
    const node = await startWith("tenants.max_tenants = 2")
    await done(node, "PATCH", "/tenants/acme", { quotas: { connections: 5, sessions: 0 } })
    const changed = await done(node, "PATCH", "/tenants/acme", { quotas: { connections: null } })
    assert.deepStrictEqual(changed.quotas, { sessions: 0 })
    const rows = [
      ["POST", "", { name: "acme" }, /already/],
      ["POST", "", { name: "a/b" }, /the name of a tenant/],
      ["POST", "", { name: "third" }, /max_tenants/],
      ["PATCH", "acme", { quotas: { conections: 1 } }, /no quota "conections"/],
      ["PATCH", "acme", { quotas: { connections: -1 } }, /whole number/],
      ["PATCH", "none", { suspended: true }, /no tenant none/]
    ] as const
    for (const [method, name, body, message] of rows) {
      assert.match((await adminCall(node, method, `/api/v1/tenants/${name}`, body)).body.message, message)
    }
    const { tenants } = await done(node, "GET", "/tenants/")
    assert.deepStrictEqual(tenants.map(({ name, quotas }) => [name, quotas]), [["acme", { sessions: 0 }], ["beta", {}]])
  })
})

describe("the stored user of a tenant", () => {
  it("logs in on a broker with the default settings, and other clients stay as they were", async () => {
    const node = await startWith()
    await addTenantUser(node, "acme", "dev")
    assert.strictEqual(await placeOf(node, as("acme/dev")), "tenants/acme/ acme/dev")
    assert.strictEqual(await placeOverHttp(node, "acme/dev"), "tenants/acme/")
    for (const login of [as("acme/dev", "wrong"), as("acme/nobody"), { username: "acme/dev" }]) {
      assert.strictEqual(await placeOf(node, login), 0x86)
    }
    assert.strictEqual(await placeOf(node, as("other/dev")), " other/dev")
  })

  it("logs in by SCRAM", async () => {
    const node = await startThree(`auth_scram.mechanisms = ["SCRAM-SHA-256"]`)
    const client = await node.open(5)
    const properties = (text: string) => ({
      authenticationMethod: "SCRAM-SHA-256",
      authenticationData: Buffer.from(text)
    })
    client.sendConnect({ clientId: "s", properties: properties("n,,n=acme/dev,r=abc") })
    const challenge = String((await client.receive("auth")).properties?.authenticationData)
    const final = clientFinal("SCRAM-SHA-256", "secret", "n=acme/dev,r=abc", challenge)
    client.send({ cmd: "auth", reasonCode: 0x18, properties: properties(final) })
    await client.receive("connack", { reasonCode: 0 })
    assert.deepInclude(node.connection("s").subject, { tenant: "acme@1", userName: "acme/dev" })
  })

  it("is not an older user with a slash in its name", async () => {
    const node = await startWith(withUsers, [])
    await done(node, "POST", "/users/", { name: "acme/old", password: "secret" })
    assert.match((await done(node, "POST", "/tenants/", { name: "acme" })).warnings.join(), /acme\/old stays/)
    assert.strictEqual(await placeOf(node, as("acme/old")), " acme/old")
    const refused = await adminCall(node, "POST", "/api/v1/users/", { name: "acme/new", password: "secret" })
    assert.match(refused.body.message, /belongs to a tenant/)
  })

  it("is not imported as a user of the operator", async () => {
    const node = await startWith(withUsers, [])
    await done(node, "POST", "/users/", { name: "acme/old", password: "secret" })
    await done(node, "POST", "/tenants/", { name: "acme" })
    const devices = [{ name: "acme/new", password: "secret" }]
    const refused = await adminCall(node, "POST", "/api/v1/devices/import", { devices })
    assert.isUndefined(node.broker.builtIn.users.find("acme/new"))
    assert.match(refused.body.message, /belongs to a tenant/)
    await done(node, "POST", "/devices/import", { devices: [{ name: "acme/old", note: "stays" }], update: true })
    await done(node, "POST", "/users/", { name: "new", password: "secret", tenant: "acme" })
    const update = await adminCall(node, "POST", "/api/v1/devices/import", { devices, update: true })
    assert.match(update.body.message, /belongs to a tenant/)
  })

  it("does not pass to a later tenant of the same name", async () => {
    const node = await startThree()
    const user = node.broker.builtIn.users.find("acme/dev")
    const client = await node.connect(5, as("acme/dev"))
    node.broker.builtIn.tenants.remove("acme", Date.now())
    await client.receive("disconnect")
    node.broker.builtIn.tenants.add("acme", Date.now())
    node.broker.builtIn.users.put(user)
    // The removal deletes the user again. Until then, the gate refuses it.
    const login = { by: "users", listener: "tcp", certificate: undefined, ...loginOf(user, "user_name") }
    assert.deepInclude(node.broker.services.authentication.tenantGate?.identify(login), { reasonCode: 0x87 })
    assert.isNumber(await placeOf(node, as("acme/dev")))
  })

  it("can be disabled alone, and limited to its own topics", async () => {
    const node = await startThree(`authorization.sources = [{ type = "built_in" }, { type = "default" }]`)
    await done(node, "PATCH", "/users/acme%2Fdev", { disabled: true })
    assert.strictEqual(await placeOf(node, as("acme/dev")), 0x87)
    assert.strictEqual(await placeOf(node, as("beta/dev")), "tenants/beta/ beta/dev")
    await addTenantUser(node, "acme", "own", { own_topics: true })
    const own = await node.connect(5, as("acme/own"))
    assert.deepStrictEqual([await mayPublish(own, "own/a"), await mayPublish(own, "dev/a")], [true, false])
  })
})

describe("a suspension", () => {
  it("disconnects and refuses the tenant's clients whatever when_revoked says, and keeps their data", async () => {
    const node = await startThree(`authentication.when_revoked = "keep"`)
    const durable = { clientId: "d", clean: false, properties: { sessionExpiryInterval: 100 }, ...as("acme/dev") }
    const [own, other] = [await node.connect(5, durable), await node.connect(5, as("beta/dev"))]
    await own.subscribe("t", 1)
    await done(node, "PATCH", "/tenants/acme", { suspended: true })
    await own.receive("disconnect", { reasonCode: 0x98, properties: { reasonString: "the tenant is suspended" } })
    await other.ping()
    assert.strictEqual(await placeOf(node, as("acme/dev")), 0x8a)
    assert.strictEqual(await placeOverHttp(node, "acme/dev"), 403)
    await (await node.connect(5, as("dev"))).publish("tenants/acme/t", "kept", { qos: 1 })
    await done(node, "PATCH", "/tenants/acme", { suspended: false })
    await (await node.connect(5, durable)).receive("publish", { topic: "t" })
  })

  it("holds on all nodes, also against the first login on a node that was away", async () => {
    const cluster = new BrokerCluster((settings) => ({ ...settings, admin: defaultSettings.admin }))
    onTestFinished(() => cluster.stop())
    const [a, b] = await cluster.start("a", "b")
    await addTenant(a, "acme", ["dev"])
    await until("b has the user", () => b.broker.builtIn.users.find("acme/dev") !== undefined)
    const client = await b.connect(5, as("acme/dev"))
    await done(a, "PATCH", "/tenants/acme", { suspended: true })
    await client.receive("disconnect", { reasonCode: 0x98 })
    b.broker.builtIn.tenants.put({ ...b.broker.builtIn.tenants.find("acme"), isSuspended: false, isAutomatic: true })
    await until("it is suspended again", () => b.broker.builtIn.tenants.find("acme")?.isSuspended === true)
    assert.isTrue(a.broker.builtIn.tenants.find("acme")?.isSuspended)
  })

  it("is not undone by the record of a former generation", async () => {
    const { tenants } = (await startWith("", ["acme"])).broker.builtIn
    const former = tenantKind.codec.encode(tenants.find("acme"))
    tenants.remove("acme", 5)
    tenants.take("acme", former)
    assert.isUndefined(tenants.find("acme"))
  })
})

describe("a tenant's client ids and user names", () => {
  const logins = ["acme/dev", "beta/dev", "dev"]
  const refusals = async (node, clientId: string) => {
    const codes = []
    for (const name of logins) codes.push(await placeOf(node, { clientId, ...as(name) }))
    return codes.map((code) => typeof code === "number" ? code : 0)
  }

  it("are banned apart from those of others", async () => {
    const node = await startThree()
    const ban = (kind: string, value: string, tenant?: string) =>
      done(node, "POST", "/bans/", { kind, value, tenant, reason: "", milliseconds: null })
    const own = await node.connect(5, { clientId: "x", ...as("acme/dev") })
    assert.deepInclude(await ban("client_id", "x", "acme"), { value: "x", tenant: "acme" })
    await own.receive("disconnect")
    await ban("client_id", "y")
    assert.deepStrictEqual([await refusals(node, "x"), await refusals(node, "y")], [[0x8a, 0, 0], [0, 0, 0x8a]])
    await done(node, "DELETE", "/bans/?kind=client_id&value=x&tenant=acme")
    await ban("user_name", "dev", "beta")
    assert.deepStrictEqual(await refusals(node, "x"), [0, 0x8a, 0])
  })

  it("flap and are paused apart from those of others", async () => {
    const node = await startThree("bans.flapping_disconnects = 3\nauthentication.failures_per_client_id = 2")
    for (let count = 0; count < 3; count++) await placeOf(node, { clientId: "x", ...as("acme/dev") })
    await eventually("it is banned", () => node.broker.services.bans.list.size === 1)
    assert.deepStrictEqual(await refusals(node, "x"), [0x8a, 0, 0])
    for (const guess of ["a", "b"]) await placeOf(node, { clientId: "y", ...as("acme/dev", guess) })
    assert.deepStrictEqual(await refusals(node, "y"), [0x89, 0, 0])
  })

  it("meet the access rules for their tenant, and not those for the operator's user", async () => {
    const node = await startThree(`authorization.sources = [{ type = "built_in" }]\nauthorization.no_match = "deny"`)
    const rules = [{ tenant: "acme", topics: ["a"] }, { tenant: "*", topics: ["%u"] }, { user: "dev", topics: ["b"] }]
    for (const rule of rules) await done(node, "POST", "/rules/", { rule: { effect: "allow", ...rule } })
    const allowed = []
    for (const name of logins) {
      const client = await node.connect(5, as(name))
      for (const topic of ["a", "dev", "b"]) if (await mayPublish(client, topic)) allowed.push(`${name} ${topic}`)
    }
    assert.deepStrictEqual(allowed, ["acme/dev a", "acme/dev dev", "beta/dev dev", "dev b"])
    assert.isTrue((await done(node, "GET", "/rules/test?action=publish&topic=dev&user_name=dev&tenant=beta")).allowed)
  })
})

describe("a client without a login", () => {
  it("does not reach the topics of a tenant, also with older subscriptions", async () => {
    const node = await startWith("", [])
    const [wide, narrow] = [await node.connect(5), await node.connect(5)]
    await wide.subscribe("#")
    await narrow.subscribe("tenants/acme/#")
    await addTenant(node, "acme", ["dev"])
    const device = await node.connect(5, as("acme/dev"))
    await device.subscribe("in")
    await device.publish("out", "secret", { qos: 1, retain: true })
    const late = await node.connect(5)
    for (const filter of ["tenants/acme/out", "tenants/#", "$share/g/#"]) {
      assert.strictEqual(await late.subscribe(filter), 0x87, filter)
    }
    assert.strictEqual(await late.subscribe("+/+/out"), 0)
    for (const topic of ["tenants/acme/in", "$delayed/1/tenants/acme/in"]) assert.isFalse(await mayPublish(late, topic))
    await late.publish("plain")
    await wide.receive("publish", { topic: "plain" })
    for (const client of [wide, narrow, late, device]) await client.expectNothing()
  })

  it("cannot choose a mount point above the tenants", async () => {
    const node = await startWith(`listeners.tcp.mountpoint = "%c/"`)
    assert.strictEqual(await placeOf(node, { clientId: "tenants" }), 0x87)
    assert.strictEqual(await placeOf(node, { clientId: "other" }), "other/ undefined")
  })
})

it(`the mount point "tenants/%u/" keeps working, and shares no topics with a tenant`, async () => {
  const node = await startWith(`${withUsers}listeners.tcp.mountpoint = "tenants/%u/"`, [])
  await done(node, "POST", "/users/", { name: "old", password: "secret" })
  assert.match((await adminCall(node, "POST", "/api/v1/tenants/", { name: "old" })).body.message, /mountpoint gives/)
  assert.match((await done(node, "POST", "/tenants/", { name: "acme" })).warnings[0], /mountpoint now refuses/)
  await addTenantUser(node, "acme", "dev")
  await done(node, "POST", "/users/", { name: "acme", password: "secret" })
  assert.strictEqual(await placeOf(node, as("old")), "tenants/old/ old")
  assert.strictEqual(await placeOf(node, as("acme/dev")), "tenants/acme/ acme/dev")
  assert.deepStrictEqual([await placeOf(node, as("acme")), await placeOverHttp(node, "acme")], [0x87, 403])
})
