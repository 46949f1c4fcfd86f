// The keys, accounts and people of a tenant: their names, limits and ends. walk.long.deno-release.test.ts shows the isolation.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { SignJWT } from "jose"
import { generate, parser } from "mqtt-packet"
import { once } from "node:events"
import { text } from "node:stream/consumers"
import { expect, onTestFinished } from "vitest"
import { rightsOf } from "../../../src/features/sso/personOf.ts"
import { keyOf, storedKey } from "../../../src/access/keys/ApiKey.ts"
import { sso } from "../../../src/features/sso/settings/sso.ts"
import { ctlPrincipal, CurrentPrincipal, inTenant } from "../../../src/manage/Principal.ts"
import { maxAuditEntries } from "../../../src/manage/support/AuditEntry.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { begin, logIn, send, tryLogin } from "../../support/browserLogin.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { OidcProvider } from "../../support/OidcProvider.ts"
import { logInBySso, whoIs } from "../../support/ssoLogin.ts"
import { addTenant, loginOf } from "./support.ts"
import { addKey, ask, type Credentials, ok } from "./walkApi.ts"

const start = async (toml = "") => {
  const broker = await startHttpBroker(fromToml(`authentication.links = ["users"]\n${toml}`))
  onTestFinished(broker.stop)
  const site = { url: broker.url, operator: broker.as.administrator, connect: (options) => broker.connect(5, options) }
  for (const name of ["acme", "rival"]) await addTenant(broker, name, ["dev"])
  const acme = await addKey(site, { name: "admin", tenant: "acme" })
  return {
    broker,
    site,
    acme,
    asAcme: (line: string, body?: object) => ok(site, acme, line, body),
    asOperator: (line: string, body?: object) => ok(site, site.operator, line, body),
    call: (as: Credentials, line: string, body?: object) => {
      const [method = "", path = ""] = line.split(" ")
      return ask(site, as, { method, path, body: body && JSON.stringify(body) })
    },
    ctl: async (...args: ReadonlyArray<string>) => {
      const { stderr, stdout } = await runInProcess([
        "ctl",
        ...args,
        "--data",
        broker.broker.services.settings.node.dataDir
      ])
      return stdout + stderr
    }
  }
}

const durable = { clean: false, properties: { sessionExpiryInterval: 1_000 } }
const ann = { username: "ann", password: Buffer.from("secret") }

describe("the principal of a tenant", () => {
  it("knows its clients and topics by its own names", async () => {
    const { asAcme, site } = await start()
    const will = { topic: "last", payload: Buffer.from("bye"), qos: 0, retain: false } as const
    const device = await site.connect({ clientId: "dev1", ...loginOf("acme", "dev"), ...durable, will })
    await asAcme("POST /subscriptions", { client_id: "dev1", topic_filter: "$share/g/cmd/#", qos: 1 })
    await asAcme("POST /publish", { topic: "cmd/a", payload: "1", retain: true })
    await device.receive("publish", { topic: "cmd/a" })
    expect(await asAcme("GET /clients/dev1")).toMatchObject({
      client_id: "dev1",
      connection: { mountpoint: "" },
      subscriptions: [{ topic_filter: "$share/g/cmd/#" }],
      will: { topic: "last" },
      events: [{ event: "connected" }, { event: "subscribed", topic: "$share/g/cmd/#" }]
    })
    await asAcme("DELETE /subscriptions?client_id=dev1&topic_filter=$share/g/cmd/%23")
    await device.subscribe("queued", 1)
    await device.publish("$delayed/100/later", "2", { qos: 1 })
    await device.publish("state", "3", { qos: 1, retain: true })
    await device.disconnect()
    await eventually("it is away", async () => (await asAcme("GET /devices/dev1")).state === "offline")
    await asAcme("POST /publish", { topic: "queued", payload: "4", qos: 1, properties: { response_topic: "reply" } })
    await asAcme("PUT /devices/dev1", { display_name: "Boiler" })

    const paths = ["sessions", "subscriptions", "topics", "topics/match?topic=queued", "queues/sessions/dev1"]
    const more = ["retained", "retained/state", "delayed", "devices", "topics/tree", "topics/values?topic=state"]
    const all = await Promise.all([...paths, ...more].map((path) => asAcme(`GET /${path}`)))
    expect(all).toMatchObject([
      { sessions: [{ client_id: "dev1", owed: 1 }] },
      { subscriptions: [{ client_id: "dev1", topic_filter: "queued" }] },
      { topics: [{ topic_filter: "queued", subscribers: 1 }] },
      { receivers: [{ client_id: "dev1", topic_filter: "queued" }] },
      { messages: [{ topic: "queued", properties: { response_topic: "reply" } }] },
      { retained: [{ topic: "cmd/a" }, { topic: "state", publisher: "dev1" }] },
      { topic: "state", payload: "3" },
      { delayed: [{ topic: "later", publisher: "dev1" }] },
      { devices: [{ client_id: "dev1", display_name: "Boiler", last_topic: "state" }] },
      { branches: expect.arrayContaining([expect.objectContaining({ topic: "state", retained: true })]) },
      { values: [{ publisher: "dev1", payload: btoa("3") }] }
    ])
    assert.notMatch(JSON.stringify(all), /tenant|\\u001f/)

    await expect(site.connect({ clientId: "dev1", username: "acme/dev", password: Buffer.from("wrong") })).rejects
      .toThrow()
    await eventually("it is refused", async () => (await asAcme("GET /devices/dev1")).state === "refused")
    expect((await asAcme("GET /clients/dev1/events")).events.at(-1)).toMatchObject({ event: "refused" })

    const removal = await asAcme("DELETE /devices/dev1?retained=true")
    expect(removal.changes.map(({ kind }) => kind)).toEqual(["user", "session", "delayed", "entry", "retained"])
    expect(await asAcme("GET /devices")).toMatchObject({ total: 0 })
  })

  it("makes only keys and accounts of its tenant, and only its share", async () => {
    const { acme, asAcme, asOperator, call, site } = await start()
    expect((await asAcme("POST /keys", { name: "viewer-key" })).key).toMatchObject({ name: "acme/viewer-key" })
    for (const tenant of ["rival", "nobody"]) {
      expect(await call(acme, "POST /api/v1/keys", { name: "k", tenant })).toMatchObject({ status: 404 })
    }
    expect(await call(acme, "POST /api/v1/keys", { name: "rival/k" })).toMatchObject({ status: 409 })
    expect(await call(site.operator, "POST /api/v1/keys", { name: "rival/k" })).toMatchObject({ status: 409 })
    const viewer = await addKey(site, { name: "v", role: "viewer" }, acme)
    expect(await call(viewer, "GET /api/v1/clients")).toMatchObject({ status: 200 })
    expect(await call(viewer, "DELETE /api/v1/keys/v")).toMatchObject({ status: 403 })
    const publisher = await addKey(site, { name: "p", role: "publisher", topics: ["in/#"] }, acme)
    for (const [topic, status] of [["in/a", 200], ["out/a", 403]] as const) {
      expect(await call(publisher, "POST /api/v1/publish", { topic, payload: "", retain: true })).toMatchObject({
        status
      })
    }

    await Promise.all(Array.from({ length: 3 }, async (_, line) => {
      for (let index = 0; index < 8; index++) await call(acme, "POST /api/v1/keys", { name: `k${line}${index}` })
    }))
    expect(await asAcme("GET /keys")).toMatchObject({ total: 20 })
    assert.include((await call(acme, "POST /api/v1/keys", { name: "k" })).text, "the tenant has 20 keys already")
    await asOperator("POST /keys", { name: "k", tenant: "rival" })
    await asAcme("DELETE /keys/v")
    await asOperator("DELETE /keys/acme%2Fp")
    expect(await asOperator("GET /keys?tenant=acme")).toMatchObject({ total: 18 })
  })

  it("manages only the users of its tenant, up to tenants.max_users", async () => {
    const { acme, asAcme, asOperator, call, site } = await start("tenants.max_users = 3")
    await asAcme("POST /users", { name: "ann", password: "secret", superuser: true })
    const [root, other] = [
      await site.connect({ clientId: "a", ...loginOf("acme", "ann") }),
      await site.connect({ clientId: "a", ...ann })
    ]
    await root.subscribe("#")
    await other.publish("t", "of the operator", { qos: 1 })
    await root.expectNothing()
    for (
      const wanted of [{ names: ["b", "c"] }, { names: ["b"], own_topics: true }, { names: ["b"], tenant: "rival" }]
    ) {
      assert.oneOf((await call(acme, "POST /api/v1/users/generate", wanted)).status, [404, 409])
    }
    expect(await asAcme("POST /users/generate", { names: ["b"] })).toMatchObject({ users: [{ name: "acme/b" }] })
    await asOperator("POST /users/generate", { names: ["c"], tenant: "acme" })
    await asAcme("DELETE /users/ann?kick=true")
    await root.expectRefused(0x98)
    await other.ping()
    expect((await asAcme("GET /users")).users.map(({ name }) => name)).toEqual(["acme/b", "acme/c", "acme/dev"])
  })

  it("cannot displace the operator's entries of the audit log", async () => {
    const { asAcme, asOperator, broker } = await start()
    const before = (await asOperator("GET /log/audit")).entries
    const add = () =>
      Effect.provideService(
        broker.broker.auditLog.add("key acme/admin", "a", {}),
        CurrentPrincipal,
        inTenant(ctlPrincipal, "acme@1")
      )
    for (let index = 0; index < maxAuditEntries; index++) await Effect.runPromise(add())
    await asAcme("PUT /devices/d", { note: "a" })
    const { entries } = await asOperator("GET /log/audit")
    expect(entries[0]).toMatchObject({ by: "key acme/admin", tenant: "acme", fields: { client_id: "d" } })
    expect([entries.length, entries.slice(-before.length)]).toEqual([maxAuditEntries, before])
  })

  it("gets nothing from the other parts of the site", async () => {
    const { acme, asOperator, broker, call } = await start()
    for (const line of ["GET /metrics", "GET /api/v5/clients", "GET /api/v5/nodes", "GET /api/v1/clients?node=x"]) {
      expect(await call(acme, line), line).toMatchObject({ status: 403 })
    }
    const [username, secret] = atob(acme.authorization.slice("Basic ".length)).split(":")
    expect(await call({}, "POST /api/v5/login", { username, password: secret })).toMatchObject({ status: 403 })
    assert.notInclude((await call(acme, "GET /")).text, "Connections:")
    assert.include((await call(broker.as.viewer, "GET /")).text, "Connections:")
    const live = await begin("POST", `${broker.url}/dashboard/live`, acme, ["status"])
    assert.include(String((await once(live, "data"))[0]), `"status":403`)
    live.destroy()
    expect(await call(acme, "PATCH /dashboard/change?path=tenants/rival", { suspended: true })).toMatchObject({
      status: 403
    })
    expect(await call(acme, "POST /api/v5/publish", { topic: "a", payload: "1", retain: true })).toMatchObject({
      status: 202
    })
    expect((await asOperator("GET /retained")).retained).toMatchObject([{ topic: "tenants/acme/a", tenant: "acme" }])
  })

  it("logs in with an account, and its test client takes only logins of the tenant", async () => {
    const { asAcme, broker } = await start()
    await asAcme("POST /accounts", { name: "ann", password: "long enough" })
    const headers = await logIn(broker.url, "acme/ann", "long enough")
    const login = JSON.parse((await send("GET", `${broker.url}/dashboard/login`, headers)).text)
    expect(login).toMatchObject({ name: "account acme/ann", role: "administrator", tenant: "acme", anonymous: null })
    assert.include(login.endpoints, "GET /api/v1/clients/:clientId")
    assert.notInclude(login.endpoints, "GET /api/v1/status")

    const connack = (credentials: object) =>
      new Promise((resolve, reject) => {
        const options = {
          headers: { cookie: headers.cookie, origin: broker.url },
          protocols: ["mqtt", headers["emqttd-token"]]
        }
        const socket = new WebSocket(`${broker.url.replace("http", "ws")}/dashboard/mqtt?listener=other`, options)
        onTestFinished(() => socket.close())
        socket.binaryType = "arraybuffer"
        socket.addEventListener("error", reject)
        socket.addEventListener("open", () => socket.send(generate({ cmd: "connect", clientId: "w", ...credentials })))
        socket.addEventListener("message", ({ data }) =>
          parser().on("packet", ({ returnCode }) => resolve(returnCode)).parse(Buffer.from(data)))
      })
    expect([await connack(loginOf("acme", "dev")), await connack(loginOf("rival", "dev")), await connack(ann)])
      .toEqual([0, 4, 4])
  })

  it("is refused after a suspension or a removal, also on open streams", async () => {
    const { acme, asAcme, asOperator, broker, call, site } = await start()
    const rival = await addKey(site, { name: "admin", tenant: "rival" })
    await asAcme("POST /accounts", { name: "ann", password: "long enough" })
    const streams = [
      await begin("GET", `${broker.url}/api/v1/messages?topic=a`, acme),
      await begin("POST", `${broker.url}/dashboard/live`, rival, ["clients"])
    ]
    expect(streams.map(({ statusCode }) => statusCode)).toEqual([200, 200])
    await asOperator("PATCH /tenants/acme", { suspended: true })
    broker.broker.builtIn.tenants.remove("rival", Date.now())
    await asOperator("POST /tenants", { name: "rival" })
    assert.include((await call(acme, "GET /api/v1/clients")).text, "the tenant is suspended")
    expect(await call(acme, "POST /api/v1/publish", { topic: "a", payload: "" })).toMatchObject({ status: 403 })
    expect(await tryLogin(broker.url, "acme/ann", "long enough")).toMatchObject({ status: 403, cookie: undefined })
    assert.oneOf((await call(rival, "GET /api/v1/clients")).status, [401, 403])
    await Promise.all(streams.map((one) => text(one).catch(() => "")))
    await asOperator("PATCH /tenants/acme", { suspended: false })
    await asAcme("GET /clients")
    await ok(site, await addKey(site, { name: "admin", tenant: "rival" }), "GET /clients")
  })

  it("gets the alerts of its own devices", async () => {
    const { asAcme, asOperator, site } = await start(
      `[watches.all]\ndevices = ["acme/*"]\ntags = ["x"]\noffline_for = "1s"`
    )
    await asAcme("PUT /devices/dev1", { note: "a" })
    await asOperator("PUT /devices/dev1?tenant=rival", { tags: ["x"] })
    await asOperator("PUT /devices/dev1", { tags: ["x"] })
    await asOperator("POST /users", { name: "own", password: "a long password" })
    const own = { username: "own", password: Buffer.from("a long password") }
    for (const login of [loginOf("acme", "dev"), loginOf("rival", "dev"), own]) {
      await (await site.connect({ clientId: "dev1", ...login })).disconnect()
    }
    const missing = async (query = "") =>
      (await asOperator(`GET /alerts${query}`)).alerts.filter(({ kind }) => kind === "device_missing")
    await eventually("all are missing", async () => (await missing()).length === 3)
    expect(await missing("?tenant=rival")).toMatchObject([{
      subject: "dev1 (tenant rival)",
      client_id: "dev1",
      tenant: "rival"
    }])
    expect(await asAcme("GET /alerts")).toMatchObject({ total: 1, alerts: [{ subject: "dev1", client_id: "dev1" }] })
  })

  it("logs in by single sign-on, and with an access token", async () => {
    const provider = await OidcProvider.start()
    onTestFinished(() => provider.stop())
    const settings = { ...provider.settings, tenant_administrators: ["acme=guests"], tenant_viewers: ["gone=former"] }
    const { asOperator, broker, call } = await start(
      `[sso]\n${Object.entries(settings).map(([key, value]) => `${key} = ${JSON.stringify(value)}`).join("\n")}`
    )
    await provider.allow(`${broker.url}/`)
    const eve = await logInBySso(provider, broker.url, "eve")
    assert.strictEqual(await whoIs(broker.url, eve), "person eve, administrator")
    const bearer = async (...groups: ReadonlyArray<string>) => {
      const token = new SignJWT({ iss: provider.issuer, aud: "emqttd", azp: "ctl", sub: "zoe", groups })
      const signed = token.setExpirationTime("1h").setProtectedHeader({ alg: "RS256", kid: "first" })
      return { authorization: `Bearer ${await signed.sign(provider.signingKey)}` }
    }
    for (const as of [eve, await bearer("guests")]) {
      expect(JSON.parse((await send("GET", `${broker.url}/api/v1/keys`, as)).text).keys).toMatchObject([{
        name: "acme/admin"
      }])
      expect(await send("GET", `${broker.url}/api/v1/status`, as)).toMatchObject({ status: 403 })
    }
    assert.include((await call(await bearer("former"), "GET /api/v1/keys")).text, "the tenant does not exist")
    assert.include((await call(await bearer("former", "guests"), "GET /api/v1/keys")).text, "several tenants")
    broker.broker.builtIn.tenants.remove("acme", Date.now())
    await asOperator("POST /tenants", { name: "acme" })
    // The removal deletes the login a little later.
    assert.oneOf(await whoIs(broker.url, eve), [401, 403])
  })

  it("has the group of a tenant take precedence over sso.viewers, but not over sso.administrators", () => {
    const mapping = { ...sso.defaults, administrators: ["root"], viewers: ["all"], tenantViewers: ["acme=a=b"] }
    expect(rightsOf(mapping, ["all", "a=b"])).toEqual({ role: "viewer", tenant: "acme" })
    expect(rightsOf(mapping, ["root", "a=b"])).toEqual({ role: "administrator" })
    // Otherwise the loss of the tenant's group would open the other tenants.
    expect(rightsOf({ ...mapping, allowedTenants: ["(operator)=all"] }, ["all", "a=b"])).toEqual({ role: "viewer" })
  })

  it("has a record with its tenant", () => {
    const key = {
      name: "acme/k",
      tenant: "acme@1",
      role: "viewer",
      secretHash: Buffer.alloc(32),
      topics: [],
      since: 1,
      expiresAt: null
    } as const
    expect(keyOf(key.name, storedKey(key))).toEqual(key)
  })
})

describe("the operator", () => {
  it("sees the tenant beside the id, filters by it, and addresses its clients", async () => {
    const { asOperator, call, ctl, site } = await start()
    const own = await site.connect({ clientId: "dev1", ...ann })
    assert.notInclude(await ctl("clients", "list"), "TENANT")
    const [acme, rival] = [
      await site.connect({ clientId: "dev1", ...loginOf("acme", "dev") }),
      await site.connect({ clientId: "dev1", ...loginOf("rival", "dev") })
    ]
    for (const name of ["clients", "sessions", "devices"]) {
      const rows = []
      for (let after = ""; after !== "&after=null";) {
        const page = await asOperator(`GET /${name}?limit=1${after}`)
        rows.push(...page[name].map(({ client_id, tenant }) => [client_id, tenant]))
        after = `&after=${page.next}`
      }
      expect(rows, name).toEqual([["dev1", undefined], ["dev1", "acme"], ["dev1", "rival"]])
      assert.match(await ctl(name, "list"), /^CLIENT ID +TENANT .*\ndev1 +- .*\ndev1 +acme .*\ndev1 +rival /)
      assert.match(await ctl(name, "list", "--tenant", "rival"), /^CLIENT ID.*\ndev1 +rival .*\n?$/)
      assert.match(await ctl(name, "show", "dev1", "--tenant", "acme"), /\ntenant +acme\n/)
    }
    const csv = await ctl("devices", "export", "--tenant", "acme")
    assert.match(csv, /,protocol,tenant,status,status_since,cause\r\ndev1,.*,5,acme,online,[^,]+,\r\n?$/)
    assert.strictEqual(
      (await call(site.operator, "GET /api/v1/devices/export/csv?tenant=acme")).text.trim(),
      csv.trim()
    )
    assert.include(await ctl("clients", "list", "--tenant", "nobody"), "there is no tenant nobody")
    await ctl("clients", "kick", "dev1", "--tenant", "acme")
    await acme.expectRefused(0x98)
    await ctl("sessions", "delete", "dev1")
    await own.expectRefused(0x98)
    await rival.ping()
    assert.include(await ctl("events", "dev1", "--tenant", "acme"), "disconnected by the administrator")
  })

  it("is warned that a user without a tenant reaches all tenants", async () => {
    const { ctl } = await start()
    assert.include(await ctl("users", "add", "own", "--generate"), "can use the topics of all tenants")
    assert.notInclude(await ctl("users", "add", "dev2", "--generate", "--tenant", "acme"), "all tenants")
  })

  it("makes a key with which ctl shows the tenant's view", async () => {
    const { broker, ctl, site } = await start()
    await site.connect({ clientId: "dev1", ...loginOf("acme", "dev") })
    await site.connect({ clientId: "dev2", ...loginOf("rival", "dev") })
    const [key = ""] = (await ctl("keys", "add", "ci", "--tenant", "acme")).split("\n")
    await ok(site, basic(key), "GET /clients")
    const remote = async (...args: ReadonlyArray<string>) => {
      const { stderr, stdout } = await runInProcess(["ctl", ...args, "--url", broker.url, "--key", key])
      return stdout + stderr
    }
    assert.match(await remote("devices", "list"), /^CLIENT ID +NAME .*\ndev1 .*\n?$/)
    assert.match(await remote("devices", "show", "dev1"), /^device +dev1\n/)
    assert.match(await remote("devices", "export"), /,protocol,status,status_since,cause\r\ndev1,/)
    assert.match(
      await remote("users", "add", "dev3", "--generate"),
      /^(?![^]*(?:Only the operator|all tenants))[^]*acme\/dev3/
    )
    assert.match(await remote("users", "list"), /^USER .*\nacme\/dev .*\nacme\/dev3 .*\n?$/)
    assert.include(await remote("status"), "Only the operator")
  })
})
