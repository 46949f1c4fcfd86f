// Exact numbers, missing values, and the forms of EMQX's SQL. Each case runs on a small and on a large payload, because
// a large one is read lazily.
import { assert, describe, it } from "@effect/vitest"
import { RuleLimit } from "../../../../src/features/messageRules/sql/Budget.ts"
import { parseRule } from "../../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf } from "../../../../src/features/messageRules/sql/Scope.ts"
import { jsonOf } from "../../../../src/features/messageRules/sql/Value.ts"

const sample =
  `{"id": 1811234567890123457, "text": "1811234567890123457", "fine": 0.12345678901234567890123, "huge": 1e400,
  "printed": 23.100000000000001, "none": null, "on": true, "2": {"1wire": 7}, "l": [10, 20, 30, 40], "kind": "event",
  "a": {"x": 1, "y": [2]}, "b": {"y": [2], "x": 1}, "inner": "{\\"k\\": 5}"}`

const run = (sql: string, payload: string): string => {
  const rule = parseRule(sql)
  if ("message" in rule) return rule.message
  const [small = "", large] = [payload, payload + " ".repeat(5_000)].map((text) => {
    try {
      return rule.run(columnsOf({ payload: text, topic: "t", qos: 1, username: null })).map(jsonOf).join(" ")
    } catch (error) {
      if (error instanceof RuleLimit) return "limit"
      throw error
    }
  })
  assert.strictEqual(large, small)
  return small
}

describe("a value", () => {
  it.each([
    ["payload.id", "1811234567890123457"],
    ["payload.id + 1", "1811234567890123458"],
    ["payload.id - 1811234567890123450", "7"],
    ["-payload.id", "-1811234567890123457"],
    ["payload.text * 1", "1811234567890123457"],
    ["payload.id div 1000000", "1811234567890"],
    ["payload.id mod 1000", "457"],
    ["payload.id * 2 / 2", "1811234567890123457"],
    ["payload.id mod 0", "null"],
    ["1700000000123 * 1000000 + 1", "1700000000123000001"],
    ["9007199254740991 + 2", "9007199254740993"],
    ["'#' + payload.id", `"#1811234567890123457"`],
    ["[payload.fine, payload.huge, -payload.huge]", "[0.12345678901234567890123,1e400,-1e400]"],
    ["payload.huge * 2", "limit"],
    ["1e308 * 10", "limit"],
    [`${"9".repeat(300)} * ${"9".repeat(300)}`, "limit"],
    ["payload.2.1wire", "7"],
    ["payload.inner.k", "5"],
    ["payload.l[0]", "null"],
    ["payload.l[-5]", "null"],
    ["payload.l[2..3]", "[20,30]"],
    ["payload.l[-3..-2]", "[20,30]"],
    ["payload.l[3..9]", "[30,40]"],
    ["[-1..2]", "[-1,0,1,2]"],
    ["length(payload.l) + nth(2, payload.l)", "24"],
    ["map_keys(payload.a)", `["x","y"]`],
    ["mod(7, 4)", "3"],
    [`"qos"`, "1"],
    [`"payload".l[1]`, "10"]
  ])(
    "%s is %s",
    (expression, expected) =>
      assert.strictEqual(run(`SELECT ${expression} AS x FROM "t"`, sample).replace(/^\{"x":(.*)\}$/, "$1"), expected)
  )
})

describe("a condition", () => {
  it.each([
    ["payload.id = 1811234567890123457", true],
    ["payload.id = 1811234567890123458", false],
    ["payload.id < 1811234567890123458", true],
    ["payload.id = '1811234567890123458'", false],
    ["payload.text = payload.id", true],
    ["payload.id IN (1811234567890123456, 1811234567890123458)", false],
    ["payload.fine < 0.12345678901234567890124", true],
    ["payload.huge > payload.id AND -payload.huge < 0.5", true],
    ["payload.printed = 23.1", true],
    ["payload.state != 'fine'", false],
    ["payload.state <> 1", false],
    ["username != 'ann'", false],
    ["payload.state = payload.other", true],
    ["payload.none != 'fine'", true],
    ["payload.none > 30", false],
    ["NOT payload.state = 'fine'", true],
    ["NOT payload.state", false],
    ["payload.state NOT IN (1, 2)", false],
    ["qos NOT IN (0, 2) AND NOT qos IN (0, 2)", true],
    ["payload.state IS NULL AND payload.none IS NULL AND payload.none = NULL AND qos != NULL", true],
    ["upper(payload.state) != 'FINE'", false],
    ["payload.on = 'true'", true],
    ["payload.a = payload.b", true],
    ["payload.l = [10, 20, 30, '40']", false],
    ["'\uffff' < '😀'", true],
    [`payload.kind = "event"`, true]
  ])(
    "%s is %s",
    (condition, holds) => assert.strictEqual(run(`SELECT qos FROM "t" WHERE ${condition}`, sample) !== "", holds)
  )
})

describe("a statement", () => {
  it.each([
    [`FOREACH payload DO item.v AS v FROM "t"`, `[{"v": 7}, {"v": 8}]`, `{"v":7} {"v":8}`],
    [`FOREACH json_decode(payload) FROM "t"`, `[{"v": 7}, 8]`, `{"v":7} {"item":8}`],
    [`FOREACH [1..2] AS n DO n * qos AS m, m + 1 AS k FROM "t"`, "", `{"m":1,"k":2} {"m":2,"k":3}`],
    [`FOREACH payload AS l DO l AS v FROM "t" WHERE length(l) = 2`, "[1, 2]", `{"v":1} {"v":2}`],
    [`FOREACH payload DO item AS l[0], l AS copy FROM "t"`, "[1, 2]", `{"l":[1],"copy":[1]} {"l":[2],"copy":[2]}`],
    [`SELECT map_get('v', payload) AS v FROM "t"`, `{"v": 7}`, `{"v":7}`],
    [`SELECT payload.v v FROM "t" WHERE v = 7`, `\ufeff{"v": 7}`, `{"v":7}`],
    [`SELECT payload.v AS v FROM "t"`, `"{\\"v\\": 7}"`, `{"v":7}`],
    [`SELECT payload.l[2] FROM "t"`, sample, `{"payload":{"l":[20]}}`],
    [`SELECT 1 AS l[0], 2 AS l[-0], 3 AS l[0], 4 AS l[2] FROM "t"`, "", `{"l":[3,4,2]}`],
    [
      `SELECT payload.a AS payload, payload.x AS x, payload.on AS o FROM "t"`,
      sample,
      `{"payload":{"x":1,"y":[2]},"x":1,"o":true}`
    ]
  ])("%s", (sql, payload, expected) => assert.strictEqual(run(sql, payload), expected))

  it("calls a function with a new result each time for each element", () => {
    const rule = parseRule(`FOREACH [1..3] DO uuid_v4() AS u FROM "t"`)
    assert.strictEqual("run" in rule && new Set(rule.run(columnsOf({})).map(jsonOf)).size, 3)
  })
})
