// The dry runs of drafts over the API. Their remote brokers are brokers and servers that the test has started on
// loopback.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { existsSync } from "node:fs"
import { join } from "node:path"
import type { DryRunStep } from "../../src/manage/trials/api.ts"
import type { RuleDryRun } from "../../src/features/messageRules/dryRun/api.ts"
import type { BridgeDryRun } from "../../src/features/bridges/dryRun/api.ts"
import { withService } from "../features/messageRules/withService.ts"
import { adminCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { fromToml } from "../support/fromToml.ts"
import { type HttpBroker, startHttpBroker } from "../support/httpBroker.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"

let broker: HttpBroker
let remote: InnerBroker
let address: string

beforeAll(async () => {
  remote = await startInnerBroker(fromToml(`authentication.links = ["users"]`, { "http.enabled": "false" }))
  await adminCall(remote, "POST", "/api/v1/users/", { name: "plant", password: "secret" })
  address = `mqtt://127.0.0.1:${remote.broker.addresses[0]?.port}`
  broker = await startHttpBroker(fromToml(`
    authentication.links = ["users", "anonymous"]
    access.anonymous = "loopback"
    outbound.allow = ["127.0.0.1"]
    streams.kept.filters = ["kept/#"]`))
})
afterAll(async () => {
  for (const inner of [broker, remote]) await inner.stop()
})

const dryRun = (kind: string, draft: object) => adminCall(broker, "POST", `/api/v1/trials/${kind}`, draft)
const outline = (steps: ReadonlyArray<DryRunStep>) =>
  steps.map(({ ok, step }) => ok ? step : `${step} failed`).join(", ")

it("only administrators may try anything", async () => {
  for (const kind of ["bridge", "sink", "rule", "table", "create-table"]) {
    for (const [role, credentials] of Object.entries(broker.as)) {
      const headers = { ...credentials, "content-type": "application/json" }
      const response = await fetch(`${broker.url}/api/v1/trials/${kind}`, { method: "POST", headers, body: "{}" })
      await response.arrayBuffer()
      assert.strictEqual(response.status, role === "administrator" ? 400 : 403, `${role} ${kind}`)
    }
  }
})

describe("a bridge", () => {
  const table = (more: object = {}) => ({
    addresses: [address],
    username: "plant",
    password: "secret",
    topics: [{ filter: "down/#", direction: "in" }],
    ...more
  })
  const stepsOf = async (draft: object) => {
    const { addresses }: BridgeDryRun = (await dryRun("bridge", { name: "up", ...draft })).body
    return addresses.flatMap(({ steps }) => steps)
  }

  it("connects step by step, and is not stored", async () => {
    const watcher = await remote.connect(5, { username: "plant", password: Buffer.from("secret") })
    await watcher.subscribe("hello")
    const steps = await stepsOf({ set: { "bridges.up": table() }, publish: "hello" })
    assert.strictEqual(outline(steps), "name, tcp, connack, suback, publish")
    await watcher.receive("publish", { topic: "hello" })
    assert.isEmpty(broker.broker.currentSettings.bridges)
    assert.strictEqual((await dryRun("bridge", { name: "up" })).status, 404)
  })

  it("names the step that fails, and what to do", async () => {
    const steps = await stepsOf({ set: { "bridges.up": table({ password: "wrong" }) } })
    assert.strictEqual(outline(steps), "name, tcp, connack failed")
    assert.include(steps[2]?.advice, "bridges.up.password")
  })

  it("does not reach the broker's own API, by address or by name", async () => {
    const { port } = new URL(broker.url)
    const at = (host: string) => ({ set: { "bridges.up": table({ addresses: [`ws://${host}:${port}/metrics`] }) } })
    for (const host of ["127.0.0.1", "localhost"]) {
      assert.match(JSON.stringify((await dryRun("bridge", { name: "up", ...at(host) })).body), /outbound\.\w+/)
    }
  })

  it("uses a stored password only with its address, and runs no command", async () => {
    await adminCall(broker, "PATCH", "/api/v1/config", { set: { "bridges.up": table({ start: "manual" }) } })
    assert.strictEqual(outline(await stepsOf({})), "name, tcp, connack, suback")
    const errorsOf = async (set: object) =>
      (await dryRun("bridge", { name: "up", set })).body.faults.map(({ key }: { key: string }) => key)
    const moved = { "bridges.up.addresses": [address.replace("127.0.0.1", "localhost")] }
    assert.deepStrictEqual(await errorsOf(moved), ["bridges.up.password"])
    assert.deepStrictEqual(await errorsOf({ ...moved, "bridges.up.password": "********" }), ["bridges.up.password"])
    const command = { "bridges.up.password": "", "bridges.up.password_command": ["true"] }
    assert.deepStrictEqual(await errorsOf(command), ["bridges.up.password_command"])
  })
})

describe("a sink", () => {
  const dryRunSink = (table: object, template?: string) =>
    dryRun("sink", { name: "s", set: { "sinks.s": table }, template })

  it("asks a web service without a result", () =>
    withService(
      ({ headers }, response) => response.writeHead(headers["x-key"] === "right" ? 405 : 401).end(),
      async (url, seen) => {
        const withKey = async (key: string, template?: string) =>
          outline((await dryRunSink({ type: "http", url, headers: [`X-Key: ${key}`] }, template)).body.steps)
        assert.strictEqual(await withKey("right", "${a}"), "settings, connect, template")
        assert.strictEqual(await withKey("right", "${a[}"), "settings, connect, template failed")
        assert.strictEqual(await withKey("wrong"), "settings, connect failed")
        assert.deepStrictEqual(seen.map(({ body }) => body), ["", "", ""])
      }
    ))

  it("makes no file", async () => {
    assert.isTrue((await dryRunSink({ type: "file", path: "new/out.jsonl" })).body.ok)
    assert.isFalse(existsSync(join(broker.broker.currentSettings.node.dataDir, "files/new")))
    assert.strictEqual((await dryRunSink({ type: "file", path: "../out.jsonl" })).status, 400)
  })

  it("is refused while 16 dry runs are in progress", () => {
    const waiting: Array<() => void> = []
    return withService((_, response) => waiting.push(() => response.end()), async (url) => {
      const running = Array.from({ length: 16 }, () => dryRunSink({ type: "http", url }))
      await eventually("all have asked", () => waiting.length === 16)
      assert.strictEqual((await dryRunSink({ type: "http", url })).status, 409)
      for (const respond of waiting) respond()
      assert.isTrue((await Promise.all(running)).every(({ body }) => body.ok))
      assert.strictEqual(broker.broker.counters.trials_refused_total, 1)
    })
  })
})

describe("a message rule", () => {
  const dryRunRule = async (draft: object): Promise<RuleDryRun> => (await dryRun("rule", draft)).body

  it("runs on the messages of streams, on retained ones and on the latest", async () => {
    const client = await broker.connect(5)
    const sql = `SELECT payload.t AS t FROM "kept/#", "live/+" WHERE payload.t > 1`
    for (const t of [1, 2]) await client.publish("kept/a", `{"t": ${t}}`, { qos: 1 })
    await client.publish("live/old", `{"t": 3}`, { retain: true, qos: 1 })
    // The topic tree counts from the first request on.
    await dryRunRule({ sql })
    for (const topic of ["live/new", "other"]) await client.publish(topic, `{"t": 9007199254740993}`)
    const { messages } = await dryRunRule({ sql, template: "t=${t}" })
    assert.sameDeepMembers(messages.map(({ results, source, topic }) => [source, topic, ...results]), [
      ["stream", "kept/a"],
      ["stream", "kept/a", { json: `{"t":2}`, filled: "t=2" }],
      ["retained", "live/old", { json: `{"t":3}`, filled: "t=3" }],
      ["latest", "live/new", { json: `{"t":9007199254740993}`, filled: "t=9007199254740993" }]
    ])
  })

  it("points to errors and warnings", async () => {
    const { faults } = await dryRunRule({ sql: "SELECT a\nFORM b" })
    assert.deepInclude(faults[0], { key: "sql", line: 2 })
    const { warnings } = await dryRunRule({ sql: `SELECT payload.t AS temp FROM "x"`, template: "${tmp}" })
    assert.match(warnings[0]?.message ?? "", /always null/)
    const sql = `SELECT payload.t AS temp, payload.h AS wet, payload.k AS kind FROM "x" WHERE kind = 1`
    const unused = await dryRunRule({ sql, template: "INSERT INTO t VALUES (${temp})" })
    assert.deepStrictEqual(unused.warnings.map(({ message }) => message), [
      "wet is not written, because the template has no ${wet}"
    ])
  })

  it("says what is wrong with a given message, and shortens a long response", async () => {
    const given = [["x", "{oops"], ["y", "[]"], ["x", JSON.stringify(Array(5_000).fill(1))]]
    const messages = given.map(([topic, payload]) => ({ topic, payload }))
    const [broken, foreign, long] = (await dryRunRule({ sql: `FOREACH payload FROM "x"`, messages })).messages
    assert.include(broken?.problem, "not JSON")
    assert.include(foreign?.problem, "not about this topic")
    assert.deepStrictEqual([long?.results.length, long?.total_results, long?.shortened], [20, 5_000, true])
    assert.strictEqual(
      (await dryRun("rule", { sql: `SELECT * FROM "x"`, messages: [{ topic: "#", payload: "" }] })).status,
      400
    )
  })

  it("gets a table for its results", async () => {
    const draft = {
      sql: `SELECT topic, payload.temp, payload.unit FROM "x"`,
      messages: [{ topic: "x", payload: `{"temp": 21}` }],
      type: "postgres"
    }
    assert.deepInclude((await dryRun("table", { ...draft, table: "plant.readings" })).body, {
      create_table: `CREATE TABLE "plant"."readings" (\n  "topic" text,\n  "temp" double precision,\n  "unit" text\n);`,
      template:
        'INSERT INTO "plant"."readings" ("topic", "temp", "unit") VALUES (${topic}, ${payload.temp}, ${payload.unit})'
    })
    assert.strictEqual((await dryRun("table", { ...draft, table: `t"; --` })).status, 400)
  })
})
