// Single sign-on against a real provider, with the requests of the page. test/features/sso/dashboard/sso.release.test.ts uses a browser.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Latch } from "effect"
import { SignJWT } from "jose"
import { generateKeyPairSync } from "node:crypto"
import * as fs from "node:fs"
import { createServer } from "node:http"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { leaseMillis } from "../../../src/features/sso/RecheckLeases.ts"
import { storeFailure } from "../../../src/store/Engine.ts"
import { awaitBatch } from "../../../src/store/whenCommitted.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { WorkerNode } from "../../cli/WorkerNode.ts"
import { ApiClient, withHttp } from "../../cluster/ApiClient.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { get, patch } from "../../manage/config/calls.ts"
import { adminCall } from "../../support/adminCall.ts"
import { begin, logIn, password, send, tryLogin } from "../../support/browserLogin.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"
import { jumpClock } from "../../support/jumpClock.ts"
import { OidcProvider, type ProviderOptions } from "../../support/OidcProvider.ts"
import { SmallPki } from "../../support/SmallPki.ts"
import { finishLogin, logInBySso, visitProvider, whoIs } from "../../support/ssoLogin.ts"
import { SsoService } from "../../../src/features/sso/SsoService.ts"

const peopleOf = ({ extensions }) => extensions.get(SsoService).people

const minute = 60_000
const [ann, bob] = ["person ann, administrator", "person bob, viewer"]

const startProvider = async (options?: ProviderOptions) => {
  const provider = await OidcProvider.start(options)
  onTestFinished(() => provider.stop())
  return provider
}

const flagsOf = ({ settings: { administrators, client_id, client_secret, issuer, scopes, viewers } }: OidcProvider) =>
  Object.fromEntries(
    Object.entries({ issuer, client_id, client_secret, scopes, administrators, viewers })
      .map(([key, value]) => [`sso.${key}`, String(value)])
  )

/** The settings of `[sso]` are stored ones, so a test can change them. */
const start = async (options: ProviderOptions = {}, flags: Readonly<Record<string, string>> = {}) => {
  const provider = await startProvider(options)
  const broker = await startHttpBroker(fromToml("", flags))
  onTestFinished(broker.stop)
  const change = async (set: object) => {
    const { body, status } = await patch(broker, { set })
    assert.strictEqual(status, 200, JSON.stringify(body))
  }
  if (!("sso.issuer" in flags)) await change(flagsOf(provider))
  const { url } = broker
  await provider.allow(`${url}/`)
  return {
    provider,
    broker,
    url,
    change,
    logInAs: (user: string, cookies?: Map<string, string>) => logInBySso(provider, url, user, { cookies }),
    tryAs: async (user: string) => finishLogin(url, await visitProvider(provider, url, user)),
    tryToBegin: () => send("POST", `${url}/sso/login`, {}, { redirect_uri: `${url}/sso/callback` }),
    pass: (millis: number) => jumpClock(broker.broker, millis),
    refreshes: () => provider.grants.filter((grant) => grant === "refresh_token").length,
    alerts: (kind = "sso_failing") =>
      broker.broker.services.log.alerts.active.filter((one) => one.kind.name === kind).map(({ detail }) => detail)
        .join()
  }
}

describe("a login by single sign-on", () => {
  it("has the role of a group or of a role in the access token, and the audit log names the person", async () => {
    const { broker, logInAs, url } = await start()
    const [asAnn, asBob] = [await logInAs("ann"), await logInAs("bob")]
    assert.deepStrictEqual([await whoIs(url, asAnn), await whoIs(url, asBob)], [ann, bob])
    const addUser = async (headers: object) =>
      (await send("POST", `${url}/api/v1/users`, headers, { name: "door", password })).status
    assert.deepStrictEqual([await addUser(asBob), await addUser({ ...asAnn, "emqttd-token": "" })], [403, 403])
    assert.isBelow(await addUser(asAnn) ?? 500, 300)
    assert.include(JSON.stringify(await get(broker, "log/audit")), "person ann")
  })

  it("gives nothing without a mapping, and says why", async () => {
    const { alerts, change, provider, tryAs } = await start()
    provider.users.set("many", { groups: [], claims: { _claim_names: { groups: "src1" } } })
    provider.users.set("liar", { groups: [], claims: { email: "boss@example.org", email_verified: false } })
    provider.users.set("off", { groups: ["admins"], isDisabled: true })
    await change({ "sso.claim_roles": ["groups", "email"], "sso.viewers": ["boss@example.org"] })
    const reasons = { eve: /eve has no role.*guests/, many: /too many/, liar: /no group/, off: /account is disabled/ }
    for (const [user, reason] of Object.entries(reasons)) {
      const { cookie, status, text } = await tryAs(user)
      assert.deepStrictEqual([status, cookie], [403, undefined], user)
      assert.match(text, reason)
    }
    assert.strictEqual(alerts(), "")
  })

  it("needs the verifier of its own response, works once, and raises no alert for a stranger", async () => {
    const { alerts, provider, url } = await start()
    const [own, other] = [await visitProvider(provider, url, "ann"), await visitProvider(provider, url, "ann")]
    const withParameter = (name: string, value: string) => {
      const query = new URLSearchParams(own.response)
      query.set(name, value)
      return { ...own, response: String(query) }
    }
    const statusOf = async (body: unknown) => (await finishLogin(url, body)).status
    const refused = [
      { ...own, verifier: other.verifier },
      withParameter("code", new URLSearchParams(other.response).get("code") ?? ""),
      withParameter("code", ""),
      withParameter("iss", "https://other.example"),
      withParameter("error", "invalid_client")
    ]
    for (const body of refused) assert.strictEqual(await statusOf(body), 403, body.response)
    const invalid = [[], {}, { ...own, verifier: "" }, { ...own, redirect_uri: url }, {
      ...own,
      more: "x".repeat(20_000)
    }]
    for (const body of invalid) assert.strictEqual(await statusOf(body), 400)
    assert.strictEqual((await send("POST", `${url}/sso`, { origin: "http://other.example" }, own)).status, 403)
    assert.deepStrictEqual([await statusOf(own), await statusOf(own)], [204, 403])
    assert.strictEqual(alerts(), "")
  })

  it("works with opaque access tokens, a slash after the issuer, and without an end-session endpoint", async () => {
    const { logInAs, url } = await start({ hasOpaqueAccessTokens: true, hasTrailingSlash: true, hasEndSession: false })
    const login = await logInAs("ann")
    assert.strictEqual(await whoIs(url, login), ann)
    const { headers, statusCode } = (await begin("POST", `${url}/logout`, login)).resume()
    assert.deepStrictEqual([statusCode, headers.location, await whoIs(url, login)], [204, undefined, 401])
  })

  it("finds groups that only UserInfo has", async () => {
    const { logInAs, pass, url } = await start({ hasOpaqueAccessTokens: true, hasBareIdTokens: true })
    const login = await logInAs("ann")
    pass(20 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
  })

  it("keeps a small record for a person with thousands of groups", async () => {
    const { broker, logInAs, provider, url } = await start()
    provider.users.set("ann", { groups: [...Array.from({ length: 3_000 }, (_, at) => `department-${at}`), "admins"] })
    assert.strictEqual(await whoIs(url, await logInAs("ann")), ann)
    assert.isBelow(JSON.stringify([...peopleOf(broker.broker).records.bySlot]).length, 1_000)
  })

  it("trusts a private CA only if the settings name it", async () => {
    const pki = new SmallPki({ ca: { isCa: true }, server: { by: "ca" } })
    onTestFinished(() => fs.rmSync(pki.folder, { recursive: true }))
    const provider = await startProvider({ tls: { cert: pki.text("server", "ca"), key: pki.text("server.key") } })
    const without = await start({}, flagsOf(provider))
    assert.strictEqual((await without.tryToBegin()).status, 503)
    assert.match(without.alerts(), /certificate/)
    const { url } = await start({}, { ...flagsOf(provider), "sso.ca": pki.path("ca.crt") })
    await provider.allow(`${url}/`)
    const cookies = new Map()
    const login = await logInBySso(provider, url, "ann", { cookies })
    assert.strictEqual(await whoIs(url, login), ann)
    await provider.visit(`${provider.issuer}/session/end`, "ann", cookies)
    assert.strictEqual(await whoIs(url, login), 401)
  })

  it("names a wrong secret and a wrong issuer in an alert, and not to the browser", async () => {
    const { alerts, change, provider, tryAs, tryToBegin } = await start()
    await change({ "sso.client_secret": "wrong" })
    const { status, text } = await tryAs("ann")
    assert.strictEqual(status, 503)
    assert.notInclude(text, "secret")
    assert.include(alerts(), "sso.client_secret")
    await change({ "sso.issuer": `${provider.issuer}/`, "sso.client_secret": "secret-dashboard" })
    assert.strictEqual((await tryToBegin()).status, 503)
    assert.match(alerts(), /calls itself/)
  })

  it("applies [outbound] to an endpoint that discovery names", async () => {
    const [provider, port] = [await startProvider(), await freePort()]
    const issuer = `http://127.0.0.1:${port}`
    const document = { ...await (await fetch(`${provider.issuer}/.well-known/openid-configuration`)).json(), issuer }
    const front = createServer((_, response) =>
      response.setHeader("content-type", "application/json").end(JSON.stringify(document))
    ).listen(port, "127.0.0.1")
    onTestFinished(() => void front.close())
    const { alerts, url } = await start({}, {
      ...flagsOf(provider),
      "sso.issuer": issuer,
      "outbound.deny": "127.0.0.0/8,::1"
    })
    await provider.allow(`${url}/`)
    const body = await visitProvider(provider, url, "ann")
    const response = body.response.replace(/iss=[^&]*/, `iss=${issuer}`)
    assert.strictEqual((await finishLogin(url, { ...body, response })).status, 503)
    assert.include(alerts(), "outbound.deny")
    assert.isEmpty(provider.grants)
  })

  it("lets only a few logins of one address wait for the provider, and they share one discovery", async () => {
    const { broker, provider, tryToBegin } = await start()
    const { promise, resolve } = Promise.withResolvers<void>()
    let requests = 0
    provider.gate = () => (requests++, promise)
    const all = Array.from({ length: 36 }, tryToBegin)
    await eventually("four are refused", () => broker.broker.services.counters.sso_logins_refused_total === 4)
    resolve()
    assert.lengthOf((await Promise.all(all)).filter(({ status }) => status === 200), 32)
    assert.strictEqual(requests, 1)
  })

  it("is checked by emqttd check", async () => {
    const check = async (...settings: ReadonlyArray<string>) =>
      (await runInProcess(["check", ...settings.flatMap((one) => ["--set", `sso.${one}`])])).stderr
    const issuer = "issuer=http://id.example.com"
    assert.include(await check(issuer), "needs sso.client_id")
    assert.include(await check(issuer, "ctl_client_id=ctl"), "need sso.audience")
    assert.include(await check(`${issuer}/.well-known/openid-configuration`), "the https:// URL of an issuer")
    const warnings = await check(issuer, "client_id=a")
    for (const part of ["has no TLS", "nobody can log in"]) assert.include(warnings, part)
  })

  it.each([["ca", "missing.crt"], ["client_secret", "file://missing.secret"]])(
    "fails the check and the start if the file of %s is missing",
    async (key, value) => {
      const flags = { "sso.issuer": "http://127.0.0.1", "sso.client_id": "a", [`sso.${key}`]: value }
      const checked = await runInProcess(["check", ...Object.entries(flags).flatMap((one) => ["--set", one.join("=")])])
      assert.strictEqual(checked.code, 78)
      assert.include(checked.stderr, `no such file (sso.${key})`)
      const started = await startHttpBroker(fromToml("", flags)).then(({ stop }) => stop(), (error) => error)
      assert.strictEqual(started?.exitCode, 78)
    }
  )

  it("is not offered with default settings", async () => {
    const broker = await startHttpBroker()
    onTestFinished(broker.stop)
    const { url } = broker
    assert.deepStrictEqual(JSON.parse((await send("GET", `${url}/dashboard/methods`)).text), {
      sso: false,
      local: true
    })
    assert.strictEqual(
      (await send("POST", `${url}/sso/login`, {}, { redirect_uri: `${url}/sso/callback` })).status,
      404
    )
  })
})

describe("the recheck", () => {
  it("uses each refresh token once, until the login ends after a week", async () => {
    const { logInAs, pass, refreshes, url } = await start()
    const login = await logInAs("ann")
    assert.deepStrictEqual([await whoIs(url, login), refreshes()], [ann, 0])
    for (const round of [1, 2, 3]) {
      pass(2 * 24 * 60 * minute)
      assert.deepStrictEqual(await Promise.all([1, 2, 3].map(() => whoIs(url, login))), [ann, ann, ann])
      assert.strictEqual(refreshes(), round)
    }
    pass(24 * 60 * minute)
    assert.strictEqual(await whoIs(url, login), 401)
  })

  it("ends the live stream of a person who is disabled", async () => {
    const { alerts, logInAs, pass, provider, url } = await start()
    const [stays, leaves] = [await logInAs("bob"), await logInAs("ann")]
    const stream = await begin("POST", `${url}/dashboard/live`, leaves, ["load"])
    assert.strictEqual(stream.statusCode, 200)
    provider.users.delete("ann")
    pass(5 * minute)
    await new Promise((resolve) => stream.on("error", () => {}).on("close", resolve).resume())
    assert.deepStrictEqual([await whoIs(url, leaves), await whoIs(url, stays), alerts()], [401, bob, ""])
  })

  it("follows the groups at the provider, and changed mappings at once", async () => {
    const { change, logInAs, pass, provider, url } = await start()
    const [asAnn, asBob] = [await logInAs("ann"), await logInAs("bob")]
    provider.users.set("ann", { groups: ["staff"] })
    provider.users.set("bob", { groups: [] })
    pass(15 * minute)
    assert.deepStrictEqual([await whoIs(url, asAnn), await whoIs(url, asBob)], ["person ann, viewer", 401])
    await change({ "sso.administrators": ["staff"] })
    assert.strictEqual(await whoIs(url, asAnn), ann)
    await change({ "sso.client_id": "another" })
    assert.strictEqual(await whoIs(url, asAnn), 401)
    await change({ "sso.client_id": "dashboard", "sso.administrators": ["admins"], "sso.viewers": [] })
    assert.strictEqual(await whoIs(url, asAnn), 401)
  })

  it("outlasts a short outage of the provider, and ends a login after 15 minutes of it", async () => {
    const { alerts, broker, logInAs, pass, provider, url } = await start()
    const login = await logInAs("ann")
    const isDue = () => peopleOf(broker.broker).stateOf(login.cookie.slice(-43))?.isDue
    let requests = 0
    provider.gate = () => void requests++
    provider.isDown = true
    pass(5 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    await eventually("the alert begins", () => alerts().includes("503"))
    assert.deepStrictEqual([await whoIs(url, login), requests], [ann, 1])
    provider.isDown = false
    pass(leaseMillis)
    await eventually("the provider confirms it", async () => await whoIs(url, login) === ann && !isDue())
    provider.isDown = true
    pass(15 * minute)
    assert.strictEqual(await whoIs(url, login), 401)
    provider.isDown = false
    pass(leaseMillis)
    assert.strictEqual(await whoIs(url, login), 401)
  })

  it("takes an outage of UserInfo for a failure of the provider, and keeps the rotated refresh token", async () => {
    const { alerts, broker, logInAs, pass, provider, refreshes, tryAs, url } = await start({
      hasOpaqueAccessTokens: true,
      hasBareIdTokens: true
    })
    const login = await logInAs("ann")
    const isDue = () => peopleOf(broker.broker).stateOf(login.cookie.slice(-43))?.isDue
    provider.gate = (path) => void (provider.isDown = path === "/me")
    pass(5 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    await eventually("the alert begins", () => /UserInfo.*503/.test(alerts()))
    assert.deepStrictEqual([await whoIs(url, login), refreshes(), isDue()], [ann, 1, true])
    assert.strictEqual((await tryAs("ann")).status, 503)
    provider.gate = () => void (provider.isDown = false)
    pass(leaseMillis)
    await eventually("the provider confirms it", async () => await whoIs(url, login) === ann && !isDue())
  })

  it("does not confirm a login by its access token alone while UserInfo fails", async () => {
    const { alerts, logInAs, pass, provider, url } = await start()
    const login = await logInAs("ann")
    // Only the ID token and UserInfo make her an administrator. A refresh need not bring an ID token.
    provider.users.set("ann", { groups: [], roles: ["staff"] })
    provider.issued.push = (body) => Number(Reflect.deleteProperty(body, "id_token"))
    provider.gate = (path) => void (provider.isDown = path === "/me")
    pass(5 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    await eventually("the alert begins", () => /UserInfo.*503/.test(alerts()))
  })

  it("does not hold up a request for a slow provider, nor bring back a login that ends meanwhile", async () => {
    const { broker, logInAs, pass, provider, refreshes, url } = await start()
    const login = await logInAs("ann")
    const { promise, resolve } = Promise.withResolvers<void>()
    provider.gate = () => promise
    pass(5 * minute)
    assert.strictEqual((await send("POST", `${url}/logout`, login)).status, 204)
    resolve()
    await eventually("the provider responds", () => refreshes() === 1)
    assert.deepStrictEqual([await whoIs(url, login), peopleOf(broker.broker).records.size], [401, 0])
  })

  it("ends a login without a refresh token after 15 minutes, and tells the operator", async () => {
    const { alerts, change, logInAs, pass, url } = await start()
    await change({ "sso.scopes": "profile,email" })
    const login = await logInAs("ann")
    assert.include(alerts("setup_problem"), "offline_access")
    pass(10 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    pass(5 * minute)
    assert.strictEqual(await whoIs(url, login), 401)
  })

  it("waits until the rotated refresh token is on disk, or reports that it is not", async () => {
    const { broker, logInAs, pass, url } = await start()
    const login = await logInAs("ann")
    const { engine } = broker.broker
    const [commit, disk] = [engine.commit.bind(engine), Latch.makeUnsafe()]
    engine.commit = (changes) => disk.whenOpen(Effect.suspend(() => commit(changes)))
    onTestFinished(() => void disk.openUnsafe())
    pass(15 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    await eventually("the warning", () => broker.lines.join().includes("not on disk yet"))
  })

  it("works on a full disk, and so does the login", async () => {
    const { alerts, broker, logInAs, pass, refreshes, url } = await start()
    const { engine } = broker.broker
    const { commit } = engine
    engine.commit = () => Effect.fail(storeFailure("full", "no space"))
    onTestFinished(() => void (engine.commit = commit))
    const login = await logInAs("ann")
    pass(15 * minute)
    assert.deepStrictEqual([await whoIs(url, login), refreshes(), alerts()], [ann, 1, ""])
    assert.include(broker.lines.join(), "not on disk yet")
  })

  it("is due in time for a record from a node whose clock is ahead", async () => {
    const { broker, logInAs, pass, provider, url } = await start()
    const login = await logInAs("ann")
    const people = peopleOf(broker.broker).records
    const [[slot, record]] = people["entries"]
    const later = Date.now() + 24 * 60 * minute
    people.take(slot, people.kind.codec.encode({ ...record, confirmed_at: later, confirmed_at_system: later }))
    provider.users.delete("ann")
    assert.strictEqual(await whoIs(url, login), ann)
    pass(15 * minute)
    assert.strictEqual(await whoIs(url, login), 401)
  })

  it("leaves no token in the store or in the log", async () => {
    const { broker, logInAs, pass, provider, url } = await start()
    const login = await logInAs("ann")
    pass(15 * minute)
    assert.strictEqual(await whoIs(url, login), ann)
    const [{ sealed }] = peopleOf(broker.broker).records.bySlot.values()
    await broker.end()
    const { dataDir } = broker.broker.currentSettings.node
    const files = fs.readdirSync(dataDir).filter((name) => fs.statSync(path.join(dataDir, name)).isFile())
    const all = files.map((name) => fs.readFileSync(path.join(dataDir, name), "latin1")).join() + broker.lines.join() +
      atob(sealed)
    assert.include(all, "cookie_sha256")
    const tokens = provider.issued.flatMap((one) => [one.refresh_token, one.id_token, one.access_token])
    for (const secret of [...tokens, login.cookie]) assert.isFalse(all.includes(secret.slice(-40)))
  })
})

describe("a logout", () => {
  it("at the dashboard leads to that of the provider, and back", async () => {
    const { logInAs, provider, url } = await start()
    const cookies = new Map()
    const login = await logInAs("ann", cookies)
    const { location = "" } = (await begin("POST", `${url}/logout`, login)).resume().headers
    assert.strictEqual(await whoIs(url, login), 401)
    assert.strictEqual(new URL(location).searchParams.get("id_token_hint"), provider.issued[0]?.id_token)
    assert.strictEqual(await provider.visit(location, "ann", cookies), `${url}/`)
    assert.strictEqual(await whoIs(url, await logInAs("bob", cookies)), bob)
  })

  it("at the dashboard revokes the refresh token, and does not wait for that", async () => {
    const { logInAs, provider, url } = await start()
    const login = await logInAs("ann")
    const { promise: held, resolve: release } = Promise.withResolvers<void>()
    provider.gate = (path) => path === "/token/revocation" ? held : undefined
    assert.strictEqual((await send("POST", `${url}/logout`, login)).status, 204)
    release()
    const [{ refresh_token = "" }] = provider.issued
    await eventually("the provider refuses the token", async () => {
      const { client_id, client_secret } = provider.settings
      // With a scope that was not granted, a valid token is not used up.
      const form = { client_id, client_secret, grant_type: "refresh_token", refresh_token, scope: "other" }
      const response = await fetch(`${provider.issuer}/token`, { method: "POST", body: new URLSearchParams(form) })
      return (await response.json()).error === "invalid_grant"
    })
  })

  it("at the provider ends the logins of that session only", async () => {
    const { logInAs, provider, url } = await start()
    const cookies = new Map()
    const [leaves, stays] = [await logInAs("ann", cookies), await logInAs("ann")]
    await provider.visit(`${provider.issuer}/session/end`, "ann", cookies)
    assert.deepStrictEqual([await whoIs(url, leaves), await whoIs(url, stays)], [401, ann])
  })

  it("needs a valid logout token. One without a session ends all logins of the person", async () => {
    const { alerts, logInAs, provider, url } = await start()
    const logins = [await logInAs("ann"), await logInAs("ann"), await logInAs("bob")]
    const post = async (logout_token: string) =>
      (await fetch(`${url}/sso/logout`, { method: "POST", body: new URLSearchParams({ logout_token }) })).status
    const now = Math.floor(Date.now() / 1_000)
    const events = { "http://schemas.openid.net/event/backchannel-logout": {} }
    const sign = (claims: object, key = provider.signingKey) =>
      new SignJWT({ iss: provider.issuer, aud: "dashboard", sub: "id-ann", exp: now + 600, events, ...claims })
        .setProtectedHeader({ alg: "RS256", kid: "first" }).sign(key)
    const forged = await sign({}, generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey)
    for (const token of ["", "x".repeat(20_000), forged, provider.issued[0].id_token]) {
      assert.strictEqual(await post(token), 400)
    }
    assert.strictEqual(alerts(), "")
    for (const claims of [{ aud: "ctl" }, { iss: url }, { nonce: "a" }, { sub: undefined }, { exp: now - 600 }]) {
      assert.strictEqual(await post(await sign(claims)), 400, JSON.stringify(claims))
    }
    assert.include(alerts(), "expired")
    assert.deepStrictEqual(await Promise.all(logins.map((one) => whoIs(url, one))), [ann, ann, bob])
    assert.strictEqual(await post(await sign({})), 200)
    assert.deepStrictEqual(await Promise.all(logins.map((one) => whoIs(url, one))), [401, 401, bob])
  })
})

describe("local logins", () => {
  it("work while the provider is down. If they are switched off, only the link and the API do", async () => {
    const { broker, change, provider, url } = await start()
    provider.isDown = true
    await adminCall(broker, "POST", "/api/v1/accounts", { name: "boss", password })
    const before = await logIn(url, "boss")
    await change({ "sso.local_logins": false })
    assert.strictEqual(await whoIs(url, before), 401)
    assert.strictEqual((await tryLogin(url, "boss", password)).status, 403)
    assert.strictEqual((await send("POST", `${url}/login`, broker.as.administrator)).status, 403)
    assert.strictEqual((await send("GET", `${url}/api/v1/status`, broker.as.administrator)).status, 200)
    const { cookie = "", token = "" } = await send("GET", `${url}/login?token=${broker.broker.loginLinks.makeLink()}`)
    assert.strictEqual(await whoIs(url, { cookie, "emqttd-token": token }), "login link, administrator")
  })
})

describe("several processes", () => {
  it("share a login, its refresh token and its logout, also after a crash of all", async () => {
    const provider = await startProvider()
    const broker = await startHttpBroker(fromToml("", flagsOf(provider)))
    const { sso } = broker.broker.currentSettings
    await broker.stop()
    const cluster = new BrokerCluster((settings) => ({ ...withHttp(settings), sso }))
    onTestFinished(() => cluster.stop())
    const startAll = async () => (await cluster.start("a", "b", "c")).map((node) => new ApiClient(node.broker).url)
    const urls = await startAll()
    await provider.allow(...urls.map((url) => `${url}/`))
    const cookies = new Map()
    const stays = await logInBySso(provider, urls[1], "ann", { endsAt: urls[2] })
    const leaves = await logInBySso(provider, urls[1], "bob", { cookies })
    await provider.visit(`${provider.issuer}/session/end`, "bob", cookies)
    const everywhere = (all: ReadonlyArray<string>, login: typeof stays) =>
      Promise.all(all.map((url) => whoIs(url, login)))
    assert.deepStrictEqual(await everywhere(urls, leaves), [401, 401, 401])
    // The brokers' clocks stay, because the cluster has time limits too.
    const lapse = () => {
      for (const { broker } of cluster.nodes.values()) {
        for (const login of peopleOf(broker).records.bySlot.values()) login.confirmed_at -= 20 * minute
      }
    }
    const refreshes = () => provider.grants.filter((grant) => grant === "refresh_token").length
    for (const round of [1, 2]) {
      lapse()
      assert.deepStrictEqual([await everywhere(urls, stays), refreshes()], [[ann, ann, ann], round])
    }
    // A request waits only for the disk of its own node, and only for two seconds.
    for (const { broker: { services: { journal } } } of cluster.nodes.values()) {
      await Effect.runPromise(awaitBatch(journal, journal.barrier()))
    }
    await Promise.all(["a", "b", "c"].map((name) => cluster.kill(name)))
    const later = await startAll()
    lapse()
    assert.deepStrictEqual([await everywhere(later, stays), refreshes()], [[ann, ann, ann], 3])
  })

  it("serve one login as workers", async () => {
    const [provider, port] = [await startProvider(), await freePort()]
    const flags = { ...flagsOf(provider), "sso.recheck": "2s", "http.enabled": "true", "http.port": port }
    const node = await WorkerNode.start(...Object.entries(flags).flatMap((pair) => ["--set", pair.join("=")]))
    onTestFinished(() => node.close())
    const url = `http://127.0.0.1:${port}`
    await provider.allow(`${url}/`)
    const login = await logInBySso(provider, url, "ann")
    await eventually("a recheck", async () => {
      const isDone = provider.grants.length > 1
      // The system spreads the connections over both workers.
      assert.deepStrictEqual(await Promise.all([1, 2, 3, 4].map(() => whoIs(url, login))), [ann, ann, ann, ann])
      return isDone
    })
  })
})
