// The API accepts the access tokens of a real provider. Tokens of other shapes are signed with that provider's key.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { SignJWT } from "jose"
import { generateKeyPairSync } from "node:crypto"
import { text } from "node:stream/consumers"
import { onTestFinished } from "vitest"
import { type HttpBroker, httpPort, startHttpBroker } from "../../broker/http/httpBroker.ts"
import { adminCall } from "../../support/adminCall.ts"
import { begin } from "../../support/browserLogin.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { OidcProvider } from "../../support/OidcProvider.ts"

describe("an access token", () => {
  let provider: OidcProvider
  let broker: HttpBroker

  const withSso = (changes: object = {}) =>
    fromToml(
      "listeners.ws.enabled = false\n[sso]\n" +
        Object.entries({ ...provider.settings, ...changes }).map(([key, value]) => `${key} = ${JSON.stringify(value)}`)
          .join("\n")
    )
  const startOwn = async (changes: object = {}) => {
    const own = await startHttpBroker(withSso(changes))
    onTestFinished(() => own.stop())
    return own
  }
  const reload = ({ broker }: HttpBroker, changes: object) =>
    Effect.runPromise(broker.nodeSettings.reload(withSso(changes)(broker.currentSettings)))

  beforeAll(async () => {
    provider = await OidcProvider.start()
    broker = await startHttpBroker(withSso())
  })
  afterAll(async () => {
    await broker.stop()
    await provider.stop()
  })

  const inSeconds = (seconds: number) => Math.floor(Date.now() / 1_000) + seconds
  const signed = (claims: object = {}, key = provider.signingKey) => {
    const usual = { iss: provider.issuer, aud: "emqttd", azp: "ctl", sub: "zoë", groups: ["admins"] }
    return new SignJWT({ ...usual, exp: inSeconds(3_600), ...claims }).setProtectedHeader({
      alg: "RS256",
      kid: "first"
    })
      .sign(key)
  }
  const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
  const whoIs = async (token: string | Promise<string>, at = broker): Promise<string> => {
    const { status, text } = await at.ask("/dashboard/login", undefined, { headers: bearer(await token) })
    const { message, name, role } = JSON.parse(text)
    return status === 200 ? `${name}: ${role}` : `${status} ${message}`
  }
  /** Returns a promise for the end of the stream. */
  const openStream = async (token: string, at: HttpBroker) => {
    const response = await begin("GET", `http://127.0.0.1:${httpPort(at)}/api/v1/messages?topic=a`, bearer(token))
    assert.strictEqual(response.statusCode, 200)
    return { ended: text(response).catch(() => "") }
  }

  it("gives the role of its groups, and the audit log names the person", async () => {
    const [ann, bob, eve] = await Promise.all(["ann", "bob", "eve"].map((name) => provider.tokensOf(name)))
    const add = async ({ access_token }: { access_token: string }) => {
      const init = { method: "POST", body: `{"name":"u","password":"pencil"}` }
      const headers = { ...bearer(access_token), "content-type": "application/json" }
      return (await broker.ask("/api/v1/users", undefined, { ...init, headers })).status
    }
    assert.strictEqual(await whoIs(bob!.access_token), "person bob: viewer")
    assert.match(await whoIs(eve!.access_token), /^403 .*"eve" has no role: the claims .* have \["guests"\]/)
    assert.strictEqual(await add(bob!), 403)
    assert.isBelow(await add(ann!), 300)
    assert.include(
      (await broker.ask("/api/v1/log/audit", undefined, { headers: bearer(bob!.access_token) })).text,
      "person ann"
    )
    assert.strictEqual(
      await whoIs((await provider.tokensOf("ann", "script")).access_token),
      "person ann: administrator"
    )
    assert.match(
      await whoIs((await provider.tokensOf("ann", "other")).access_token),
      /^401 .*claim client_id: expected \["ctl","script"\], got "other"/
    )
    assert.match(await whoIs(ann!.id_token), /^401 /)
    assert.match(await whoIs(ann!.refresh_token!), /^401 .*not a JWT/)
  })

  it("is refused with the values, and is no guess", async () => {
    const refusals: ReadonlyArray<readonly [object, RegExp]> = [
      [{ aud: ["account", "x"] }, /claim aud: expected "emqttd", got \["account","x"\]/],
      [{ iss: "https://other.example" }, /claim iss: expected .* got "https:\/\/other.example"/],
      [{ azp: "dashboard", client_id: "ctl" }, /claim azp: .* got "dashboard"/],
      [{ azp: undefined }, /claim azp: .* got nothing/],
      [{ azp: ["ctl"] }, /claim azp/],
      [{ exp: inSeconds(-2) }, /expired \w+ ago/],
      [{ exp: undefined }, /claim exp: missing/],
      [{ nbf: inSeconds(3_000) }, /not valid yet/],
      [{ typ: "ID" }, /an ID token/],
      [{ aud: ["emqttd", "ctl"] }, /looks like an ID token/],
      [{ typ: "Refresh" }, /a refresh token/],
      [{ events: { "http://schemas.openid.net/event/backchannel-logout": {} } }, /a logout token/],
      [{ cnf: { jkt: "a" } }, /bound to a key/],
      [{ sub: undefined }, /names nobody/]
    ]
    const { counters } = broker.broker.services
    const before = counters.http_tokens_refused_total
    for (const [claims, expected] of [...refusals, ...refusals]) {
      const found = await whoIs(signed(claims))
      assert.match(found, /^401 /)
      assert.match(found, expected)
    }
    assert.strictEqual(counters.http_tokens_refused_total - before, 2 * refusals.length)
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 })
    assert.match(await whoIs(signed({}, privateKey)), /^401 .*signature/)
    assert.match(await whoIs(signed({ groups: undefined, _claim_names: { groups: "src1" } })), /^403 .*too many/)
    assert.strictEqual((await broker.ask("/api/v1/status", "nobody:wrong")).status, 401)
  })

  it("may name its client as Microsoft Entra does, and come from a clock that is a little ahead", async () => {
    for (
      const claims of [{ azp: undefined, appid: "ctl" }, { aud: ["emqttd", "ctl"], scp: "a" }, { nbf: inSeconds(20) }]
    ) {
      assert.strictEqual(await whoIs(signed(claims)), "person zoë: administrator")
    }
  })

  it("counts from the reload that names the provider until the one that removes it", async () => {
    const withoutSso = fromToml("listeners.ws.enabled = false")
    const own = await startHttpBroker(withoutSso)
    onTestFinished(() => own.stop())
    const without = withoutSso(own.broker.currentSettings)
    assert.match(await whoIs(signed(), own), /^401 /)
    await reload(own, {})
    assert.strictEqual(await whoIs(signed(), own), "person zoë: administrator")
    await Effect.runPromise(own.broker.nodeSettings.reload(without))
    assert.match(await whoIs(signed(), own), /^401 /)
  })

  it("leaves the tokens of API keys working", async () => {
    const { secret } = (await adminCall(broker, "POST", "/api/v1/keys", { name: "old", role: "viewer" })).body
    const body = JSON.stringify({ username: "old", password: secret })
    const init = { method: "POST", body, headers: { "content-type": "application/json" } }
    const { token } = JSON.parse((await broker.ask("/api/v5/login", undefined, init)).text)
    assert.strictEqual(await whoIs(token), "key old: viewer")
    await adminCall(broker, "DELETE", "/api/v1/keys/old")
    assert.match(await whoIs(token), /^401 The token is not valid, or it has expired/)
  })

  it("loses its streams when it expires or loses its role", async () => {
    const own = await startOwn()
    const lasting = await signed()
    const ofRole = await openStream(lasting, own)
    await reload(own, { administrators: ["others"] })
    assert.match(await whoIs(lasting, own), /^403/)
    // A slow machine needs a longer token to open the stream.
    let [seconds, exp] = [1, 0]
    let expiring: typeof ofRole | undefined
    await eventually("a stream is open", async () => {
      expiring = await openStream(await signed({ exp: exp = inSeconds(seconds += 2) }), broker).catch(() => undefined)
      return expiring !== undefined
    })
    await Promise.all([ofRole.ended, expiring?.ended])
    assert.isAtLeast(inSeconds(0), exp)
    await reload(own, { audience: "", ctl_client_id: "", api_clients: [] })
    assert.match(await whoIs(lasting, own), /^401 .*only with sso.audience/)
  })

  it("works through a reload while the provider is down, and waits for it on a new node", async () => {
    const token = await signed()
    const own = await startOwn()
    assert.strictEqual(await whoIs(token, own), "person zoë: administrator")
    provider.isDown = true
    onTestFinished(() => void (provider.isDown = false))
    await reload(own, { viewers: [] })
    assert.strictEqual(await whoIs(token, own), "person zoë: administrator")
    const fresh = await startOwn()
    assert.match(await whoIs(token, fresh), /^503 .*no keys from sso.issuer: status 503/)
    assert.include(JSON.stringify(await adminCall(fresh, "GET", "/api/v1/alerts")), "token_keys_stale")
    provider.isDown = false
    await eventually("the token works", async () => (await whoIs(token, fresh)).startsWith("person"))
  })
})
