// The built-in rules: their order, their numbers, and that a database read back from its records is the same.
import { assert, describe, it } from "vitest"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { Permissions } from "../../../src/access/rules/Permissions.ts"
import { nobodyKnown } from "../../../src/access/rules/Rule.ts"
import type { RuleFile } from "../../../src/access/rules/Rule.ts"
import type { RuleSet } from "../../../src/access/rules/RuleSet.ts"
import { RuleDatabase, ruleFileOf } from "../../../src/access/rules/RuleDatabase.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import type { Changes } from "../../../src/store/Engine.ts"
import { Journal } from "../../../src/store/Journal.ts"
import { randomOf } from "../../broker/router/recorder.ts"
import { topicCount } from "../../support/innerState.ts"

const setup = () => {
  const scheduler = new Scheduler({ clock: () => 1, onDefect: (defect) => assert.fail(String(defect)) })
  const journal = new Journal({ scheduler, counters: new Counters(), enabled: true })
  const records = new Map<string, Uint8Array>()
  journal.commits.park(function take(changes: Changes) {
    for (const { key, kind, value } of changes.records) {
      assert.strictEqual(kind, "rule")
      if (value === null) records.delete(key)
      else records.set(key, value)
    }
    journal.commits.batchCommitted()
    journal.commits.park(take)
  })
  const seen: Array<RuleSet> = []
  const maximum = { value: 100 }
  const rules = new RuleDatabase(journal, () => maximum.value)
  rules.onChange.listen((set) => seen.push(set))
  const settle = () => new Promise((resolve) => journal.commits.whenIdle(() => resolve(undefined)))
  const again = () => {
    const read = new RuleDatabase(journal, () => 100)
    for (const [key, value] of [...records].sort(([a], [b]) => a < b ? -1 : 1)) assert.isTrue(read.load(key, value))
    return read
  }
  return { rules, seen, maximum, records, settle, again }
}

const numbers = (rules: RuleDatabase) => rules.list.map(({ number }) => number)
const rule = (topic: string) => ({ effect: "allow", user: "bob", topics: [topic] })

describe("built-in rules", () => {
  it("both stay if two sides of a split add them at the same position, and each can be removed", async () => {
    const [one, other] = [setup(), setup()]
    one.rules.add(rule("a"), undefined)
    other.rules.add(rule("b"), undefined)
    await other.settle()
    for (const [key, value] of other.records) one.rules.take(key, value)
    const [first, second] = one.rules.list
    assert.isDefined(one.rules.remove(second?.number ?? 0))
    assert.deepStrictEqual(one.rules.list.map(({ table }) => table), [first?.table])
  })

  it("come last, or before one that is named, and keep their numbers", async () => {
    const { again, rules, seen, settle } = setup()
    rules.add(rule("a"), undefined)
    rules.add(rule("b"), undefined)
    rules.add(rule("c"), 1)
    rules.add(rule("d"), 2)
    assert.deepStrictEqual(numbers(rules), [3, 1, 4, 2])
    assert.isDefined(rules.remove(1))
    assert.isUndefined(rules.remove(1))
    assert.deepStrictEqual(numbers(rules), [3, 4, 2])
    assert.deepStrictEqual(ruleFileOf(rules["rules"]).rules.map(({ line }) => line), [3, 4, 2])
    assert.lengthOf(seen, 5)
    assert.strictEqual(seen.at(-1), rules.set)
    await settle()
    const read = again()
    assert.deepStrictEqual(read.list, rules.list)
    // A number is not given again while a later one is there.
    assert.deepInclude(read.add(rule("e"), undefined), { number: 5 })
  })

  it("always before the same one: room is made when there is none left", async () => {
    const { again, records, rules, settle } = setup()
    rules.add(rule("last"), undefined)
    rules.add(rule("first"), 1)
    for (let count = 0; count < 60; count++) assert.notInstanceOf(rules.add(rule(`t/${count}`), 1), InputError)
    const expected = [2, ...Array.from({ length: 60 }, (_, index) => index + 3), 1]
    assert.deepStrictEqual(numbers(rules), expected)
    await settle()
    assert.strictEqual(records.size, 62)
    assert.deepStrictEqual(again().list, rules.list)
  })

  it("an error is named and changes nothing", () => {
    const { maximum, rules, seen } = setup()
    assert.match(rules.add({ effect: "maybe" }, undefined).reason, /^effect: expected "allow" or "deny"/)
    assert.match(rules.add({ effect: "deny", usr: "x" }, undefined).reason, /usr: unknown key; did you mean user\?/)
    assert.match(rules.add({ ...rule("a/#/b") }, undefined).reason, /topics: expected a topic filter/)
    assert.strictEqual(rules.add(rule("a"), 7).reason, "there is no rule 7")
    maximum.value = 0
    assert.match(rules.add(rule("a"), undefined).reason, /max_built_in_rules/)
    assert.isEmpty(rules.list)
    assert.isEmpty(seen)
  })

  it("a record that is none is not taken", () => {
    const { rules } = setup()
    const bytes = (text: string) => new TextEncoder().encode(text)
    assert.isFalse(rules.load("0000000000000001", bytes("{")))
    assert.isFalse(rules.load("0000000000000001", bytes('{"number":1,"rule":{"effect":"what"}}')))
    assert.isFalse(rules.load("x", bytes('{"number":1,"rule":{"effect":"allow"}}')))
    assert.isTrue(rules.load("0000000000000001", bytes('{"number":1,"rule":{"effect":"allow"}}')))
  })

  it("give the same decisions after many changes as when they are read anew (seeded)", () => {
    const { rules } = setup()
    const random = randomOf(7)
    const topics = ["a", "a/#", "+/b", "a/%u", "a/+/c", "#", "b/b"]
    const question = ["a", "a/b", "a/bob", "x/b", "a/x/c", "b/b", "z"]
    for (let change = 0; change < 400; change++) {
      const { list } = rules
      const at = list[random(list.length + 1)]?.number
      if (at !== undefined && random(100) < list.length) rules.remove(at)
      else {
        const who = [{}, { user: "bob" }, { client: ["c1", "c2"] }][random(3)]
        const effect = random(2) === 0 ? "allow" : "deny"
        const table = { ...who, effect, topics: [topics[random(7)] ?? "", topics[random(7)] ?? ""] }
        assert.notInstanceOf(rules.add(table, at), InputError)
      }
      const decisionsOf = (source: RuleFile | RuleSet) => {
        const authorization = new Authorization([source], { noMatch: "deny", denyCovers: true })
        const permissions = new Permissions({ authorization }, { ...nobodyKnown("c1"), userName: "bob" }, 0)
        return question.flatMap((
          topic
        ) => [permissions.publish(topic, 0, false).by, permissions.subscribe(topic, 0).by])
      }
      assert.deepStrictEqual(decisionsOf(rules.set), decisionsOf(ruleFileOf(rules["rules"])), `change ${change}`)
    }
    for (const { number } of rules.list) rules.remove(number)
    assert.strictEqual(topicCount(rules.set), 0)
  })

  it("decide by user, by client id and for all, and the decision names the rule", () => {
    const { rules } = setup()
    rules.add({ effect: "deny", topics: ["secret/#"] }, undefined)
    rules.add({ effect: "allow", client: "c1", action: "publish", topics: ["secret/c1"] }, 1)
    rules.add({ effect: "allow", user: "bob", topics: ["home/%u/#"] }, undefined)
    const authorization = new Authorization([ruleFileOf(rules["rules"])], { noMatch: "deny", denyCovers: true })
    const ask = (clientId: string, userName: string | undefined) =>
      new Permissions({ authorization }, { ...nobodyKnown(clientId), userName }, 0)
    assert.deepInclude(ask("c1", undefined).publish("secret/c1", 0, false), { allowed: true, by: "built_in:2" })
    assert.deepInclude(ask("c2", undefined).publish("secret/c1", 0, false), { allowed: false, by: "built_in:1" })
    assert.deepInclude(ask("c2", "bob").subscribe("home/bob/#", 0), { allowed: true, by: "built_in:3" })
    assert.deepInclude(ask("c2", "eve").subscribe("home/bob/#", 0), {
      allowed: false,
      by: 'authorization.no_match = "deny"'
    })
  })
})
