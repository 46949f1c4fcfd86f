// Equal client ids in several tenants, where the broker does not know the tenant yet or finds users by client id.
import { assert, describe, it, onTestFinished } from "@effect/vitest"
import { startProvider } from "../../access/authentication/provider.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"
import { as, done, placeOf, startWith } from "./loginSupport.ts"
import { addTenant, addTenantUser } from "./support.ts"

describe("devices with one client id", () => {
  it("are not paused by the wrong tokens of another tenant", async () => {
    const [provider, stranger] = [await startProvider(), await startProvider()]
    const limits = `authentication.links = ["jwt"]\nauthentication.failures_per_client_id = 2\n`
    const node = await startWith(limits + provider.toml(`claim_tenant = "org"`))
    for (const jti of ["1", "2", "3"]) {
      const token = await provider.token({ org: "acme", jti }, stranger.first)
      assert.notTypeOf(await placeOf(node, { clientId: "dev1", ...as("x", token) }), "string")
    }
    const token = await provider.token({ org: "beta" })
    await (await node.connect(5, { clientId: "dev1", ...as("x", token) })).ping()
  })

  it("can wait for their logins at the same time", async () => {
    const names = ["a", "b", "c", "d"]
    const node = await startWith("", names)
    for (const name of names) await addTenantUser(node, name, "dev1")
    const clients = await Promise.all(names.map(() => node.open(5)))
    clients.forEach((client, at) => client.sendConnect({ clientId: "dev1", ...as(`${names[at]}/dev1`) }))
    for (const client of clients) await client.receive("connack", { reasonCode: 0 })
  })

  it("have their own bans in the routes of EMQX", async () => {
    const node = await startHttpBroker()
    onTestFinished(node.stop)
    await addTenant(node, "acme")
    await done(node, "POST", "/bans/", {
      kind: "client_id",
      value: "dev1",
      tenant: "acme",
      reason: "",
      milliseconds: null
    })
    const headers = { ...node.as.administrator, "content-type": "application/json" }
    const ask = (method: string, path: string, body: string | null = null) =>
      fetch(`${node.url}/api/v5/banned${path}`, { method, headers, body })
    assert.strictEqual((await ask("POST", "", `{"as":"clientid","who":"dev1"}`)).status, 200)
    assert.include(await (await ask("GET", "")).text(), `"tenant":"acme"`)
    assert.strictEqual((await ask("DELETE", "/clientid/dev1?tenant=acme")).status, 204)
    assert.deepStrictEqual([...node.broker.services.bans.list.values()].map(({ value }) => value), ["dev1"])
  })
})

describe("the user of a tenant that is found by its client id", () => {
  const startDevice = async () => {
    const node = await startWith(`authentication.links = ["users"]\nauth_users.key = "client_id"`)
    await addTenantUser(node, "acme", "dev1")
    return { node, device: await node.connect(5, { clientId: "acme/dev1", ...as("x") }) }
  }

  it("is kicked", async () => {
    const { device, node } = await startDevice()
    await done(node, "DELETE", "/users/acme%2Fdev1?kick=true")
    await device.receive("disconnect", { reasonCode: 0x98 })
  })

  it("is removed with its session", async () => {
    const { node } = await startDevice()
    await done(node, "DELETE", "/user-removal?name=acme/dev1&confirm=acme/dev1")
    assert.strictEqual(node.broker.sessions.size, 0)
  })
})
