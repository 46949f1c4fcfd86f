// Tokens, certificates, an HTTP service, plugins and the library as sources of a tenant.
import { assert, describe, it, onTestFinished } from "@effect/vitest"
import { Effect, Exit, Scope } from "effect"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { startProvider } from "../../access/authentication/provider.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { authWith, renew } from "../../broker/connection/tokenClients.ts"
import { connect, refusalOf, start, temporaryFolder } from "../../library/withBroker.ts"
import { opensslMissing } from "../../support/certificates.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"
import { SmallPki } from "../../support/SmallPki.ts"
import { TlsClient } from "../../support/TlsClient.ts"
import { as, done, placeOf, placeOverHttp, setSettings, startWith } from "./loginSupport.ts"

describe("a token", () => {
  const links = `authentication.links = ["jwt"]\n`
  const startIssuer = async (table: string, more = "", tenants?: ReadonlyArray<string>) => {
    const provider = await startProvider()
    const node = await startWith(links + more + provider.toml(table), tenants)
    const login = async (claims: object) => as("x", await provider.token(claims))
    return { provider, node, login, place: async (claims: object) => placeOf(node, await login(claims)) }
  }

  it("names exactly one known tenant in its claim", async () => {
    const { node, place, provider } = await startIssuer(`claim_tenant = "org"`)
    for (const org of ["acme", ["acme"], { acme: { id: 1 } }]) {
      assert.strictEqual(await place({ org }), "tenants/acme/ acme/ann")
    }
    for (const org of [undefined, "", [], ["acme", "beta"], true]) assert.strictEqual(await place({ org }), 0x86)
    for (const org of ["other", "ACME", "acme/x", "+"]) assert.strictEqual(await place({ org }), 0x87)
    assert.strictEqual(await placeOverHttp(node, "x", await provider.token({ org: "beta" })), "tenants/beta/")
    assert.strictEqual(await placeOverHttp(node, "x", await provider.token({ org: "other" })), 403)
  })

  it("cannot name the tenant of another issuer", async () => {
    const [one, other] = [await startProvider(), await startProvider()]
    const toml = (more: string) =>
      links + one.toml(`claim_tenant = "org"\n${more}`) + other.toml(`tenant = "beta"`, "jwt_issuers.b")
    assert.match(String(await startWith(toml("")).catch((error) => error)), /auth_jwt.allowed_tenants: needed/)
    const node = await startWith(toml(`allowed_tenants = ["acme"]`))
    assert.strictEqual(await placeOf(node, as("x", await one.token({ org: "acme" }))), "tenants/acme/ acme/ann")
    assert.strictEqual(await placeOf(node, as("x", await one.token({ org: "beta" }))), 0x86)
    assert.strictEqual(await placeOf(node, as("x", await other.token({ org: "acme" }))), "tenants/beta/ beta/ann")
  })

  it("cannot change the tenant by a renewal", async () => {
    const { node, provider } = await startIssuer(`claim_tenant = "org"`)
    const token = async (org: string) => Buffer.from(await provider.token({ org }))
    const properties = { authenticationMethod: "JWT", authenticationData: await token("acme") }
    const client = await node.connect(5, { properties })
    await renew(client, await token("acme"))
    client.send(authWith(await token("beta")))
    await client.receive("disconnect", { reasonCode: 0x87 })
  })

  it("loses its connection if new settings give it another tenant", async () => {
    const { login, node, place } = await startIssuer("", `authentication.when_revoked = "keep"\n`)
    assert.strictEqual(await place({ sub: "acme/ann" }), 0x87)
    const before = await node.connect(5, await login({ org: "acme" }))
    await setSettings(node, { "auth_jwt.claim_tenant": "org" })
    await before.receive("disconnect", { reasonCode: 0x87 })
    const [acme, beta] = [
      await node.connect(5, await login({ org: "acme" })),
      await node.connect(5, await login({ org: "beta" }))
    ]
    await setSettings(node, { "auth_jwt.allowed_tenants": ["acme"] })
    await beta.receive("disconnect", { reasonCode: 0x87 })
    await acme.ping()
  })

  it("creates its tenant up to the limit, but no removed one", async () => {
    const creating = "tenants.create_at_login = true\ntenants.create_up_to = 1\n"
    const { node, place } = await startIssuer(`claim_tenant = "org"`, creating, [])
    assert.strictEqual(await place({ org: "Acme Inc" }), "tenants/Acme Inc/ Acme Inc/ann")
    assert.strictEqual(await place({ org: "beta" }), 0x97)
    node.broker.builtIn.tenants.remove("Acme Inc", Date.now())
    assert.strictEqual(await place({ org: "Acme Inc" }), 0x87)
  })
})

describe.skipIf(opensslMissing !== undefined)("a certificate", () => {
  const open = async (node: InnerBroker, options: object) => {
    const { port } = node.broker.addresses.find(({ name }) => name === "tls") ?? {}
    const client = await TlsClient.open({ port, rejectUnauthorized: false, ...options })
    onTestFinished(() => client.close())
    if (!await client.isAccepted()) return { client, place: "refused" }
    const { mountpoint, subject } = node.connection(client.clientId)
    return { client, place: `${mountpoint} ${subject.userName}` }
  }

  it("names one tenant by its O or its OU", async () => {
    const subjects = { both: "dev/O=acme/OU=beta", none: "dev", two: "dev/O=acme/O=beta", unknown: "dev/O=other" }
    const pki = new SmallPki({
      ca: { isCa: true },
      server: { by: "ca" },
      ...Object.fromEntries(Object.entries(subjects).map(([name, subject]) => [name, { by: "ca", subject }]))
    })
    onTestFinished(() => rmSync(pki.folder, { recursive: true }))
    const node = await startWith(`[listeners.tls]
      type = "tls"
      address = "127.0.0.1"
      port = 0
      certificate = "${pki.path("server.crt")}"
      key = "${pki.path("server.key")}"
      ca = "${pki.path("ca.crt")}"
      client_certificate = "required"
      authentication = ["certificate"]`)
    const show = (name: string) =>
      open(node, { cert: readFileSync(pki.path(`${name}.crt`)), key: readFileSync(pki.path(`${name}.key`)) })
    let last = await show("both")
    assert.strictEqual(last.place, " dev")
    for (const [field, place] of [["ou", "tenants/beta/ beta/dev"], ["o", "tenants/acme/ acme/dev"]]) {
      await setSettings(node, { "listeners.tls.certificate_tenant": field })
      await last.client.mqtt?.receive("disconnect", { reasonCode: 0x87 })
      last = await show("both")
      assert.strictEqual(last.place, place)
    }
    for (const name of ["none", "two", "unknown"]) assert.strictEqual((await show(name)).place, "refused", name)
  })

  it("that the broker has issued for a tenant needs no setting, and ends with that tenant", async () => {
    const node = await startWith()
    const made = await done(node, "POST", "/certificates/", { hosts: ["localhost"] })
    const issue = (tenant?: string) => done(node, "POST", "/certificates/clients", { name: "dev", tenant })
    const [own, operators] = [await issue("acme"), await issue()]
    await setSettings(node, {
      "listeners.tls.type": "tls",
      "listeners.tls.address": "127.0.0.1",
      "listeners.tls.port": 0,
      "listeners.tls.certificate": made.certificate,
      "listeners.tls.key": made.key,
      "listeners.tls.ca": own.ca_file,
      "listeners.tls.client_certificate": "required",
      "listeners.tls.authentication": ["certificate"]
    })
    const place = async ({ certificate, key }) => (await open(node, { cert: certificate, key })).place
    assert.deepStrictEqual([await place(own), await place(operators)], ["tenants/acme/ acme/dev", " dev"])
    await done(node, "POST", "/certificates/clients/revoke", { name: "dev" })
    assert.deepStrictEqual([await place(own), await place(operators)], ["tenants/acme/ acme/dev", "refused"])
    node.broker.builtIn.tenants.remove("acme", Date.now())
    node.broker.builtIn.tenants.add("acme", Date.now())
    assert.strictEqual(await place(own), "refused")
  })
})

it("an HTTP service names the tenant, and its clients leave when the field changes", async () => {
  const scope = Scope.makeUnsafe()
  onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  const server = await Effect.runPromise(Scope.provide(TestServer.start(), scope))
  const tenants = { ann: "acme", two: ["acme", "beta"], unknown: "other" }
  server.reply = ({ body }) => ({
    type: "application/json",
    body: JSON.stringify({ result: "allow", org: tenants[new URLSearchParams(body).get("username")] })
  })
  const node = await startWith(`authentication.links = ["http"]\nauth_http.auth_req = "${server.url}"`)
  const before = await node.connect(5, as("ann"))
  const listed = async () => (await done(node, "GET", "/tenants/_access")).sources[0]
  assert.deepInclude(await listed(), { reaches: [], missing_line: `auth_http.allowed_tenants = ["(operator)"]` })
  await setSettings(node, { "auth_http.tenant_field": "org" })
  assert.deepInclude(await listed(), { reaches: ["*"], why: "auth_http.tenant_field is set" })
  await before.receive("disconnect", { reasonCode: 0x87 })
  assert.strictEqual(await placeOverHttp(node, "ann"), "tenants/acme/")
  for (const name of ["none", "two", "unknown"]) assert.strictEqual(await placeOf(node, as(name)), 0x87, name)
  const client = await node.connect(5, { clientId: "a", ...as("ann") })
  await setSettings(node, { "auth_http.timeout": "4s" })
  await client.ping()
  assert.strictEqual(node.connection("a").mountpoint, "tenants/acme/")
  await setSettings(node, { "auth_http.tenant_field": "" })
  await client.receive("disconnect", { reasonCode: 0x87 })
})

it("a plugin names the tenant, and its failure lets nobody in", async () => {
  const folder = temporaryFolder()
  writeFileSync(
    join(folder, "tenant.mjs"),
    `export default { api: 1, hooks: { onConnect({ userName = "ann" }) {
      if (userName === "throws") throw new Error("no")
      if (userName !== "silent") return { tenant: { ann: "acme", unknown: "other" }[userName] }
    } } }`
  )
  const provider = await startProvider()
  const node = await startWith(`authentication.links = ["jwt", "anonymous"]
    plugins = { directory = "${folder}", time_limit = "20s" }\n${provider.toml()}`)
  const place = async (sub: string) => placeOf(node, as("x", await provider.token({ sub })))
  assert.strictEqual(await place("ann"), 0x87)
  await setSettings(node, { "tenants.from_plugins": ["tcp"] })
  assert.strictEqual(await place("ann"), "tenants/acme/ acme/ann")
  assert.strictEqual(await placeOverHttp(node, "x", await provider.token({ sub: "ann" })), "tenants/acme/")
  assert.strictEqual(await placeOverHttp(node, "x", await provider.token({ sub: "silent" })), 403)
  assert.strictEqual(await place("throws"), 0x88)
  for (const name of ["silent", "missing", "unknown"]) assert.strictEqual(await place(name), 0x87, name)
  assert.strictEqual(await placeOf(node, {}), 0x87)
  const ban = { kind: "user_name", value: "ann", reason: "", milliseconds: null }
  await done(node, "POST", "/bans/", ban)
  assert.strictEqual(await place("ann"), "tenants/acme/ acme/ann")
  await done(node, "POST", "/bans/", { ...ban, tenant: "acme" })
  assert.strictEqual(await place("ann"), 0x8a)
})

it("the library's authenticate names the tenant, and a look-up without a result refuses the client", async () => {
  const tenants = { ann: "acme", bob: "beta" }
  const broker = await start({
    tenants: { create_at_login: true },
    authenticate: ({ userName = "" }) => userName === "ops" || { userName, tenant: tenants[userName] }
  })
  const service = await connect(broker.url, { username: "ops" })
  await service.subscribeAsync("tenants/+/t")
  for (const username of ["ann", "bob"]) {
    await (await connect(broker.url, { username })).publishAsync("t", "x", { qos: 1 })
  }
  assert.deepStrictEqual(await service.received.first(2), ["tenants/acme/t x", "tenants/beta/t x"])
  assert.strictEqual(await refusalOf(connect(broker.url, { username: "eve" })), 0x87)
})
