// Sparkplug B through real brokers: in message rules, in the API, in `emqttd sub`, and across the nodes of a cluster.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import type { MqttClient } from "mqtt"
import { readFileSync } from "node:fs"
import { startBroker, type StartedBroker } from "../../../scripts/dashboard/startBroker.ts"
import { emqttd, run, start } from "../../cli/client/clientProgram.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { boilerBirth, boilerData, boilerMetrics, boilerTopic, compressed } from "./eclipse.ts"

const manual = readFileSync("docs/guides/sparkplug.md", "utf8")

/** The manual's settings, and a message rule as for EMQX. */
const settings = `
${[...manual.matchAll(/```toml\n([^]*?)```/g)].map(([, text]) => text).join("")}
[message_rules.emqx]
sql = 'SELECT spb_decode(payload) AS decoded FROM "spBv1.0/+/DDATA/+/+"'
publish_topic = "decoded"
template = "\${decoded}"
`

let first: StartedBroker
let second: StartedBroker
let edge: MqttClient
const results = new Map<string, string>()

beforeAll(async () => {
  const address = `127.0.0.1:${await freePort()}`
  const secret = { secret: "a secret of the two nodes of this test" }
  const member = (name: string, listen: string) =>
    [`node.name=${name}@test`, `cluster.listen=${listen}`, "cluster.secret_file=secret"].flatMap((
      one
    ) => ["--set", one])
  first = await startBroker(settings, secret, member("first", address))
  second = await startBroker(settings, secret, [
    ...member("second", `127.0.0.1:${await freePort()}`),
    "--cluster",
    address
  ])
  const reader = await second.connect("reader")
  reader.on("message", (topic, payload) => results.set(topic, payload.toString()))
  await reader.subscribeAsync(["decoded", "plant/#"])
  edge = await first.connect("edge")
  await eventually("the second node gets births", async () => {
    await edge.publishAsync(boilerTopic("DBIRTH"), boilerBirth(), { qos: 1 })
    await (await second.connect("other edge")).publishAsync(boilerTopic("DDATA"), boilerData(), { qos: 1 })
    return results.has("plant/boiler/Offset") && results.get("decoded")?.includes("Offset")
  })
})

afterAll(() => Promise.all([first?.stop(), second?.stop()]))

describe("with a birth on another node", () => {
  it("spb_decode adds the names, and spb_metrics the types too", () => {
    assert.deepEqual(JSON.parse(results.get("decoded")), {
      timestamp: 2_000,
      seq: 1,
      metrics: [
        { alias: 0, name: "Temperature", float_value: Math.fround(73.1) },
        { alias: 1, name: "Offset", int_value: 4_294_967_291 },
        { alias: 2, name: "Burner/On", boolean_value: true }
      ]
    })
    assert.strictEqual(results.get("plant/boiler/Offset"), "-5")
  })

  it("each node charges the birth to its owner", async () => {
    await eventually("both nodes respond", async () => !(await second.api("GET", "owners")).missing?.length)
    const { owners } = await second.api("GET", "owners?sort=birth_bytes")
    assert.deepEqual(owners.filter((one) => one.birth_bytes > 0).map((one) => one.owner), ["address 127.0.0.1"])
  })

  it("the API knows the names, also where no message rule needs them", async () => {
    await edge.publishAsync("site/spBv1.0/plant/NBIRTH/edge-1", boilerBirth(), { qos: 1 })
    const query = "topic=site/spBv1.0/plant/NDATA/edge-1"
    await eventually(
      "both nodes respond",
      async () => !(await second.api("GET", `topics/birth?${query}`)).missing?.length
    )
    const { at, metrics } = await second.api("GET", `topics/birth?${query}`)
    assert.deepEqual(metrics[1], { name: "Offset", alias: "1", datatype: 2 })
    assert.strictEqual((await second.api("GET", `topics/values?${query}`)).birth_at, at)
    assert.isNull((await second.api("GET", "topics/birth?topic=spBv1.0/plant/NDATA/unknown")).at)
  })
})

describe("emqttd sub", () => {
  const options = (topic: string, count: number) => ["-p", second.port, "-t", topic, "-C", count, "-W", 60]

  it("--sparkplug gets a birth that it has missed, and prints only what it was asked for", async () => {
    const sub = start(emqttd("sub"), [...options(boilerTopic("DDATA"), 2), "--sparkplug", "-d"])
    await eventually("two messages are printed", async () => {
      await edge.publishAsync(boilerTopic("DDATA"), compressed(boilerData()), { qos: 1 })
      return sub.child.exitCode !== null
    })
    const lines = (await sub.ended).stdout.split("\n").filter((line) => line.startsWith("{"))
    const expected = { timestamp: 2_000, seq: 1, metrics: boilerMetrics }
    assert.deepEqual(lines.map((line) => JSON.parse(line)), [expected, expected])
  })

  it("gives a script the bytes unless it asks, and says what it cannot decode", async () => {
    const older = boilerData(20, 999)
    await edge.publishAsync("spBv1.0/old/DBIRTH/n/d", boilerBirth(), { qos: 1 })
    await edge.publishAsync("spBv1.0/old/DDATA/n/d", older, { qos: 1, retain: true })
    await edge.publishAsync("spBv1.0/old/DDATA/n/text", "{}", { qos: 1, retain: true })
    const [plain, decoded] = await Promise.all([
      run(emqttd("sub"), [...options("spBv1.0/old/DDATA/n/d", 1), "-N"]),
      run(emqttd("sub"), [...options("spBv1.0/old/DDATA/n/+", 2), "--sparkplug"])
    ])
    assert.strictEqual(plain.stdout, older.toString("latin1"))
    assert.include(decoded.stdout, `{"alias":0,"type":"Unknown","value":20}`, "a birth names no message that is older")
    assert.include(decoded.stdout.split("\n"), "{}")
    assert.include(decoded.stderr, "metrics have no names until a birth comes on spBv1.0/old/DBIRTH/n/d")
    assert.include(decoded.stderr, "spBv1.0/old/DDATA/n/text cannot be read as Sparkplug B")
  })
})

it("a broker retains no birth unasked, and reports a birth that it cannot keep and a payload that is none", async () => {
  const inner = await startInnerBroker(fromToml(`
sparkplug.births_memory = "64KiB"
message_rules.names = { sql = 'SELECT spb_decode(payload) AS d FROM "spBv1.0/+/DDATA/#"', publish_topic = "out" }`))
  try {
    const { counters, publish, retainer } = inner.broker.services
    const client = await inner.connect(4)
    const payloads = [["DBIRTH", boilerBirth()], ["DBIRTH", Buffer.alloc(70_000)], ["DDATA", Buffer.from("{}")]]
    for (const [type, payload] of payloads) {
      client.send({
        cmd: "publish",
        topic: boilerTopic(type),
        payload,
        qos: 1,
        messageId: 1,
        dup: false,
        retain: false
      })
      await client.next("puback")
    }
    assert.deepEqual([counters.sparkplug_births_forgotten_total, retainer.count], [1, 0])
    assert.isUndefined(publish.hooks.births.of(boilerTopic("DDATA")))
    for (const line of [/birth forgotten.*sparkplug\.births_memory/, /is not Sparkplug B.*unknown type/]) {
      await eventually(`the log has ${line}`, () => inner.lines.some((one) => line.test(one)))
    }
  } finally {
    await inner.stop()
  }
})
