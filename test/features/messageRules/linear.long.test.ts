// The work and the stored bytes of a rule grow linearly with the size of a message. Random rules over all functions run
// on a random payload, and then on the same payload with twice the elements, keys and characters.
import { assert, describe, it } from "@effect/vitest"
import { messageRuleDefaults } from "../../../src/features/messageRules/settings/messageRules.ts"
import { RuleNotices } from "../../../src/features/messageRules/RuleNotices.ts"
import { RunningRule } from "../../../src/features/messageRules/RunningRule.ts"
import { functions } from "../../../src/features/messageRules/sql/functions.ts"
import { parseRule } from "../../../src/features/messageRules/sql/parseRule.ts"
import { columnsOf, type Scope } from "../../../src/features/messageRules/sql/Scope.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { Random } from "../../mqtt/generators.ts"
import { assertCostBelow } from "../../support/cost.ts"

/** Undefined: the rule is refused. */
const measure = (sql: string, payload: string, topic = "t", clientid = "c") => {
  const parsed = parseRule(sql)
  if ("message" in parsed) return undefined
  let scope: Scope | undefined
  const rule = {
    ...parsed,
    scopeFor: (...given: Parameters<typeof parsed.scopeFor>) => scope = parsed.scopeFor(...given)
  }
  const settings = { ...messageRuleDefaults, name: "r", sql }
  const running = new RunningRule(
    { settings, rule, sink: undefined },
    new RuleNotices("r", new EventLog(() => {}, () => 0, 0))
  )
  const results = running.resultsOf(columnsOf({ id: "1", clientid, topic, qos: 1, payload }), 0, 0)
  const bytes = results.reduce((sum, { end, publisher }) => sum + end + publisher.length, 0)
  return { results: results.length, bytes, steps: scope?.budget.spent ?? 0, isLimited: running.tally.tooLarge > 0 }
}

const times = (count: number, make: (n: number) => string): string =>
  Array.from({ length: count }, (_, n) => make(n)).join(",")

const somePayload = (r: Random): (size: number) => string => {
  const element = r.one([`1`, `"a"`, `"{"`, `{"v":"k1"}`, `[1,2]`, "18112345678901234567", `"{\\"v\\":1}"`])
  const piece = r.one(["a", "ab ", "9", "ö", "a/", "00ff", "a.", "\\\\"])
  return (size) =>
    `{"n":3,"list":[${times(size, () => element)}],"text":"${piece.repeat(size)}",` +
    `"map":{${times(size, (n) => `"k${n}":${element}`)}},"json":"[${times(size, () => "0")}]"}`
}

const whole = ["payload", "payload.list", "payload.text", "payload.text", "payload.map", "payload.json", "payload.n"]
const literals = ["1", "2", "8", "'a'", "'a+'", "','", "'k1'", "'second'", "'%Y'", "'~s'", "'Z'", "[1, 2]"]
const signs = ["+", "-", "*", "div", "=", "!=", "<", "=~", "AND", "OR"]

const someCall = (r: Random, name: string, operand: () => string): string => {
  const { fewest = 0, most = 0 } = functions.get(name) ?? {}
  return `${name}(${times(fewest + r.below(Math.min(most, 4) - fewest + 1), operand)})`
}

const someValue = (r: Random, leaves: ReadonlyArray<string>, depth: number): string => {
  const operand = () => someValue(r, leaves, depth - 1)
  if (depth === 0 || !r.chance(3)) return r.one(r.chance(3) ? literals : leaves)
  return r.one([
    () => someCall(r, r.one([...functions.keys()]), operand),
    () => `(${operand()} ${r.one(signs)} ${operand()})`,
    () => `${r.one(leaves)}[${operand()}]`,
    () => `${r.one(leaves)}[2..-1]`
  ])()
}

const someRule = (r: Random, name: string): string => {
  const isEach = r.chance(2)
  const leaves = isEach ? [...whole, "item", "item", "item.v"] : whole
  const value = someCall(r, name, () => someValue(r, leaves, 2))
  const selection = `${value} AS ${r.one(["x", "x.y", "payload.x"])}`
  if (!isEach) return `SELECT ${selection} FROM "t"`
  return r.chance(2)
    ? `FOREACH payload.list DO ${selection} FROM "t"`
    : `FOREACH payload.list INCASE ${value} = item FROM "t"`
}

describe("a message of twice the size", () => {
  it("takes twice the steps and bytes, or reaches a limit that is in proportion to its size", () => {
    let linear = 0
    let seed = 0
    for (const name of functions.keys()) {
      for (let round = 0; round < 4; round++) {
        const r = new Random(++seed)
        const [sql, payloadOf] = [someRule(r, name), somePayload(r)]
        const [small, large] = [measure(sql, payloadOf(150)), measure(sql, payloadOf(300))]
        if (small === undefined || large === undefined || large.isLimited) continue
        const about = `seed ${seed}: ${sql}`
        if (large.steps <= 2.5 * small.steps + 1_000 && large.bytes <= 2.5 * small.bytes + 1_000) linear++
        else {
          // The base of the limits lets a small message grow faster. A larger one has to stay in proportion.
          const payload = payloadOf(5_000)
          const { bytes = 0, isLimited, steps = 0 } = measure(sql, payload) ?? {}
          assert.isTrue(isLimited || steps <= 2 ** 23 + 200 * payload.length, about)
          assert.isAtMost(bytes, 2 ** 20 + 2 * payload.length + 5_000 * 600, about)
        }
      }
    }
    assert.isAbove(linear, seed * 0.7)
  })

  // Steps that nobody charges would not be counted above, so these rules are also timed.
  it.each([
    "item.v AS v, payload.n AS n",
    "length(payload.list) AS n, strlen(payload) AS s, md5(payload.text) AS h",
    "payload.map[item] AS v, map_get('k1', payload.map) AS w, payload.json[1] AS j",
    "item AS payload.x, payload.n AS n",
    "item = payload.text AS a, item = payload.list AS b, nth(strlen(item), payload.list) AS c"
  ])("takes twice the time with DO %s, and reaches no limit", (selections) => {
    const sql = `FOREACH payload.list DO ${selections} FROM "t"`
    const running = (size: number) => {
      const payload = `{"n":3,"list":[${times(size, () => `"a"`)}],"text":"${"a".repeat(size * 20)}",` +
        `"map":{${times(size, (n) => `"k${n}":1`)}},"json":"[${times(size, () => "0")}]"}`
      return () => assert.strictEqual(measure(sql, payload)?.results, size)
    }
    assertCostBelow(24, running(500), running(4_000), { rounds: 2 })
  })
})

describe("the results of FOREACH", () => {
  const payload = `{"list":[${times(5_000, () => "1")}]}`

  it("do not repeat a long topic or client id", () => {
    const stored = measure(`FOREACH payload.list FROM "t"`, payload, "t".repeat(60_000), "c".repeat(60_000))
    assert.strictEqual(stored?.results, 5_000)
    assert.isBelow(stored?.bytes ?? Infinity, 5_000 * 500)
  })

  it("are dropped if each repeats the payload", () =>
    assert.deepInclude(measure(`FOREACH payload.list DO payload FROM "t"`, payload), { results: 0, isLimited: true }))
})
