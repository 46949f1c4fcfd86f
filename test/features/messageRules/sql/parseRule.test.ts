// The SQL of message rules: every form that people write, with its result, and errors with their location.
import { assert, describe, it } from "@effect/vitest"
import { parseRule } from "../../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf } from "../../../../src/features/messageRules/sql/Scope.ts"
import type { Value } from "../../../../src/features/messageRules/sql/Value.ts"

const message = {
  id: "0001",
  clientid: "c1",
  username: "ann",
  topic: "sensors/hall/temp",
  qos: 1,
  flags: { retain: false, dup: false },
  timestamp: 1_700_000_000_123,
  payload: JSON.stringify({
    temp: 21.5,
    name: "Flur ö",
    list: [{ id: 1, v: 5 }, { id: 2, v: 50 }],
    "my key": 7,
    deep: { a: { b: [1, 2, 3] } },
    text: "12"
  })
}

const run = (sql: string, fields: Record<string, Value> = message): unknown => {
  const rule = parseRule(sql)
  if ("message" in rule) return `${rule.line}:${rule.column}: ${rule.message}`
  return JSON.parse(JSON.stringify(rule.run(columnsOf(fields))))
}

const valueOf = (expression: string): unknown => {
  const result = run(`SELECT ${expression} AS x FROM "t"`)
  return Array.isArray(result) ? result[0]?.x : result
}

describe("SELECT", () => {
  const cases: ReadonlyArray<readonly [string, unknown]> = [
    [`SELECT * FROM "t/#"`, [message]],
    [`SELECT clientid, payload.temp AS temp FROM "a/+/b"`, [{ clientid: "c1", temp: 21.5 }]],
    [`select payload.temp as t from 'a', "b" where t > 20`, [{ t: 21.5 }]],
    [`SELECT payload.temp FROM "t"`, [{ payload: { temp: 21.5 } }]],
    [`SELECT payload.temp, payload.text FROM "t"`, [{ payload: { temp: 21.5, text: "12" } }]],
    [`SELECT payload.temp FROM "t" WHERE payload.text = 12`, [{ payload: { temp: 21.5 } }]],
    [`SELECT 1 AS payload.a FROM "t" WHERE payload.temp > payload.a`, [{ payload: { a: 1 } }]],
    [`SELECT payload.temp AS a.b, 1 AS a.c FROM "t"`, [{ a: { b: 21.5, c: 1 } }]],
    [`SELECT payload."my key" AS k FROM "t"`, [{ k: 7 }]],
    [`SELECT clientid FROM "t" WHERE payload.temp > 30 AND clientid = 'c1'`, []],
    [`SELECT clientid FROM "t" WHERE topic =~ 'sensors/#'`, [{ clientid: "c1" }]],
    [`SELECT clientid FROM "t" WHERE clientid = "c1" OR qos <> 1`, [{ clientid: "c1" }]],
    [`SELECT clientid FROM "t" WHERE NOT flags.retain = true -- a comment\n`, [{ clientid: "c1" }]],
    [`SELECT clientid FROM "t" WHERE qos IN (0, 1)`, [{ clientid: "c1" }]],
    [`SELECT clientid FROM "t" WHERE missing IS NULL AND clientid IS NOT NULL`, [{ clientid: "c1" }]],
    [`SELECT clientid FROM "t" WHERE missing > 1`, []],
    [`SELECT *, 1 AS __proto__.polluted FROM "t"`, [{ ...message, ["__proto__"]: { polluted: 1 } }]],
    [`SELECT peername AS ip FROM "$events/client_connected"`, [{ ip: null }]]
  ]
  for (const [sql, expected] of cases) {
    it(sql, () => assert.deepEqual(run(sql), expected))
  }

  it("changes no prototype", () => {
    run(`SELECT 1 AS __proto__.polluted, 2 AS constructor.prototype.polluted FROM "t"`)
    assert.isUndefined(Reflect.get({}, "polluted"))
  })
})

describe("FOREACH", () => {
  const cases: ReadonlyArray<readonly [string, unknown]> = [
    [`FOREACH payload.list AS s DO s.id AS id, clientid INCASE s.v > 10 FROM "t"`, [{ id: 2, clientid: "c1" }]],
    [`FOREACH payload.list FROM "t"`, [{ id: 1, v: 5 }, { id: 2, v: 50 }]],
    [`FOREACH payload.deep.a.b DO item * 2 AS n FROM "t" WHERE qos = 1`, [{ n: 2 }, { n: 4 }, { n: 6 }]],
    [`FOREACH payload.deep.a.b AS n FROM "t"`, [{ n: 1 }, { n: 2 }, { n: 3 }]],
    [`FOREACH payload.temp AS t, payload.list DO t, payload.text AS x INCASE item.id = 1 FROM "t"`, [{
      t: 21.5,
      x: "12"
    }]],
    [`FOREACH payload.temp FROM "t"`, []],
    // The list is calculated once, so a new name cannot change it.
    [`FOREACH split(topic, '/') AS topic FROM "t"`, [{ topic: "sensors" }, { topic: "hall" }, { topic: "temp" }]]
  ]
  for (const [sql, expected] of cases) {
    it(sql, () => assert.deepEqual(run(sql), expected))
  }
})

describe("an expression", () => {
  const cases: ReadonlyArray<readonly [string, unknown]> = [
    ["payload.list[1].id", 1],
    ["payload.list[-1].id", 2],
    ["payload.list[qos + 1].id", 2],
    ["payload.list[9].id", null],
    ["payload.name.first", null],
    ["1 + 2 * 3 - -4", 11],
    ["(1 + 2) * 3", 9],
    ["7 div 2 + 7 mod 2 + 7 % 4", 7],
    ["round(0.0000001, 2)", 0],
    ["round(1.005, 2)", 1.01],
    ["7 / 2", 3.5],
    ["1 / 0", null],
    ["payload.text + 1", "121"],
    ["payload.text * 2", 24],
    ["'a' + 'b'", "ab"],
    ["'it''s'", "it's"],
    ["null + 1", null],
    ["CASE WHEN payload.temp > 30 THEN 'hot' WHEN payload.temp > 20 THEN 'warm' ELSE 'cold' END", "warm"],
    ["CASE qos WHEN 0 THEN 'a' WHEN 1 THEN 'b' END", "b"],
    ["CASE WHEN false THEN 1 END", null],
    ["[1, 'a', qos]", [1, "a", 1]],
    ["upper(payload.name)", "FLUR Ö"],
    ["concat('a', 1, null, true)", "a1true"],
    ["split('a,b,,c', ',')", ["a", "b", "c"]],
    ["split('a,b,,c', ',', 'notrim')", ["a", "b", "", "c"]],
    ["nth(2, split(topic, '/'))", "hall"],
    ["nth(2, tokens('a b;c', ' ;'))", "b"],
    ["topic(2)", "hall"],
    ["levels()", ["sensors", "hall", "temp"]],
    ["substr('abcdef', 2)", "cdef"],
    ["substr('abcdef', 2, 3)", "cde"],
    ["replace('a-b-c', '-', '+')", "a+b+c"],
    ["replace('a-b-c', '-', '+', 'leading')", "a+b-c"],
    ["regex_match(topic, '^sensors/[a-z]+/temp$')", true],
    ["regex_match(topic, 'hall')", true],
    ["regex_match(topic, '^hall')", false],
    ["regex_match('a\nb', 'b$')", true],
    ["int('12.9')", 12],
    ["float('12.345', 1)", 12.3],
    ["str(12)", "12"],
    ["round(2.5)", 3],
    ["round(2.345, 2)", 2.35],
    ["coalesce(missing, payload.missing, 5)", 5],
    ["is_null(missing)", true],
    ["json_decode('{\"a\": [1]}').a[1]", 1],
    ["json_encode(payload.list[1])", `{"id":1,"v":5}`],
    ["base64_encode('hi')", "aGk="],
    ["base64_decode('aGk=')", "hi"],
    ["md5('a')", "0cc175b9c0f1b6a831c399e269772661"],
    ["rfc3339_to_unix_ts('2023-11-14T22:13:20Z')", 1_700_000_000],
    ["format_date('millisecond', '+02:00', '%Y-%m-%d %H:%M:%S.%3N%:z', timestamp)", "2023-11-15 00:13:20.123+02:00"],
    ["strlen(uuid_v4())", 36],
    ["now_timestamp() > 1700000000", true],
    ["now_timestamp('millisecond') > 1700000000000", true],
    ["map_get('deep.a', json_decode(payload)).b[3]", 3]
  ]
  for (const [expression, expected] of cases) {
    it(`${expression} is ${JSON.stringify(expected)}`, () => assert.deepEqual(valueOf(expression), expected))
  }

  it("reads a payload that is not JSON as text, and its parts as null", () => {
    const fields = { payload: "21.5 C" }
    assert.deepEqual(run(`SELECT payload, payload.temp AS t FROM "t"`, fields), [{ payload: "21.5 C", t: null }])
  })
})

describe("an error", () => {
  const cases: ReadonlyArray<readonly [string, string]> = [
    ["", "1:1: expected SELECT, got the end of the rule"],
    [`SELECT * FROM`, `1:14: expected a topic filter in quotes, as in "sensors/#", got the end of the rule`],
    ["SELECT payload.temp FROM sensors/#", `1:34: a topic filter needs quotes: write FROM "sensors/#"`],
    [`SELECT *\nFROM "a/#/b"`, `2:6: "a/#/b" is not a topic filter`],
    [`SELECT a +\n  FROM "t"`, `2:3: expected a value, got "FROM"`],
    [`SELECT a + 1 FROM "t"`, "1:8: a calculated value needs a name: write AS and a name after it"],
    [`SELECT uper(a) AS a FROM "t"`, "1:8: there is no function uper, did you mean upper?"],
    [`SELECT nth(1) AS a FROM "t"`, "1:8: nth takes 2 values, not 1"],
    [`SELECT a FROM "t" WHERE b = 'x`, "1:29: the text that begins here has no closing '"],
    [`SELECT a FROM "t" LIMIT 1`, `1:19: expected the end of the rule, got "LIMIT"`],
    [`SELECT a FROM "t" WHERE ${"(".repeat(200)}`, "1:125: the rule is nested too deeply"],
    [`SELECT ${"1 + ".repeat(3000)}1 AS a FROM "t"`, "1:4012: the rule is too long"]
  ]
  for (const [sql, expected] of cases) {
    it(`in ${JSON.stringify(sql.slice(0, 40))} has its location`, () => assert.strictEqual(run(sql), expected))
  }

  it("or a rule comes from any text, and never an exception", () => {
    const pieces = [
      "SELECT",
      "FROM",
      "WHERE",
      "FOREACH",
      "DO",
      "INCASE",
      "AS",
      "CASE",
      "WHEN",
      "THEN",
      "ELSE",
      "END",
      "AND",
      "NOT",
      "payload",
      "a",
      ".",
      ",",
      "(",
      ")",
      "[",
      "]",
      "*",
      "-",
      "+",
      "=",
      "=~",
      "1",
      "'x'",
      `"t/#"`,
      `"`,
      "'",
      "ö",
      "\n",
      "nth",
      "%",
      "IS",
      "NULL"
    ]
    let seed = 7
    const random = (below: number): number => {
      seed = Math.imul(seed, 1_103_515_245) + 12_345 & 0x7fffffff
      return seed % below
    }
    for (let round = 0; round < 20_000; round++) {
      const words = Array.from({ length: random(14) }, () => pieces[random(pieces.length)])
      const sql = round % 3 === 0 ? words.join(" ") : `SELECT ${words.join(" ")} FROM "t"`
      const rule = parseRule(sql)
      if ("message" in rule) assert.isAbove(rule.line * rule.column, 0)
      else rule.run(columnsOf(message))
    }
  })
})

describe("a payload that would hold up the broker", () => {
  it("has no parts if it is nested thousands of levels deep", () => {
    const payload = `{"a":${"[".repeat(50_000)}${"]".repeat(50_000)}}`
    assert.deepEqual(run(`SELECT payload.a AS a FROM "t"`, { payload }), [{ a: null }])
  })

  it("is not a number if a letter follows millions of digits", () =>
    assert.deepEqual(run(`SELECT qos FROM "t" WHERE payload > 1`, { payload: `${"1".repeat(2_000_000)}x` }), []))
})
