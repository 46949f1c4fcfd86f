// Errors of message rules that are found before anything starts. Each names the key of its setting.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import {
  messageRuleDefaults,
  type MessageRuleSettings
} from "../../../src/features/messageRules/settings/messageRules.ts"
import { checkRules } from "../../../src/features/messageRules/checkRules.ts"
import { sinkDefaults } from "../../support/sinkDefaults.ts"

const errorsOf = (...rules: ReadonlyArray<Partial<MessageRuleSettings>>) =>
  Effect.runPromise(checkRules({
    ...defaultSettings,
    sinks: [
      { ...sinkDefaults, name: "db", type: "postgres", url: "postgres://a@127.0.0.1/x" },
      { ...sinkDefaults, name: "series", type: "influx", url: "http://127.0.0.1/write" },
      { ...sinkDefaults, name: "none", type: "http" },
      { ...sinkDefaults, name: "list", type: "http", url: "http://127.0.0.1/${a}", body: "list" }
    ],
    message_rules: rules.map((rule) => ({ ...messageRuleDefaults, name: "r", sql: `SELECT a FROM "t"`, ...rule }))
  }, { dataDir: "data" }))

describe("checkRules", () => {
  const cases: ReadonlyArray<readonly [Partial<MessageRuleSettings>, RegExp]> = [
    [{ sql: `SELECT a +\nFROM "t"` }, /^message_rules\.r\.sql:2:1: expected a value/],
    [
      { sql: `SELECT a FROM "$events/nothing"` },
      /\.sql: there is no event \$events\/nothing, only \$events\/client_con/
    ],
    [{ sink: "x" }, /\.sink: there is no table \[sinks\.x\]/],
    [{}, /\.sink: a rule needs a sink, notify or publish_topic/],
    [{ notify: "x" }, /\.notify: there is no table \[channels\.x\]/],
    [{ notify: "x", sink: "db" }, /\.notify: a rule has only one of sink, notify and publish_topic/],
    [{ publishTopic: "a/${}" }, /\.publish_topic: \$\{\} is not a placeholder/],
    [{ sink: "db" }, /\.template: a statement is needed/],
    [{ sink: "db", template: "INSERT INTO t VALUES ('${a}')" }, /\.template: a placeholder must not stand in quotes/],
    [{ sink: "series", template: "temps ${a}" }, /\.template: "\$\{a\}" is not a pair/],
    [{ sink: "list" }, /\.sink: sinks\.list: url and headers can have placeholders only with body = "single"/],
    [{ sink: "none" }, /\.sink: sinks\.none\.url is missing/]
  ]
  for (const [rule, error] of cases) {
    it(`finds ${String(error)}`, async () => {
      const errors = await errorsOf(rule)
      assert.lengthOf(errors, 1)
      assert.match(errors[0] ?? "", error)
    })
  }

  it("finds nothing in rules that work", async () =>
    assert.deepStrictEqual(
      await errorsOf(
        { publishTopic: "again/${a}" },
        { sink: "db", template: "INSERT INTO t (a) VALUES (${a})" },
        { sink: "series", template: "temps,client=${clientid} value=${a}" }
      ),
      []
    ))
})
