// Numbers, bytes and unreadable payloads on their way through the rules of a real broker.
import { assert, describe, it, type TestContext } from "@effect/vitest"
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import { DeadLetters } from "../../../src/features/messageRules/DeadLetters.ts"
import { opened, sealed } from "../../../src/features/messageRules/Envelope.ts"
import { eventNames } from "../../../src/features/messageRules/sources.ts"
import { fieldsOf } from "../../../src/features/messageRules/sql/fields.ts"
import { jsonOf } from "../../../src/features/messageRules/sql/Value.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { eventually } from "../../support/eventually.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"
import { MessageRulesService } from "../../../src/features/messageRules/MessageRulesService.ts"

const frame = Buffer.from([1, 3, 2, 0, 0xfa, 0xb8])
const ann = { username: "ann", password: Buffer.from("secret") }

const start = async (context: TestContext, ...rules: ReadonlyArray<Partial<MessageRuleSettings>>) => {
  const at = await startHttpBroker((settings) => ({
    ...settings,
    message_rules: rules.map((one) => ({ ...messageRuleDefaults, name: "r", sql: `SELECT payload FROM "t"`, ...one })),
    sinks: [{ ...sinkDefaults, name: "f", type: "file", path: "out.jsonl", batchMillis: 5 }]
  }))
  context.onTestFinished(at.stop)
  const { dataDir } = at.broker.services.settings.node
  const file = join(dataDir, "out.jsonl")
  return {
    ...at,
    client: await at.connect(5, { clientId: "meter", ...ann }),
    written: () => existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : [],
    logged: (words: string) => at.lines.filter((line) => line.includes(words)),
    get: async (path: string, role: keyof typeof at.as = "administrator") =>
      (await fetch(at.url + path, { headers: at.as[role] })).text(),
    ctl: async (...words: ReadonlyArray<string>) =>
      (await run(["ctl", "message-rules", ...words, "--data", dataDir])).stdout
  }
}

describe("a new message", () => {
  it.for(
    [
      [{ template: "${payload}" }, frame, frame],
      [{ template: "<${payload}>" }, frame, Buffer.concat([Buffer.from("<"), frame, Buffer.from(">")])],
      [{ template: "${payload}" }, "\ufeffa", "\ufeffa"],
      [{ template: "${payload}", bytes: "base64" }, frame, "AQMCAPq4"],
      [{ template: '{"p":${payload}}' }, frame, `{"p":"AQMCAPq4"}`],
      [{ template: "${payload.id}" }, `{"id":1811234567890123457}`, "1811234567890123457"],
      [{ template: "${n} ${item} ${qos}", sql: `FOREACH payload FROM "t"` }, `[{"n":7}]`, `7 {"n":7} 0`]
    ] as const
  )("keeps its value with %j", async ([rule, sent, expected], context) => {
    const { client } = await start(context, { publishTopic: "copy", ...rule })
    await client.subscribe("copy", 0)
    await client.publish("t", sent, { qos: 0 })
    const { payload } = await client.receive("publish")
    assert.strictEqual(Buffer.from(payload).toString("hex"), Buffer.from(expected).toString("hex"))
  })

  it("is dead-lettered if its topic or payload would change", async (context) => {
    const at = await start(context, { name: "a", publishTopic: "x/${payload}" }, {
      name: "b",
      sql: `SELECT payload.s AS s FROM "u"`,
      publishTopic: "x",
      template: "${s}"
    })
    await at.client.publish("t", frame, { qos: 1 })
    await at.client.publish("u", String.raw`{"s":"\ud800"}`, { qos: 1 })
    const reasons = () =>
      ["a", "b"].flatMap((name) => at.broker.extensions.get(MessageRulesService)?.deadLetters.of(name) ?? [])
    await eventually("both are dead-lettered", () => reasons().length === 2)
    assert.match(reasons().map(({ reason }) => reason).join(), /is not UTF-8.*surrogate pair/)
  })
})

describe("a rule", () => {
  it.for([["auto", 1], ["base64", 0]] as const)(
    "with bytes = %s gives a sink base64",
    async ([bytes, lines], context) => {
      const at = await start(context, { sink: "f", bytes })
      for (let n = 0; n < 2; n++) await at.client.publish("t", frame, { qos: 1 })
      await eventually("both are written", () => at.written().length === 2)
      assert.strictEqual(at.written()[1], `{"payload":"AQMCAPq4"}`)
      assert.lengthOf(at.logged("written in base64"), lines)
    }
  )

  it("shows all digits of a refused result", async (context) => {
    const at = await start(context, { sql: `SELECT payload.id AS n, payload.no AS no FROM "t"`, publishTopic: "${no}" })
    await at.client.publish("t", `{"id":1811234567890123457}`, { qos: 1 })
    await eventually(
      "it is dead-lettered",
      () => at.broker.extensions.get(MessageRulesService)?.deadLetters.count("r") === 1
    )
    const exact = /"result":\s*\{\s*"n":\s*1811234567890123457,/
    assert.match(await at.get("/api/v1/message-rules/r/set-aside"), exact)
    assert.match(await at.ctl("refused", "r", "--json"), exact)
    assert.include(await at.ctl("refused", "r"), `{"n":1811234567890123457,`)
  })

  it("counts payloads that are not JSON, and shows the last one to those who may read it", async (context) => {
    const sql = `SELECT payload.t AS t FROM "#" WHERE topic = 't'`
    const at = await start(context, { sql, sink: "f" }, { name: "late", publishTopic: "$x", template: "${payload.t}" })
    await at.client.publish("other", "Online", { qos: 1 })
    for (const payload of [`{"t":95,"h":nan}`, `{"t":96}\0`, `{"t":1}`, Buffer.from(`{"secret":"\xb0C"}`, "latin1")]) {
      await at.client.publish("t", payload, { qos: 1 })
    }
    assert.match(await at.ctl("show", "r"), /not JSON +3 messages[^]*not UTF-8 at position 12\s+\{"secret":"\\xb0C"\}/)
    const [ofViewer, attention] = [await at.get("/api/v1/message-rules", "viewer"), await at.get("/api/v1/attention")]
    assert.include(ofViewer, `"position":12`)
    assert.include(attention, "It could not read 3 payloads as JSON")
    assert.notInclude([ofViewer, attention, ...at.logged("message rule")].join(), "secret")
    assert.match(await at.get("/metrics"), /emqttd_message_rule_unreadable_total\{[^}]*rule="late"[^}]*\} 3/)
  })

  it("with a warning starts, and needs attention", async (context) => {
    const at = await start(context, { sql: `SELECT payload.l[0] AS n FROM "t"`, sink: "f" })
    assert.lengthOf(at.logged("message rule has a warning"), 1)
    assert.include(await at.get("/api/v1/attention"), "lists count from 1")
    assert.deepInclude(JSON.parse(await at.get("/api/v1/message-rules/r")), { state: "running" })
  })

  it("names the limit at which it drops a message", async (context) => {
    const at = await start(context, { sql: `SELECT payload.n * 2 AS n FROM "t"`, sink: "f" })
    await at.client.publish("t", `{"n":1e400}`, { qos: 1 })
    assert.include(at.logged("has reached a limit").join(), "too large for a calculation")
    assert.deepInclude(JSON.parse(await at.get("/api/v1/message-rules/r")), { dropped: { too_large: 1 } })
  })

  it("gets exactly the fields that its check knows", async (context) => {
    // test/features/alerts/alarms.test.ts does the same for alarms.
    const sources = ["t", ...eventNames.flatMap((name) => name.startsWith("alarm_") ? [] : `$events/${name}`)]
    const at = await start(context, { sql: `SELECT * FROM ${sources.map((one) => `"${one}"`).join()}`, sink: "f" })
    const reader = await at.connect(5, { ...ann, properties: { maximumPacketSize: 200 } })
    await reader.subscribe("t", 1)
    await at.client.publish("nobody", "x", { qos: 1 })
    for (const length of [300, 1]) await at.client.publish("t", "x".repeat(length), { qos: 1 })
    const { messageId = 0 } = await reader.receive("publish")
    reader.send({ cmd: "puback", messageId })
    reader.send({ cmd: "unsubscribe", messageId: 9, unsubscriptions: ["t"] })
    reader.send({ cmd: "disconnect" })
    const seen = () => new Map(at.written().map((line) => JSON.parse(line)).map((one) => [one.event, Object.keys(one)]))
    await eventually("each source has a result", () => seen().size === sources.length)
    for (const [event, names] of seen()) {
      const source = event === "message.publish" ? "t" : `$events/${event.replace(".", "_")}`
      // Only the client of a tenant has these (test/features/tenants/outputs.test.ts).
      const known = [...fieldsOf([source]).keys()].filter((name) => name !== "tenant" && name !== "from_tenant")
      assert.sameMembers(names, known, event)
    }
  })
})

describe("a stored result", () => {
  const result = { id: "1", clientId: "c", topic: "t", hops: 0 }

  it.for([1, 500])("keeps bytes and long numbers beside a text of %i characters", (length) => {
    const fields = { text: "a".repeat(length), 7: [frame, "AQMCAPq4", { n: 2n ** 64n, frame }] }
    let record: Uint8Array = new Uint8Array()
    const journal = {
      putRecord: (_: string, __: string, value: Uint8Array) => void (record = value),
      deleteRecord: () => {}
    }
    const [before, after] = [new DeadLetters(journal), new DeadLetters(journal)]
    const queued = opened(sealed({ ...result, fields }, 0, Infinity)) ?? assert.fail("it is damaged")
    before.add({ ...messageRuleDefaults, name: "r" }, { result: queued, reason: "no", at: 0 })
    after.restore("r/1", record)
    assert.deepEqual({ ...after.of("r")[0]?.result.fields }, fields)
  })

  const withPayload = (buffer: Buffer) => ({ buffer, end: buffer.length, payloadLength: buffer.length })

  it("keeps the replacement character, and is damaged if it has a byte that is not UTF-8", () => {
    const { payload } = sealed({ ...result, fields: { text: "\ufffd" } }, 0, Infinity)
    assert.strictEqual(opened(withPayload(payload))?.fields["text"], "\ufffd")
    payload[payload.indexOf("\ufffd")] = 0xff
    assert.isUndefined(opened(withPayload(payload)))
  })

  it("of the first release is still read", () => {
    const stored = `{"id":"1","clientId":"c","topic":"t","hops":0,"fields":{"p":"AQMCAPq4","bytes":[0],"n":1e+21}}`
    const read = opened(withPayload(Buffer.from(stored))) ?? assert.fail("it is damaged")
    assert.deepInclude({ ...read }, result)
    assert.strictEqual(jsonOf(read.fields), `{"p":"AQMCAPq4","bytes":[0],"n":1e+21}`)
  })
})
