// A source of logins reaches only the tenants of its grant. isolation.long.test.ts tries all sources together.
import { assert, expect, it, onTestFinished } from "@effect/vitest"
import { Effect } from "effect"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { whyFenced } from "../../../src/access/tenants/sourceGrants.ts"
import { missingGrants } from "../../../src/app/access/missingGrants.ts"
import { tenantQualifier } from "../../../src/base/platform/peerName.ts"
import { storedSubject, subjectText } from "../../../src/broker/publish/storedSubject.ts"
import { startProvider } from "../../access/authentication/provider.ts"
import { send } from "../../support/browserLogin.ts"
import { opensslMissing } from "../../support/certificates.ts"
import type { InnerBroker } from "../../support/innerBroker.ts"
import { OidcProvider } from "../../support/OidcProvider.ts"
import { SmallPki } from "../../support/SmallPki.ts"
import { finishLogin, logInBySso, visitProvider, whoIs } from "../../support/ssoLogin.ts"
import { TlsClient } from "../../support/TlsClient.ts"
import { as, done, placeOf, setSettings, startWith } from "./loginSupport.ts"
import { addTenant, loginOf } from "./support.ts"

const missingLines = async (node: InnerBroker) =>
  (await done(node, "GET", "/tenants/_access")).sources.flatMap(({ missing_line }) => missing_line ?? [])

const urlOf = ({ broker }: InnerBroker) => `http://127.0.0.1:${broker.httpAddresses[0]?.port}`

it("an issuer without a grant loses only the tenants, and the operator learns the line that grants them", async () => {
  const partner = await startProvider()
  const table = partner.toml(`claim_superuser = "root"`, "jwt_issuers.partner")
  const node = await startWith(`authentication.links = ["jwt", "users"]\n${table}`, [])
  const check = () => Effect.runPromise(missingGrants(node.broker.currentSettings))
  const client = await node.connect(5, { clientId: "p", ...as("x", await partner.token({ root: true })) })
  const publish = (topic: string) => done(node, "POST", "/publish", { topic, payload: "x", qos: 1 })
  await client.subscribe("#")
  await publish("tenants/acme/before")
  await client.receive("publish", { topic: "tenants/acme/before" })
  assert.deepStrictEqual(await check(), [])

  await addTenant(node, "acme", ["dev"])
  await client.subscribe("$SYS/brokers/+/+/acme/#")
  await placeOf(node, loginOf("acme", "dev"))
  for (const topic of ["tenants/acme/secret", "public"]) await publish(topic)
  await client.receive("publish", { topic: "public" })
  const line = `jwt_issuers.partner.allowed_tenants = ["(operator)"]`
  assert.deepStrictEqual(await missingLines(node), [line])
  expect(await check()).toEqual([expect.stringContaining(line)])
  const will = subjectText(node.connection("p").subject, "", { topic: "tenants/acme/a", qos: 1, retain: false })
  assert.isDefined(whyFenced(node.broker.currentSettings, storedSubject(will, "p").subject))

  await setSettings(node, { "jwt_issuers.partner.allowed_tenants": ["(operator)"] })
  await publish("tenants/acme/granted")
  await client.receive("publish", { topic: "tenants/acme/granted" })
  await setSettings(node, { "jwt_issuers.partner.allowed_tenants": ["(none)"] })
  for (const topic of ["tenants/acme/secret", "public"]) await publish(topic)
  await client.receive("publish", { topic: "public" })
  assert.deepStrictEqual(await missingLines(node), [])
})

it("each back end, the library and the plugins name only their tenants", async () => {
  const node = await startWith()
  const gate = node.broker.services.authentication.tenantGate!
  const backEnds = ["http", "ldap", "mysql", "postgres", "redis"]
  const subjectOf = (by: string) => ({ ...nobodyKnown("c"), by, listener: "tcp" })
  const isFenced = (by: string) => whyFenced(node.broker.currentSettings, subjectOf(by)) !== undefined
  assert.deepStrictEqual([...backEnds, "users", "password_file x", "authenticate"].filter(isFenced), backEnds)
  const keys = [...backEnds.map((type) => `auth_${type}.allowed_tenants`), "tenants.allowed_for_library"]
  await setSettings(node, Object.fromEntries(keys.map((key) => [key, ["acme"]])))
  for (const by of [...backEnds, "authenticate"]) {
    const identify = (tenant: string) => gate.identify({ ...subjectOf(by), tenant, certificate: undefined })
    expect([identify("acme"), identify("beta"), gate.refusalAt(subjectOf(by), "")], by)
      .toMatchObject([{ tenant: "acme@1" }, { reasonCode: 0x87 }, { reasonCode: 0x87 }])
    assert.isTrue(gate.isMisplaced({ ...subjectOf(by), tenant: "beta@1" }, undefined))
  }
  await setSettings(node, { "tenants.from_plugins": ["tcp"], "tenants.allowed_for_plugins": ["beta"] })
  expect(["acme", "beta"].map((name) => gate.afterPlugins(subjectOf("jwt"), name)))
    .toMatchObject([{ reasonCode: 0x87 }, { tenant: "beta@1" }])
})

it.skipIf(opensslMissing !== undefined)("a CA names only its tenants, whatever it copies from another", async () => {
  const pki = new SmallPki({
    server: {},
    one: { isCa: true },
    two: { isCa: true },
    copy: { isCa: true, by: "one", subject: "two/OU=copy" },
    honest: { by: "two", subject: "dev/O=beta" },
    guest: { by: "one", subject: "dev/O=beta" },
    marked: { by: "one", subject: `dev/O=beta/dnQualifier=${tenantQualifier}1` },
    nested: { by: "copy", subject: "dev/O=beta" }
  })
  onTestFinished(() => pki.remove())
  const node = await startWith(`[listeners.tls]
    address = "127.0.0.1"
    port = 0
    certificate = "${pki.path("server.crt")}"
    key = "${pki.path("server.key")}"
    ca = "${pki.join("both.crt", "one", "two")}"
    client_certificate = "required"
    authentication = ["certificate"]`)
  const { port } = node.broker.addresses.find(({ name }) => name === "tls") ?? {}
  const place = async (name: string, ...chain: ReadonlyArray<string>) => {
    const files = { cert: pki.text(name, ...chain), key: pki.text(`${name}.key`) }
    const client = await TlsClient.open({ port, rejectUnauthorized: false, ...files })
    onTestFinished(() => client.close())
    if (!await client.isAccepted()) return "refused"
    const { subject } = node.connection(client.clientId)
    return subject.tenant ?? (whyFenced(node.broker.currentSettings, subject) === undefined ? "operator" : "fenced")
  }
  const places =
    async () => [await place("honest"), await place("guest"), await place("marked"), await place("nested", "copy")]
  assert.deepStrictEqual(await places(), ["fenced", "fenced", "refused", "fenced"])
  await setSettings(node, { "listeners.tls.allowed_tenants": ["(operator)=two"] })
  assert.deepStrictEqual(await places(), ["operator", "fenced", "refused", "fenced"])
  await setSettings(node, { "listeners.tls.allowed_tenants": [], "listeners.tls.certificate_tenant": "o" })
  assert.deepStrictEqual(await places(), ["refused", "refused", "refused", "refused"])
  assert.deepStrictEqual(await missingLines(node), [`listeners.tls.allowed_tenants = ["TENANT=one", "TENANT=two"]`])
  await setSettings(node, { "listeners.tls.allowed_tenants": ["acme=one", "beta=two"] })
  assert.deepStrictEqual(await places(), ["beta@1", "refused", "refused", "refused"])
})

it("a viewer by single sign-on needs a grant from the first tenant on", async () => {
  const provider = await OidcProvider.start({ hasOpaqueAccessTokens: true })
  provider.users.set("bob", { groups: ["staff"] })
  onTestFinished(() => provider.stop())
  const table = Object.entries(provider.settings).map(([key, value]) => `sso.${key} = ${JSON.stringify(value)}`)
  const node = await startWith(table.join("\n"), [])
  const url = urlOf(node)
  await provider.allow(`${url}/`)
  const bob = await logInBySso(provider, url, "bob")
  assert.strictEqual(await whoIs(url, bob), "person bob, viewer")
  await addTenant(node, "acme")
  assert.strictEqual(await whoIs(url, bob), 401)
  assert.include((await finishLogin(url, await visitProvider(provider, url, "bob"))).text, "sso.allowed_tenants")
  assert.deepStrictEqual(await missingLines(node), [`sso.allowed_tenants = ["(operator)=staff"]`])
  // Only UserInfo has the tenant's group.
  provider.users.set("carl", { groups: ["staff"], userInfo: { groups: ["acme-admins"] } })
  await setSettings(node, { "sso.tenant_administrators": ["acme=acme-admins"] })
  assert.strictEqual(await whoIs(url, await logInBySso(provider, url, "carl")), "person carl, administrator")
  await setSettings(node, { "sso.allowed_tenants": ["(operator)=staff"] })
  assert.strictEqual(await whoIs(url, await logInBySso(provider, url, "bob")), "person bob, viewer")
})

it("the * of a proxy needs a grant, and a named person keeps the role of that name", async () => {
  const node = await startWith(`[http]
    login_header = "Remote-User"
    login_proxies = ["127.0.0.1"]
    login_administrators = ["*"]
    login_viewers = ["ann"]`)
  const roleOf = async (name: string) =>
    JSON.parse((await send("GET", `${urlOf(node)}/dashboard/login`, { "remote-user": name })).text).role
  assert.deepStrictEqual([await roleOf("ann"), await roleOf("eve")], ["viewer", undefined])
  assert.deepStrictEqual(await missingLines(node), [`http.login_allowed_tenants = ["(operator)"]`])
  await setSettings(node, { "http.login_allowed_tenants": ["(operator)"] })
  assert.strictEqual(await roleOf("eve"), "administrator")
})
