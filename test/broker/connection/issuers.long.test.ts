// A real broker trusts identity providers: who gets in, what the operator is told, and what outlasts a restart.
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe, it, onTestFinished } from "vitest"
import { onlyTokens, startProvider } from "../../access/authentication/provider.ts"
import { forge, keyPair } from "../../access/authentication/tokens.ts"
import { EmqttdProcess, run } from "../../cli/EmqttdProcess.ts"
import { get, patch } from "../../manage/config/calls.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { TestClient } from "../../support/TestClient.ts"

const start = async (toml: string, flags: Record<string, string> = {}) => {
  const inner = await startInnerBroker(fromToml(`log.repeat_interval = "0s"\n${onlyTokens}${toml}`, flags))
  onTestFinished(inner.stop)
  let serial = 0
  const reasons = () => inner.lines.filter((line) => line.startsWith("connection refused"))
  return {
    ...inner,
    alerts: () =>
      inner.broker.services.log.alerts.active.filter(({ kind }) => kind.name.includes("token"))
        .map(({ detail, kind, subject }) => `${kind.name} ${subject}: ${detail}`),
    enter: async (token: Promise<string>) => inner.connect(5, { username: "x", password: Buffer.from(await token) }),
    /** Returns "in", or the reason in the log. */
    login: async (password: string | Buffer | Promise<string>, username = "x"): Promise<string> => {
      const [client, before] = [await inner.open(5), reasons().length]
      client.sendConnect({ clientId: `login-${++serial}`, username, password: Buffer.from(await password) })
      const { reasonCode } = await client.receive("connack")
      client.drop()
      if (reasonCode === 0) return "in"
      await eventually("the line", () => reasons().length > before)
      return JSON.parse(reasons().at(-1)?.slice("connection refused".length) ?? "").reason
    }
  }
}

const acl = { all: ["own/#"] }

describe("several issuers", () => {
  it("each has its own keys, audience and claims", async () => {
    const [one, two] = [await startProvider(), await startProvider()]
    const ownOfTwo = `claim_user_name = "email"\nclaim_acl = "mqtt.acl"\nrequire_acl = true`
    const node = await start(one.toml() + two.toml(ownOfTwo, "jwt_issuers.two").replace(`"mqtt"`, `"broker"`))
    const ofTwo = { aud: "broker", email: "bob@example.com", mqtt: { acl } }
    const bob = await node.enter(two.token(ofTwo))
    assert.strictEqual(node.connection("c1").subject.userName, "bob@example.com")
    assert.deepStrictEqual([await bob.subscribe("own/a"), await bob.subscribe("#")], [0, 0x87])
    assert.strictEqual(await node.login(one.token()), "in")
    assert.include(await node.login(two.token({ ...ofTwo, aud: "mqtt" })), `claim aud: expected "broker", got "mqtt"`)
    assert.include(await node.login(one.token({ ...ofTwo, iss: two.issuer })), "the signature is not")
    assert.include(
      await node.login(one.token({ iss: "other" })),
      `expected ["${two.issuer}","${one.issuer}"], got "other"`
    )
  })

  it("a kid of null names no key", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml())
    assert.strictEqual(await node.login(provider.token({}, provider.first, { kid: null })), "in")
  })

  it("a wrong table is refused, and says why", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml())
    for (
      const [table, error] of [
        [{ audience: ["a"] }, "jwt_issuers.x.issuer: needed"],
        [{ issuer: ["name"] }, `"name" is no URL`],
        [{ issuer: [provider.issuer] }, `has "${provider.issuer}" too`],
        [{ issuer: [`${provider.issuer}2`], claim_acl: "", require_acl: true }, "claim_acl: needed"]
      ] as const
    ) assert.include((await patch(node, { set: { "jwt_issuers.x": table } })).body.message, error)
    const { body } = await patch(node, { set: { "jwt_issuers.x.audience": ["a"] } })
    assert.notInclude(JSON.stringify(body), "authentication.links")
  })
})

describe("claims", () => {
  it("a token without the default claim raises no alert, unless that is required", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml(`claim_superuser = "root"`))
    assert.strictEqual(await node.login(provider.token()), "in")
    assert.deepStrictEqual(node.alerts(), [])
    await patch(node, { set: { "auth_jwt.require_acl": true } })
    assert.strictEqual(await node.login(provider.token()), `jwt: no claim acl. The token has "iss, aud, sub, exp"`)
    assert.match(node.alerts().join(), /^token_claim_missing auth_jwt.claim_acl/)
    assert.strictEqual(await node.login(provider.token({ acl })), "in")
  })

  it.each([["acl", 1], ["mqtt.acl?", 0]])("a token without the claim %s raises %i alerts", async (name, count) => {
    const provider = await startProvider()
    const node = await start(provider.toml(`claim_acl = "${name}"`))
    assert.strictEqual(await (await node.enter(provider.token({ acl, mqtt: { acl } }))).subscribe("other"), 0x87)
    assert.strictEqual(await node.login(provider.token()), "in")
    assert.lengthOf(node.alerts(), count)
  })

  it("a named claim that is missing or has the wrong type raises an alert without its value", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml(`claim_acl = "mqtt.acl"\nclaim_superuser = "roles"`))
    assert.strictEqual(await node.login(provider.token({ roles: ["private"] })), "in")
    assert.match(await node.login(provider.token({ sub: ["private"] })), /claim sub: expected a text, got a list/)
    const alerts = node.alerts().join("\n")
    assert.match(alerts, /claim_acl: .*no claim mqtt.acl.*\n.*claim_superuser: .*got a list\n.*claim_user_name: /)
    assert.notInclude(alerts, "private")
  })
})

describe("kinds of tokens", () => {
  const idTokens = [
    { typ: "ID", scope: "openid" },
    { token_use: "id" },
    { at_hash: "a" },
    { nonce: "n" },
    { tid: "t", uti: "u", ver: "2.0" }
  ]

  it("an ID token is reported, refused or accepted", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml())
    const access = [{ typ: "Bearer", nonce: "n" }, { scp: "a", nonce: "n" }, { tid: "t", uti: "u", azp: "app" }]
    for (const claims of access) assert.strictEqual(await node.login(provider.token(claims)), "in")
    await patch(node, { set: { "auth_jwt.id_tokens": "accept" } })
    assert.strictEqual(await node.login(provider.token({ typ: "ID" })), "in")
    await patch(node, { set: { "auth_jwt.id_tokens": "refuse" } })
    for (const claims of idTokens) {
      assert.strictEqual(await node.login(provider.token(claims)), "jwt: this is an ID token, not an access token")
    }
    assert.deepStrictEqual(node.alerts(), [])
    await patch(node, { unset: ["auth_jwt.id_tokens"] })
    assert.strictEqual(await node.login(provider.token({ typ: "ID" })), "in")
    assert.match(node.alerts().join(), /^id_tokens_used auth_jwt.id_tokens/)
  })

  it("a refusal names the mistake, and no log has the token", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml(), { "log.level": "trace" })
    const token = await provider.token()
    const events = { "http://schemas.openid.net/event/backchannel-logout": {} }
    for (
      const [password, reason] of [
        [provider.token({ events }), "this is a logout token"],
        [provider.token({}, provider.first, { typ: "logout+jwt" }), "this is a logout token"],
        [provider.token({ typ: "Offline" }), "this is a refresh token"],
        [forge({ alg: "HS512" }, { iss: provider.issuer, typ: "Refresh" }, "x"), "this is a refresh token"],
        [provider.token({ exp: Math.floor(Date.now() / 1000) - 3 * 3_600 }), "expired 3h ago"],
        [`Bearer ${token}`, `The password is no JWT: it begins with "Bearer "`],
        [`"${token}"`, "it is in quotes"],
        [`${token}\n`, "it has white space"],
        [` ${token}`, "it has white space"],
        [JSON.stringify({ access_token: token }), "it is JSON"],
        [token.slice(0, 100), "it ends before its signature"]
      ] as const
    ) assert.include(await node.login(password), reason)
    for (const name of [token, `Bearer ${token}`, `"${token}"\n`]) {
      assert.include(await node.login("x", name), `The user name has a token, but auth_jwt.from is "password"`)
    }
    for (const other of ["", Buffer.from([0xff, 0, 0x2e, 0x2e])]) assert.match(await node.login(other), /this client$/)
    const told = JSON.stringify([node.lines, await get(node, "attention"), await get(node, "alerts")])
    for (const part of token.split(".").slice(1)) assert.notInclude(told, part.slice(0, 40))
  })
})

describe("guesses", () => {
  it("are only forged tokens, and a repeated one is not checked again", async () => {
    const provider = await startProvider()
    const node = await start(
      `authentication.failures_per_address = 3\nauthentication.refusal_ttl = "1m"\n${
        provider.toml(`secret = "${"s".repeat(32)}"\njwks_url = "${provider.discovery.jwks_uri}"`)
      }`
    )
    const [unknown, replaced] = [await keyPair("ES256", "new"), await keyPair("ES256", "first")]
    const forger = { algorithm: "HS256", privateKey: Buffer.alloc(32), jwk: {} }
    for (let exp = 1; exp <= 3; exp++) {
      assert.match(await node.login(provider.token({ exp })), /expired/)
      assert.match(await node.login(provider.token({ aud: `other${exp}` })), /claim aud/)
      assert.match(await node.login(provider.token({}, unknown)), /no key for/)
      assert.match(await node.login(provider.token({}, replaced)), /signature/)
    }
    assert.strictEqual(await node.login(provider.token()), "in")
    const forged = { clientId: "same", username: "x", password: Buffer.from(await provider.token({}, forger)) }
    for (let turn = 0; turn < 3; turn++) {
      const client = await node.open(5)
      client.sendConnect(forged)
      await client.receive("connack", { reasonCode: 0x86 })
    }
    assert.strictEqual(node.broker.counters.authentication_refusals_repeated_total, 2)
    for (let turn = 0; turn < 2; turn++) assert.match(await node.login(provider.token({ turn }, forger)), /signature/)
    assert.match(await node.login(provider.token({ turn: 2 }, forger)), /too many wrong passwords/)
  })
})

describe("connected clients", () => {
  it("go when the provider withdraws their key, or the operator their issuer. The others stay", async () => {
    const [provider, partner] = [await startProvider(), await startProvider()]
    const second = await keyPair("ES256", "second")
    provider.published.push(second)
    const node = await start(provider.toml(`jwks_refresh = "1s"`))
    await patch(node, {
      set: { "jwt_issuers.partner.issuer": [partner.issuer], "jwt_issuers.partner.audience": ["mqtt"] }
    })
    const [old, young] = [await node.enter(provider.token()), await node.enter(provider.token({}, second))]
    const guest = await node.enter(partner.token())
    provider.published = [second]
    await old.receive("disconnect", { reasonCode: 0x87 })
    provider.outage = { status: 503 }
    await patch(node, { unset: ["jwt_issuers.partner"] })
    await guest.receive("disconnect", { reasonCode: 0x87 })
    assert.strictEqual(await young.subscribe("a"), 0)
    assert.strictEqual(node.broker.counters.connections_revoked_total, 2)
  })

  it("lose their wills with their key, and their delayed messages only with a leak", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml(`jwks_refresh = "1s"`))
    const will = { topic: "valve", payload: Buffer.from("open") }
    const thief = await node.connect(5, { username: "x", password: Buffer.from(await provider.token()), will })
    await thief.publish("$delayed/900/valve", "open", { qos: 1 })
    provider.published = [await keyPair("ES256", "second")]
    await eventually("the will is dropped", () => node.broker.counters.wills_denied_total === 1)
    assert.strictEqual(node.broker.services.delayed.size, 1)
    const { body } = await adminCall(node, "POST", "/api/v1/leaks", { kind: "issuer", name: provider.issuer })
    assert.deepStrictEqual(body.stopped, { wills: 1, delayed_messages: 1, missing: [] })
  })
})

describe("the test of a token", () => {
  it("shows the user and the rights, and leaves no trace of the token", async () => {
    const provider = await startProvider()
    const node = await start(provider.toml(`claim_superuser = "root"`))
    const test = async (token: string, more = {}) =>
      (await adminCall(node, "POST", "/api/v1/trials/token", { token, ...more })).body
    await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", user: "ann", topics: ["x"] } })
    await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "deny", user: "bob", topics: ["y"] } })
    const token = await provider.token({ acl: { pub: ["own/%u"] }, root: "yes" })
    const { claims, login, ok, warnings } = await test(token, { topic: "own/ann" })
    assert.deepStrictEqual([ok, login.user_name, claims.root], [true, "ann", "yes"])
    assert.deepStrictEqual(login.rules.slice(0, 2), [
      "token: allow publish to own/%u",
      "token: deny publish and subscribe to all topics"
    ])
    assert.notMatch(login.rules.join(), /bob/)
    assert.deepStrictEqual(login.decisions.map(({ allowed }: { allowed: boolean }) => allowed), [true, false])
    assert.match(warnings.join(), /claim_superuser: .*expected true or false, got a text/)
    await patch(node, { set: { "authorization.sources": [{ type: "built_in" }], "authorization.no_match": "deny" } })
    await adminCall(node, "POST", "/api/v1/rules", { rule: { effect: "allow", claims: { roles: "ops" } } })
    for (const role of ["ops", "guest"]) {
      const { decisions, rules } = (await test(await provider.token({ roles: [role] }), { topic: "a" })).login
      assert.deepStrictEqual([decisions[0].allowed, rules.length], role === "ops" ? [true, 2] : [false, 1])
    }
    assert.include((await test(await provider.token({ aud: "account" }))).reason, `got "account"`)
    for (const text of ["", "opaque", "a".repeat(100_000), `Bearer ${token}`]) assert.isFalse((await test(text)).ok)
    assert.deepStrictEqual(node.alerts(), [])
    const audit = JSON.stringify(await get(node, "log/audit"))
    assert.include(audit, "token tested")
    assert.notInclude(audit + node.lines.join(), token.slice(-40))
  })

  it("takes a draft, which changes nothing", async () => {
    const [provider, partner] = [await startProvider(), await startProvider()]
    const node = await start(provider.toml())
    const draft = {
      token: await partner.token(),
      set: { "jwt_issuers.partner.issuer": [partner.issuer], "jwt_issuers.partner.audience": ["mqtt"] }
    }
    assert.isTrue((await adminCall(node, "POST", "/api/v1/trials/token", draft)).body.ok)
    assert.match(await node.login(draft.token), /claim iss/)
    partner.outage = { status: 503 }
    await patch(node, { set: draft.set })
    assert.match(await node.login(draft.token), /cannot respond/)
  })
})

it.each(["auth_jwt", "jwt_issuers.shop"])("an alert names the audience that %s lacks", async (table) => {
  const provider = await startProvider()
  const node = await start(`[${table}]\nissuer = ["${provider.issuer}"]`)
  const line = `${table}.audience = ["mqtt"]`
  assert.include(await node.login(provider.token()), line)
  const details = node.broker.services.log.alerts.active.map(({ detail }) => detail.replaceAll("\\", ""))
  assert.include(details.join(), line)
  await patch(node, { set: { [`${table}.audience`]: ["mqtt"] } })
  assert.strictEqual(await node.login(provider.token()), "in")
})

it("an issuer is an error if the broker would admit any text as a token", () => {
  const load = (links: string) =>
    fromToml(`authentication.links = ["${links}"]\njwt_issuers.shop.issuer = ["https://id.example"]`)(defaultSettings)
  assert.throws(() => load("anonymous"), /emqttd.toml:2: jwt_issuers.shop: no token is checked/)
  assert.include(load("users").warnings.join(), "jwt_issuers.shop has no effect")
})

describe("the executable", () => {
  const folderWith = (files: Record<string, string>): string => {
    const cwd = mkdtempSync(join(tmpdir(), "emqttd-issuers-"))
    onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
    return cwd
  }

  it("keeps the keys of each worker over a reload and a restart, while the provider is down", async () => {
    const [provider, port] = [await startProvider(), await freePort()]
    const listener = `listeners.tcp = { address = "127.0.0.1", port = ${port} }\n`
    const cwd = folderWith({ "emqttd.toml": onlyTokens + listener + provider.toml() })
    const token = await provider.token({ acl })
    const started = async () => {
      const broker = new EmqttdProcess(["--workers", "2"], { cwd })
      onTestFinished(() => broker.kill())
      await broker.told(/all workers are ready/)
      return broker
    }
    const allGetIn = async () => {
      for (let turn = 0; turn < 12; turn++) {
        const client = await TestClient.open(port, 5)
        await client.connect({ clientId: "", username: "x", password: Buffer.from(token) })
        client.drop()
      }
    }
    const broker = await started()
    await broker.told(/keys for JWT fetched[^]*keys for JWT fetched/)
    provider.outage = { status: 503 }
    assert.strictEqual((await run(["ctl", "reload"], { cwd })).code, 0)
    await allGetIn()
    const tested = await run(["ctl", "token", "test"], { cwd, input: `${token}\n` })
    assert.match(tested.stdout, /^accepted\nuser +ann\n[^]*subscribe +#: denied by jwt claim acl[^]*claim +sub = "ann"/)
    assert.strictEqual((await run(["ctl", "token", "test"], { cwd, input: "opaque\n" })).code, 1)
    broker.signal("SIGTERM")
    await broker.ended
    await started()
    await allGetIn()
  })

  it("check warns of settings that let in too many, and of white space around secrets", async () => {
    const provider = await startProvider()
    const cwd = folderWith({
      "jwt.secret": `${"sesame".repeat(6)} \n`,
      "redis.secret": "sesame\n\n",
      "ldap.secret": "sesame\r\n",
      "emqttd.toml": `${onlyTokens}auth_redis.password = "file://redis.secret"\nauth_mysql.password = " sesame"\n` +
        `auth_ldap.password = "file://ldap.secret"\n` + provider.toml("", "jwt_issuers.right") +
        `[jwt_issuers.wide]\nissuer = ["http://id.invalid"]\naudience = ["account"]\n` +
        `[auth_jwt]\nsecret_file = "jwt.secret"\njwks_url = "${provider.discovery.jwks_uri}"`
    })
    const { code, stderr } = await run(["check"], { cwd })
    assert.strictEqual(code, 0)
    assert.sameMembers(
      stderr.trim().split("\n").map((line) => line.replace(/^warning: |, (?:so|which) .*|: an .*/g, "")),
      [
        "emqttd.toml:5: auth_mysql.password begins with white space",
        ...["mysql", "redis", "ldap"].map((type) =>
          `[auth_${type}] checks nobody, because authentication.links lacks "${type}"`
        ),
        "auth_jwt.audience is not set",
        "auth_jwt.issuer is not set",
        `jwt_issuers.wide.audience has "account"`,
        "jwt_issuers.wide.issuer is not https",
        "auth_redis.password: redis.secret ends with white space",
        "auth_jwt.secret_file: jwt.secret ends with white space"
      ]
    )
    assert.strictEqual(provider.server.asked.length, 0)
  })
})

it.each(["durability", "engine"])(`with store.%s = "memory", the keys are in no file`, async (key) => {
  const provider = await startProvider()
  const node = await start(`store.${key} = "memory"\n${provider.toml()}`)
  assert.strictEqual(await node.login(provider.token()), "in")
  assert.notInclude(readdirSync(node.broker.currentSettings.node.dataDir), "token-keys.json")
})

it("a wrong signature names the white space after the secret", async () => {
  const secret = "sesame".repeat(6)
  const node = await start(`auth_jwt.secret = "${secret} "`)
  assert.include(await node.login(forge({ alg: "HS256" }, {}, secret)), "auth_jwt.secret ends with white space")
})
