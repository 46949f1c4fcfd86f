// Conditions and placeholders for the claims of a token.
import { assert, describe, it } from "vitest"
import { claimsOfPairs, pairsOfClaims, tokenOfPairs } from "../../../src/access/rules/claimPairs.ts"
import { claimsText, withClaims } from "../../../src/access/rules/clientClaims.ts"
import { findCovered } from "../../../src/access/rules/findCovered.ts"
import { readRuleTable } from "../../../src/access/rules/parseTomlRules.ts"
import { keptRuleOf, ruleKind } from "../../../src/access/rules/RuleDatabase.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"
import { originOf } from "../../../src/broker/publish/Source.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { errorsOf, permissionsOf, rulesOf, subjectOf } from "./asking.ts"

/** With more than 16 topics, the rules are in an index. */
describe.each([["a list", 0], ["an index", 20]])("in %s", (_, others) => {
  /** The opposite effect decides if the rule does not match. */
  const matches = (effect: "allow" | "deny", keys: string, claims: object | undefined, denyCovers = true) => {
    const filler = Array.from({ length: others }, (_, n) => `[[rules]]\neffect = "allow"\ntopics = "other/${n}"\n`)
    const rules = rulesOf("toml", `${filler.join("")}[[rules]]\neffect = "${effect}"\n${keys}`)
    const noMatch = effect === "allow" ? "deny" : "allow"
    const permissions = permissionsOf([rules], withClaims({ userName: "ann" }, claims), { noMatch, denyCovers })
    return (...topics: Array<string>) =>
      topics.filter((topic) => {
        const { allowed } = permissions.subscribe(topic, 0)
        if (!/[+#]/.test(topic)) assert.strictEqual(permissions.publish(topic, 0, false).allowed, allowed, topic)
        return allowed === (effect === "allow")
      })
  }

  it.each([
    ["a value in a list", { realm: { roles: ["x", "op"] } }, true, true],
    ["a single value", { realm: { roles: "admin" } }, true, true],
    ["a name with a dot", { "realm.roles": ["op"] }, true, true],
    ["other values", { realm: { roles: ["x", "OP", "op x"] } }, false, false],
    ["an empty list", { realm: { roles: [] } }, false, false],
    ["a missing claim", { realm: {} }, false, true],
    ["no token", undefined, false, true],
    ["null", { realm: { roles: null } }, false, true],
    ["an object", { realm: { roles: { op: true } } }, false, true],
    ["a list in a list", { realm: { roles: ["x", ["op"]] } }, false, true]
  ])("a condition with %s", (_, claims, allows, denies) => {
    const keys = `claims = { "realm.roles" = ["op", "admin"] }`
    assert.lengthOf(matches("allow", keys, claims)("a"), Number(allows))
    assert.lengthOf(matches("deny", keys, claims)("a"), Number(denies))
  })

  it("each claim of a condition must match, beside the other conditions", () => {
    const keys = `user = "ann"\nclaims = { verified = true, level = 3, scope = "write" }`
    const claims = { verified: true, level: 3, scope: "read write" }
    assert.lengthOf(matches("allow", keys, claims)("a"), 1)
    for (const change of [{ verified: false }, { level: 4 }, { scope: "read writer" }]) {
      assert.isEmpty(matches("allow", keys, { ...claims, ...change })("a"))
    }
    assert.isEmpty(matches("allow", keys.replace("ann", "bob"), claims)("a"))
  })

  it("a placeholder stands for each value of its claim", () => {
    const allowed = matches("allow", 'topics = "s/${claim:sites}/l-${claim:https://x.org/line}-z/%u/#"', {
      sites: ["a", "b"],
      "https://x.org/line": 7
    })
    const good = ["s/a/l-7-z/ann", "s/b/l-7-z/ann/#", "s/b/l-7-z/ann/+/x"]
    const bad = [
      "s/c/l-7-z/ann",
      "s/+/l-7-z/ann",
      "s/#",
      "s/a",
      "s/a/l-8-z/ann",
      "s/a/7/ann",
      "s/a/l-7-z/bob",
      "s/a/l-z/ann"
    ]
    assert.deepStrictEqual(allowed(...good, ...bad), good)
  })

  const unfit = ["+", "#", "a/b", "a/#", "", "a\0", null, { a: 1 }, 2 ** 53, undefined]

  it.each(unfit)("the value %j allows nothing", (site) => {
    const asked = ["s/+/x", "s/#", "s/a/x", "s/a/b/x", "s/a/#", "s//x", "s/null/x", "s/undefined/x", `s/${2 ** 53}/x`]
    assert.isEmpty(matches("allow", 'topics = "s/${claim:site}/#"', { site })(...asked))
    assert.deepStrictEqual(matches("allow", 'topics = "s/${claim:site}/#"', { site: [site, "c"] })(...asked, "s/c"), [
      "s/c"
    ])
  })

  it.each(unfit)("the value %j lifts no denial", (site) => {
    const asked = ["s/a/x", "s/+/x", "s/#", "s/other/x"]
    assert.deepStrictEqual(matches("deny", 'topics = "s/${claim:site}/x"', { site })(...asked, "t/a/x"), asked)
    assert.lengthOf(matches("deny", 'topics = "${claim:site}/x"', { site })("$hidden/x", "a/x"), 2)
  })

  it("a denial covers the levels of a value with a slash", () =>
    assert.lengthOf(matches("deny", 'topics = "s/${claim:site}/x"', { site: "a/b" })("s/a/b/x"), 1))

  it("a denial covers its values, and each filter that overlaps them", () => {
    const keys = 'topics = "${claim:site}/x"'
    const denied = ["a/x", "b/x", "$s/x", "+/x", "#", "b/+"]
    assert.deepStrictEqual(matches("deny", keys, { site: ["$s", "a", "b"] })(...denied, "c/x", "a/y", "+/y"), denied)
    assert.isEmpty(matches("deny", keys, { site: [] })(...denied))
    assert.deepStrictEqual(matches("deny", keys, { site: "a" }, false)("a/x", "+/x", "#"), ["a/x"])
  })

  it("a value with $ gives no access to hidden topics", () =>
    assert.isEmpty(matches("allow", 'topics = "${claim:site}/#"', { site: "$SYS" })("$SYS/#", "$SYS/a")))

  it("two long lists are not multiplied", () => {
    const list = Array.from({ length: 1_000 }, (_, n) => `g${n}`)
    const allowed = matches("allow", `topics = "${"${claim:g}/".repeat(5)}x"`, { g: list })
    assert.lengthOf(allowed("g1/g999/g5/g0/g77/x", "g1/g1000/g5/g0/g77/x"), 1)
  })
})

it.each([
  ["claims = {}", "expected 1 to 32 claims"],
  ['claims = "a"', "expected 1 to 32 claims"],
  ["claims = { a = [] }", "expected a value"],
  ["claims = { a = 1.5 }", "expected a value"],
  ['claims = { realm.roles = "a" }', "put a name with dots in quotes"],
  ['claims = { jti = "a" }', "changes with each token"],
  ['topics = "a/${claim:}"', "needs a name"],
  ['topics = "a/${claim:a}+"', "is not a topic filter"],
  ['topics = "a/${claim:a}/${user}"', "is not a placeholder here"],
  ['topics = "a/${claim:a}${claim:b}"', "no other placeholder"],
  ['topics = "a/${claim:a}-${clientid}"', "no other placeholder"]
])(
  "%s is an error",
  (keys, error) => assert.include(errorsOf("toml", `[[rules]]\neffect = "deny"\n${keys}`).join(), error)
)

it("other formats refuse the placeholder", () =>
  assert.include(errorsOf("acl_config", '{deny, all, pubsub, ["${claim:a}"]}.').join(), "is not a placeholder here"))

const kept = (table, number = 1) => ({ number, table, rule: readRuleTable(table, number).rule, rank: number })

it.each([{ claims: { a: "b" } }, { topics: "${claim:a}" }])("the record of an access rule keeps %j", (keys) => {
  const rule = kept({ effect: "deny", ...keys })
  assert.deepStrictEqual(keptRuleOf("0000000000000001", ruleKind.codec.encode(rule)), rule)
})

it("an access rule with claims shadows no other", () => {
  const tables = [{ claims: { a: "b" } }, { topics: "${claim:a}/#" }, { topics: "${claim:a}/x", claims: { a: "c" } }]
  const rules = tables.map((keys, index) => kept({ effect: index < 2 ? "allow" : "deny", ...keys }, index))
  assert.strictEqual(atOnce(findCovered(rules)).size, 0)
})

it("only a client with a token keeps claims, and its messages keep none", () => {
  assert.notProperty(withClaims(subjectOf(), undefined), "claims")
  assert.strictEqual(claimsText({ sub: "a", exp: 1, iat: 2, jti: "x" }), `{"sub":"a"}`)
  assert.notInclude(JSON.stringify(originOf(withClaims(subjectOf(), { secret: 1 }), "c1")), "secret")
})

it("reads claims that people type", () => {
  const pairs = ["a.b=1", "a.b=x=y", "__proto__=z"]
  assert.deepStrictEqual(pairsOfClaims(claimsOfPairs(pairs)), pairs)
  assert.instanceOf(claimsOfPairs(["a"]), InputError)
  assert.strictEqual(JSON.stringify(tokenOfPairs(["/a/b.c=1", "/a/d=2"])), `{"a":{"b.c":"1","d":"2"}}`)
})
