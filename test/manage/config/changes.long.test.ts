// Changes of stored settings on one node, over HTTP and over the socket of ctl.
import { afterAll, afterEach, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { TestClient } from "../../support/TestClient.ts"
import { anonymousGets, concerns, get, listener, occupy, openListeners, patch } from "./calls.ts"

const file = `
[authentication]
links = ["users", "anonymous"]
[session]
max_inflight = 7
`

let node: HttpBroker
beforeAll(async () => void (node = await startHttpBroker(fromToml(file))))
afterAll(() => node.stop())
afterEach(async () => {
  if (node.broker.nodeSettings.revisions.latest.values.size > 0) await patch(node, { restore: 0 })
})

const call = async (role: keyof HttpBroker["as"] | "nobody", method: string, path: string, body?: unknown) => {
  const response = await fetch(`${node.url}/api/v1/${path}`, {
    method,
    headers: { "content-type": "application/json", ...(role === "nobody" ? {} : node.as[role]) },
    ...(body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) })
  })
  return { status: response.status, body: JSON.parse(await response.text()) }
}
const change = (body: unknown) => call("administrator", "PATCH", "config", body)
const revision = (): number => node.broker.nodeSettings.revisions.latest.number

describe("a change", () => {
  it("is one revision, applies at once, and appears in the history with its author", async () => {
    await change({ set: { "access.anonymous": "loopback" } })
    const [before, port] = [revision(), await freePort()]
    const { body } = await change({ revision: before, set: { ...listener("b", port), "limits.message_rate": "500" } })
    assert.strictEqual(body.revision, before + 1)
    assert.deepInclude(body.nodes[0], {
      state: "applied",
      effects: [`opens listener b on 127.0.0.1:${port}`, "changes limits.message_rate"]
    })
    assert.strictEqual(await anonymousGets(port), 0)
    const [latest] = (await get(node, "config/history")).revisions
    assert.deepInclude(latest, { revision: before + 1, author: "key administrator-key", state: "current" })
    assert.deepInclude(latest.difference, { key: "limits.message_rate", after: 500 })
    assert.deepStrictEqual((await get(node, "config/diff")).difference, latest.difference)
    assert.deepInclude(await get(node, "settings"), { key: "listeners.b.port", value: port, origin: "stored" })

    await change({ unset: ["listeners.b"] })
    assert.deepStrictEqual(openListeners(node), ["tcp"])
  })

  it("confirms only a few guesses of a stored secret, and logs them", async () => {
    await change({ set: { sinks: { guessed: { type: "redis", url: "redis://127.0.0.1:1", password: "right" } } } })
    const guess = (password: string) => ({ set: { "sinks.guessed.password": password }, dry_run: true })
    for (let n = 0; n < 100; n++) assert.strictEqual((await change(guess(`wrong ${n}`))).status, 200)
    const refusal = await change(guess("right"))
    assert.strictEqual(refusal.status, 409)
    assert.deepStrictEqual(await change(guess("wrong")), refusal)
    assert.deepStrictEqual(await change({ ...guess("right"), dry_run: false }), refusal)
    assert.match(node.lines.join("\n"), /too many values for a stored secret.*key administrator-key/)
    assert.strictEqual((await patch(node, guess("local"))).status, 200)
  })

  it("that changes nothing makes no revision", async () => {
    const { body } = await change({ set: { "limits.message_rate": 5 } })
    assert.deepInclude((await change({ set: { "limits.message_rate": "5" } })).body, {
      revision: body.revision,
      nodes: []
    })
  })

  it("says in a dry run which listeners close and how many clients go, and then does that", async () => {
    const port = await freePort()
    await change({ set: { ...listener("b", port), "access.anonymous": "loopback" } })
    const onB = await (await TestClient.open(port, 5)).connect({ clientId: "on-b" })
    const anonymous = await node.connect(5)
    const ann = await node.connect(5, { username: "ann", password: Buffer.from("secret") })
    const stricter = { unset: ["listeners.b"], set: { "access.anonymous": "nowhere" } }
    const before = revision()
    const { body } = await change({ ...stricter, dry_run: true })
    assert.deepInclude(body.nodes[0], {
      state: "would_apply",
      closes: ["b"],
      disconnects: 2,
      effects: ["closes listener b", "changes access.anonymous"]
    })
    assert.deepStrictEqual(body.preview.costs.map(({ text }) => text), [
      "disconnects 1 client of listener b",
      "disconnects 1 client that may not connect any more"
    ])
    assert.strictEqual(revision(), before)
    await Promise.all([onB.ping(), anonymous.ping()])

    assert.deepStrictEqual((await change(stricter)).body.nodes[0].effects, body.nodes[0].effects)
    await Promise.all([onB.expectRefused(0x98), anonymous.expectRefused(0x87), ann.ping()])
  })

  it("names the settings that wait for a restart", async () => {
    const { body } = await change({ set: { "router.topic_cache": 512 } })
    assert.deepStrictEqual(body.nodes[0].need_restart, ["router.topic_cache"])
    assert.match((await concerns(node)).join(), /^restart of .*router\.topic_cache/)
  })

  it("is taken back completely if a part refuses it after the check", async () => {
    const [one, other] = [await freePort(), await freePort()]
    await change({ set: { ...listener("b", one), ...listener("c", other) } })
    const before = revision()
    // Neither listener can move while the other one has its port.
    const swap = {
      "listeners.b.port": other,
      "listeners.c.port": one,
      "access.anonymous": "anywhere",
      ...listener("d")
    }
    const { body, status } = await change({ set: swap })
    assert.deepStrictEqual([status, body.code], [409, "cannot_apply"])
    assert.strictEqual(revision(), before)
    assert.deepStrictEqual(openListeners(node), ["b", "c", "tcp"])
    assert.strictEqual(node.broker.currentSettings.access.anonymous, "nowhere")
  })

  it("wins once if several HTTP clients have seen the same revision, and takes turns if they name none", async () => {
    const before = revision()
    const rates = [1, 2, 3].map((rate) => change({ revision: before, set: { "limits.message_rate": rate } }))
    assert.deepStrictEqual((await Promise.all(rates)).map(({ status }) => status).sort(), [200, 409, 409])
    assert.strictEqual((await change({ revision: before, unset: ["limits"] })).body.code, "outdated")
    await Promise.all(["x", "y", "z"].map((name) => change({ set: { [`zones.${name}.limits.message_rate`]: 1 } })))
    assert.strictEqual(revision(), before + 4)
    assert.lengthOf(node.broker.currentSettings.zones, 3)
  })

  it("can return to an earlier revision", async () => {
    const first = (await change({ set: { "limits.message_rate": 1 } })).body.revision
    await change({ set: { "limits.message_rate": 2, "access.anonymous": "nowhere" } })
    assert.strictEqual((await change({ restore: first })).body.revision, first + 2)
    assert.deepStrictEqual((await get(node, `config/diff?from=${first}`)).difference, [])
  })
})

describe("a change is refused, and changes nothing,", () => {
  const many = Object.fromEntries(Array.from({ length: 4_001 }, (_, at) => [`zones.z${at}.limits.message_rate`, 1]))
  const refusals: ReadonlyArray<readonly [what: string, change: unknown, status: number, message: RegExp]> = [
    ["for a misspelt key", { set: { "limits.mesage_rate": 1 } }, 400, /did you mean limits\.message_rate/],
    ["for a table in place of a key", { set: { limits: 1 } }, 400, /^limits: this is a table/],
    ["for a key of the prototype", `{"set": {"zones.__proto__.limits.message_rate": 1}}`, 400, /expected names/],
    ["for a table called like a method", { set: { "constructor.name": 1 } }, 400, /unknown key/],
    ["for an unknown key in unset", { unset: ["bridge.cloud"] }, 400, /unknown key/],
    ["for a value out of range", { set: { "limits.message_rate": -1 } }, 400, /expected a whole number/],
    ["for null", { set: { "limits.message_rate": null } }, 400, /got nothing/],
    ["for a number with too many digits", `{"set": {"limits.message_rate": 1${"0".repeat(30)}1}}`, 400, /digits/],
    [
      "for a missing key",
      { set: { "listeners.tls.address": "127.0.0.1" } },
      400,
      /^listeners\.tls\.certificate: missing/
    ],
    [
      "for wrong SQL",
      { set: { "message_rules.a": { sql: "SELEC 1", publish_topic: "b" } } },
      400,
      /^message_rules\.a\.sql: line 1/
    ],
    [
      "for a missing file",
      { set: { "authorization.sources": "toml:none.toml" } },
      400,
      /^authorization\.sources: .*no such file/
    ],
    ["for a setting of the start", { set: { "store.durability": "memory" } }, 400, /only the settings file/],
    ["for the switch itself", { set: { "admin.stored_settings": "off" } }, 400, /only the settings file/],
    ["for a huge value", { set: { "message_rules.a.sql": "x".repeat(200_000) } }, 400, /at most 128 KiB/],
    ["for too many keys", { set: many }, 400, /4,000 keys/],
    ["for a body that is no change", { set: [] }, 400, /the field set/],
    ["for restore with set", { restore: 0, set: {} }, 400, /cannot have set/],
    ["for an unknown revision to restore", { restore: 9_999 }, 404, /no revision 9999/],
    ["for an outdated revision", { revision: 9_999, set: { "limits.message_rate": 1 } }, 409, /for revision 9999, but/],
    ["for a key of the file", { set: { "session.max_inflight": 8 } }, 409, /set by emqttd\.toml:5/],
    ["for the removal of a key of the file", { unset: ["session.max_inflight"] }, 409, /set by emqttd\.toml:5/],
    ["for a key of a flag", { set: { "listeners.tcp.port": 1 } }, 409, /set by --set listeners\.tcp\.port/],
    ["for the end of the API", { set: { "http.enabled": false } }, 409, /^http\.enabled: this could lock you out/],
    ["for another path of the API", { set: { "http.path": "/x" } }, 409, /lock you out/],
    [
      "for networks without the HTTP client",
      { set: { "http.allow": "10.0.0.0/8" } },
      409,
      /^http\.allow: .*lock you out/
    ],
    ["for a limit that no browser can keep", { set: { "http.max_header": "1KiB" } }, 409, /lock you out/]
  ]

  it.each(refusals)("%s", async (_, refused, status, message) => {
    const [before, settings] = [revision(), node.broker.currentSettings]
    const response = await change(refused)
    assert.strictEqual(response.status, status, response.body.message)
    assert.match(response.body.message, message)
    assert.strictEqual(revision(), before)
    assert.strictEqual(node.broker.currentSettings, settings)
  })

  it("for a port that another program has, also in a dry run", async () => {
    const port = await freePort()
    const free = await occupy(port)
    for (const dry_run of [true, false]) {
      const { body, status } = await change({ set: listener("b", port), dry_run })
      assert.deepStrictEqual([status, body.faults[0].key], [400, "listeners.b.port"])
    }
    await free()
  })

  it("but the HTTP client may keep others out, and the local ctl may keep out everybody", async () => {
    assert.strictEqual((await change({ set: { "http.allow": "127.0.0.1" } })).status, 200)
    assert.strictEqual((await patch(node, { set: { "http.allow": "10.0.0.0/8" } })).status, 200)
  })
})

describe("roles", () => {
  const reads = ["config", "config/schema", "config/history", "config/diff", "config/export"]
  const expected = { nobody: [401, 401], user: [403, 403], publisher: [403, 403], viewer: [200, 403] } as const

  it.each(Object.entries(expected))("%s reads and changes with %j", async (name, [reading, changing]) => {
    const role = name as keyof typeof expected
    const before = revision()
    for (const path of reads) assert.strictEqual((await call(role, "GET", path)).status, reading, path)
    for (const dry_run of [true, false]) {
      const { status } = await call(role, "PATCH", "config", { set: { "limits.message_rate": 1 }, dry_run })
      assert.strictEqual(status, changing)
    }
    assert.strictEqual((await call(role, "POST", "reload/dry-run")).status, changing)
    assert.strictEqual(revision(), before)
  })

  it("no HTTP client reaches the questions that nodes ask each other", async () => {
    const response = await fetch(`${node.url}/between-nodes/settings`, {
      method: "POST",
      headers: node.as.administrator,
      body: `{"asks": "state"}`
    })
    await response.arrayBuffer()
    assert.strictEqual(response.status, 404)
  })
})

describe("secrets", () => {
  const withSecrets = async (secret: string) => ({
    "bridges.cloud": {
      addresses: [`ws://127.0.0.1:${await freePort()}/mqtt?token=${secret}`],
      username: "ann",
      password: secret,
      start: "manual",
      topics: [{ filter: "a/#", direction: "out" }]
    },
    "sinks.hook": {
      type: "http",
      url: `http://127.0.0.1:${await freePort()}/?key=${secret}`,
      headers: [`X-Key: ${secret}`]
    },
    "auth_jwt.secret": secret
  })

  it("appear in no response and in no line of the log", async () => {
    const responses = [
      await change({ set: await withSecrets("hunter-one"), dry_run: true }),
      await change({ set: await withSecrets("hunter-one") }),
      await change({ set: await withSecrets("hunter-two") }),
      await change({
        set: { "auth_jwt.secret": ["hunter-three"], "sinks.hook.url": "http://u:hunter-three@127.0.0.1" }
      })
    ]
    assert.deepStrictEqual(responses.map(({ status }) => status), [200, 200, 200, 400])
    assert.deepInclude(responses[2]?.body.difference, { key: "auth_jwt.secret", before: "********", after: "********" })
    const paths = ["config", "config/history", "config/diff", "config/diff?from=0", "config/export", "settings"]
    for (const path of [...paths, "diagnostics?names=true", "log", "attention", "bridges/"]) {
      responses.push(await call("administrator", "GET", path))
      assert.strictEqual(responses.at(-1)?.status, 200, path)
    }
    responses.push(await change({ unset: ["bridges", "sinks", "auth_jwt"] }))
    assert.notInclude(JSON.stringify([responses, node.lines]), "hunter")
  })

  it("stay as they are if a form sends back what it was shown", async () => {
    await change({ set: await withSecrets("hunter-one") })
    const { stored } = await get(node, "config")
    const set = Object.fromEntries(stored.map(({ key, value }: { key: string; value: unknown }) => [key, value]))
    assert.deepStrictEqual((await change({ unset: ["bridges.cloud"], set })).body.difference, [])
    const moved = await change({ set: { ...set, "bridges.cloud.addresses": `mqtt://127.0.0.1:${await freePort()}` } })
    assert.deepStrictEqual([moved.status, moved.body.faults[0].key], [400, "bridges.cloud.password"])
  })
})

describe("the export", () => {
  it("is a settings file with the same values, and has secrets as comments", async () => {
    const sql = `SELECT 'é"\\' AS a\nFROM "t/#"`
    await change({
      set: { "message_rules.a": { sql, publish_topic: "b" }, "zones.z.queue.capacity": 5, "auth_jwt.secret": "s" }
    })
    const { toml } = await get(node, "config/export")
    assert.include(toml, `# secret = "********"`)
    const { message_rules, zones } = Result.getOrThrow(
      decodeSettings([Result.getOrThrow(parseSettings("a.toml", toml))])
    )
    assert.deepStrictEqual([message_rules, zones], [
      node.broker.currentSettings.message_rules,
      node.broker.currentSettings.zones
    ])
    assert.strictEqual(message_rules[0]?.sql, sql)
  })
})

describe("a reload", () => {
  it("keeps the stored settings, and lets a new key of the file win over a stored one", async () => {
    const { nodeSettings, services: { settings } } = node.broker
    await change({ set: { ...listener("b"), "limits.message_rate": 1 } })
    await Effect.runPromise(nodeSettings.reload(fromToml(`${file}[limits]\nmessage_rate = 2`)(settings)))
    assert.deepStrictEqual(openListeners(node), ["b", "tcp"])
    assert.strictEqual(node.broker.currentSettings.limits.messageRate, 2)
    assert.match((await concerns(node)).join(), /limits\.message_rate \(emqttd\.toml:7\)/)
    assert.strictEqual((await change({ unset: ["limits.message_rate"] })).status, 200)
    assert.deepStrictEqual(await concerns(node), [])
    await Effect.runPromise(nodeSettings.reload(fromToml(file)(settings)))
  })
})

describe("the switch", () => {
  it("refuses all changes and names its location", async () => {
    const off = await startInnerBroker(fromToml(`[admin]\nstored_settings = "off"`))
    const { body, status } = await patch(off, { set: { "limits.message_rate": 1 } })
    assert.deepStrictEqual([status, body.code], [409, "switched_off"])
    assert.include(body.message, "emqttd.toml:2")
    assert.deepInclude(await get(off, "config"), { writable: false, revision: 0 })
    await off.stop()
  })
})
