// A rule that is flagged as covered never decides, for any client, topic and setting.
import { assert, it } from "vitest"
import { findCovered } from "../../../src/access/rules/findCovered.ts"
import { readRuleTable } from "../../../src/access/rules/parseTomlRules.ts"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import { ruleFileOf, type RuleTable } from "../../../src/access/rules/RuleDatabase.ts"
import { RuleSet } from "../../../src/access/rules/RuleSet.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"

const kept = (tables: ReadonlyArray<RuleTable>) =>
  tables.map((table, at) => ({ number: at + 1, table, rule: readRuleTable(table, at + 1).rule }))
const covered = (...tables: ReadonlyArray<RuleTable>) => Object.fromEntries(atOnce(findCovered(kept(tables))))

/** Asks the real evaluation whether the second rule decides anything. */
const secondDecides = (tables: ReadonlyArray<RuleTable>, subjects: ReadonlyArray<object>, asked: Array<string>) => {
  const set = new RuleSet(ruleFileOf(kept(tables)))
  return subjects.some((subject) => {
    const rules = set.for({ ...nobodyKnown("c"), ...subject })
    return asked.some((topic) =>
      [0, 1].some((qos) =>
        [true, false].some((flag) =>
          rules.subscribe(topic, qos, flag)?.line === 2 ||
          (!/[+#]/.test(topic) && rules.publish(topic, qos, flag)?.line === 2)
        )
      )
    )
  })
}

const checkPairs = (tables: ReadonlyArray<RuleTable>, subjects: ReadonlyArray<object>, asked: Array<string>) => {
  const flagged = tables.flatMap((one) => tables.map((other) => [one, other])).filter((pair) => 2 in covered(...pair))
  assert.isAbove(flagged.length, tables.length)
  assert.deepStrictEqual(flagged.filter((pair) => secondDecides(pair, subjects, asked)), [])
}

it("names the earlier rules that cover a rule", () => {
  const allow = { effect: "allow", user: "ann", topics: ["a/b"] }
  assert.deepStrictEqual(covered({ effect: "deny", topics: ["a/#"] }, allow), { 2: [1] })
  assert.deepStrictEqual(covered({ effect: "deny", action: "publish" }, { ...allow, action: "subscribe" }, allow), {
    3: [1, 2]
  })
  const wide = { effect: "allow", topics: ["a/#"] }
  assert.deepStrictEqual(covered(wide, { effect: "deny", action: "publish", topics: ["a/b"] }), { 2: [1] })
  // It still denies a subscription to "#".
  assert.deepStrictEqual(covered(wide, { effect: "deny", topics: ["a/b"] }), {})
})

it("flags no rule that decides about a topic", () => {
  const filters = ["#", "+/#", "+", "a", "a/#", "a/+", "a/b", "+/b", "/#", "$s/#", "%u/#", "%u/b", "a/%u", "%c/#"]
  const topics = [undefined, ...filters, { eq: "#" }, { eq: "a/b" }, { eq: "a/#" }, { eq: "%u/b" }]
  const tables = topics.flatMap((topic) =>
    ["allow", "deny"].flatMap((effect) =>
      ["publish", "subscribe"].map((action) => ({ effect, action, ...topic && { topics: [topic] } }))
    )
  )
  const asked = ["a", "b", "$s", "+", "", "%u"].flatMap((first) =>
    ["", "/a", "/b", "/+", "/#", "/b/c", "/+/#"].map((rest) => first + rest)
  )
  const subjects = [undefined, "a", "$s", "a/b", "+", ""].map((userName) => ({ userName }))
  checkPairs(tables, subjects, ["#", ...asked.filter((topic) => topic !== "")])
})

it("flags no rule that decides about a client or a QoS", () => {
  const conditions: ReadonlyArray<RuleTable> = [
    {},
    { user: "a" },
    { user: ["a", "b"] },
    { user: "a", client: "c" },
    { client: "c" },
    { listener: "a" },
    { user_regex: "a|b" },
    { anonymous: true },
    { qos: 1 },
    { action: "publish", retain: true },
    ...["10.0.0.0/8", "10.0.0.0/9", "10.128.0.1", "::/0"].map((address) => ({ address }))
  ]
  const subjects = [undefined, "a", "b"].flatMap((userName) =>
    ["10.0.0.1", "10.128.0.1", "::1"].flatMap((
      address
    ) => [{ userName, address, clientId: "d", listener: "a" }, { userName, address }])
  )
  checkPairs(conditions.map((one) => ({ effect: "deny", ...one })), subjects, ["a"])
})
