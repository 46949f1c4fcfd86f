// Rules that are valid, but cannot do what their writer meant.
import { assert, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { ruleWarnings } from "../../../src/features/messageRules/ruleWarnings.ts"
import { parseRule } from "../../../src/features/messageRules/sql/parseRule.ts"

const warningsOf = (sql: string, template = "", publishTopic = "out"): ReadonlyArray<string> => {
  const rule = parseRule(sql)
  if ("message" in rule) throw new Error(rule.message)
  return ruleWarnings({ ...messageRuleDefaults, name: "r", sql, template, publishTopic }, rule, undefined)
}

const where = (condition: string, source = "t/#") => `SELECT node FROM "${source}" WHERE ${condition}`
const gone = "$events/client_disconnected"

describe("a warning", () => {
  it.each([
    [
      `SELECT payload.AM2301-2.Humidity AS h FROM "t"`,
      `sql:1:22: AM2301-2 is a subtraction. Write "AM2301-2" in quotes`
    ],
    [where("payload.device-id = 1"), `Write "device-id" in quotes`],
    [where("payload.a-b-c = 1"), `Write "a-b-c" in quotes`],
    [where("payload.sensor-1 > 1"), `Write "sensor-1" in quotes`],
    [where("pub_props.User-Property.a = 1"), `Write "User-Property" in quotes`],
    [where("payload.l[0] = 1"), "lists count from 1"],
    [where("payload.l[1.5] = 1"), "the index 1.5"],
    [where("length(payload.l[0..2]) = 1"), "lists count from 1"],
    [where("temp > 1"), "Did you mean payload.temp"],
    [where("clientId = 'a'"), "Did you mean clientid?"],
    [where("reason = 'a'"), "Only other sources have it"],
    [where("client_attrs.a = 1"), "Only EMQX has it"],
    [where("payload.a = 1", gone), "there is no field payload"],
    [where("flags.retained"), "flags has no key"],
    [where("topic[1] = 'a'"), "topic(1) is its first level"],
    [where(`"payload.a" = 'x'`), "is a text"],
    [where(`payload.a = "topic"`), "a field in EMQX"],
    [where("topic = 't/#'"), "topic =~ 't/#'"],
    [where("topic = 'other'"), "no filter after FROM"],
    [where("topic =~ 't/#/a'"), "is not a topic filter"],
    [where("topic =~ '^t.*'"), "regex_match"],
    [where("qos IN (1, 3)"), "qos is 0, 1 or 2"],
    [where("flags.retain = 1"), "true or false"],
    [where("timestamp > '2026-01-01'"), "the other side is a number"],
    [where("payload.a > NULL"), "has no order"],
    [where("clientid = 'a' OR 'b'"), "not a condition"],
    [where("payload.a / 0 = 1"), "a division by 0"],
    [where("now_timestamp('minutes') > 1"), "now_timestamp: "],
    [where("event = 'client_disconnected'", gone), "event is client.disconnected"],
    [where("reason != 'takenover'", gone), "This broker says 'conflict'"],
    [where("NOT contains(reason, ['normal', 'discarded'])", gone), "This broker says 'conflict'"],
    [where("payload.reason IN ('discarded')", "$SYS/brokers/+/clients/#"), "This broker says 'conflict'"],
    [where("reason = 'queue_full'", "$events/delivery_dropped"), "'the queue is full'"],
    [where("qos = 1", "$event/client_connected"), "an ordinary topic"],
    [`SELECT b AS a, 1 AS b FROM "t"`, "only later"],
    [`SELECT clientid topic FROM "t"`, "Write a comma"],
    [`SELECT payload.a AS x, payload.b AS x FROM "t"`, "replaces it"],
    [`FOREACH payload.l AS s FROM "t" WHERE s.v > 1`, "INCASE sees each element"],
    [`FOREACH payload.l AS s DO item.v AS v FROM "t"`, "The element is called s"],
    [`FOREACH qos FROM "t"`, "FOREACH needs a list"]
  ])("in %s is named once", (sql, words) => {
    const warnings = warningsOf(sql)
    assert.lengthOf(warnings, 1, warnings.join("\n"))
    assert.include(warnings[0], words)
  })

  it.each([
    ["${temp}", "template: ${temp} is always null: SELECT does not give it. Did you mean ${payload.temp}?"],
    ["${payload.hum}", "template: ${payload.hum} is always null"],
    ["${l[0]}", "lists count from 1"],
    ["${l", "has no closing }"]
  ])(
    "in the template %s is named",
    (template, words) =>
      assert.include(warningsOf(`SELECT payload.temp, payload.l AS l FROM "t"`, template).join(), words)
  )

  it("in the topic of a new message is named", () =>
    assert.deepEqual(warningsOf(`SELECT qos FROM "t"`, "", "a/+/${topic}"), [
      "publish_topic: ${topic} is always null: SELECT does not give it",
      "publish_topic: a topic must not have + or #, so every result is dead-lettered"
    ]))

  it.each([
    [where(`payload."AM2301-2".Humidity - 1 > payload.a-payload.b AND payload.at-timestamp > payload.b-0.5`), ""],
    [where(`payload[1] = "on" AND payload.l[-1] != NULL AND 1 = 1 AND topic = 't/a' AND qos = '1'`), ""],
    [where("topic = 'a/#'", "$events/session_subscribed"), ""],
    [where("payload.reason = 'discarded'"), ""],
    [`SELECT * FROM "t", "${gone}" WHERE reason = 'conflict'`, "${payload.a[1]} ${reason} ${.} ${.topic}"],
    [`SELECT json_decode(payload) AS p, p.a AS p FROM "t" WHERE p > 1`, "${id} ${p.x}"],
    [`FOREACH payload.d AS d, d.l AS s DO s.v AS v, d.n AS n INCASE s.v > 1 FROM "t" WHERE d.ok`, "${v}"],
    [`FOREACH payload.l FROM "t"`, "${name} ${item.name}"]
  ])("is not seen in %s", (sql, template) => assert.deepEqual(warningsOf(sql, template), []))
})
