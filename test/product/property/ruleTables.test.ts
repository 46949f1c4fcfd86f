import { describe, it } from "@effect/vitest"
import { ClientMatcher } from "../../../src/access/rules/ClientMatcher.ts"
import type { Permissions } from "../../../src/access/rules/Permissions.ts"
import {
  anyQoS,
  packetsOf,
  publishBit,
  type RuleEntry,
  type Subject,
  subscribeBit
} from "../../../src/access/rules/Rule.ts"
import { RuleSet } from "../../../src/access/rules/RuleSet.ts"
import { isPersonal } from "../../../src/access/rules/substitute.ts"
import { TopicIndex } from "../../../src/access/rules/TopicIndex.ts"
import { TopicList } from "../../../src/access/rules/TopicList.ts"
import { permissionsOf, rulesOf, subjectOf } from "../../access/rules/asking.ts"
import { holds, randomOf } from "../../broker/router/recorder.ts"
import { assertCostBelow } from "../../support/cost.ts"
import { assert } from "../../support/quickAssert.ts"

type Random = (n: number) => number
const pick = <A>(random: Random, list: ReadonlyArray<A>): A => {
  const found = list[random(list.length)]
  if (found === undefined) throw new Error("nothing to pick from")
  return found
}

const names = ["a", "b", "", "$", "$SYS", "a/b", "+", "#", "x/#"]

const filterBy = (random: Random, levels: ReadonlyArray<string>): string => {
  const parts = Array.from({ length: 1 + random(3) }, () => random(3) === 0 ? "+" : pick(random, levels))
  if (random(3) === 0) parts[parts.length - 1] = "#"
  return parts.join("/") || "a"
}

const entryBy = (random: Random, order: number): RuleEntry => {
  const placeholders = pick(random, ["none", "levels", "anywhere"] as const)
  const filter = filterBy(random, placeholders === "none" ? ["a", "b", "", "$"] : ["a", "b", "$", "%u", "%c", "x%u"])
  const exact = placeholders === "none" && random(2) === 0
  const action = pick(random, ["publish", "subscribe", "pubsub"] as const)
  const qos = random(4) === 0 ? 1 + random(7) : anyQoS
  const allowed = random(2) === 0
  const topic = random(20) === 0 ? undefined : { filter, exact, placeholders }
  return {
    decision: { allowed, file: "f", line: order, by: "" },
    topic,
    isPersonal: topic !== undefined && isPersonal(topic),
    who: random(4) === 0 ? { _tag: "Client", clientId: pick(random, names) } : undefined,
    packets: packetsOf({ action, qos, retain: undefined }),
    order
  }
}

const subjectBy = (random: Random): Subject =>
  subjectOf({ clientId: pick(random, names), userName: random(4) === 0 ? undefined : pick(random, names) })

describe("rules that are found by topic", () => {
  it("are those that are found one by one (4,000 sets, 30 questions each)", () => {
    let decided = 0
    for (let seed = 1; seed <= 4_000; seed++) {
      const random = randomOf(seed)
      const [list, index] = [new TopicList(), new TopicIndex()]
      for (let order = 0, size = 1 + random(12); order < size; order++) {
        const entry = entryBy(random, order)
        list.add(entry)
        index.add(entry)
      }
      const subject = subjectBy(random)
      const client = new ClientMatcher(subject)
      const same = (found: RuleEntry | undefined, expected: RuleEntry | undefined, what: () => string) => {
        if (expected !== undefined) decided++
        holds(
          found === expected,
          () =>
            `seed ${seed}: ${what()} ${JSON.stringify(subject)}: ${JSON.stringify(found)}, not ${
              JSON.stringify(expected)
            }`
        )
      }
      for (let n = 0; n < 15; n++) {
        const topic = Array.from({ length: 1 + random(4) }, () => pick(random, ["a", "b", "", "$", "xa", "$SYS"])).join(
          "/"
        )
        const packet = publishBit(random(3), random(2) === 0)
        if (topic !== "") {
          same(
            index.publish(topic, packet, client, undefined),
            list.publish(topic, packet, client, undefined),
            () => topic
          )
        }
        const filter = filterBy(random, ["a", "b", "", "$", "xa", "$SYS"])
        const asked = subscribeBit(random(3))
        for (const denyCovers of [true, false]) {
          same(
            index.subscribe(filter, asked, denyCovers, client, undefined),
            list.subscribe(filter, asked, denyCovers, client, undefined),
            () => `SUBSCRIBE ${filter} ${denyCovers}`
          )
        }
      }
    }
    assert.isAbove(decided, 20_000)
  })
})

describe("a question about a topic", () => {
  const many = (count: number) =>
    permissionsOf(
      [
        rulesOf(
          "acl_config",
          Array.from({ length: count }, (_, n) => `{deny, all, pubsub, ["plant/${n}/+/%c", "plant/${n}/#"]}.`).join(
            "\n"
          )
        )
      ],
      {},
      { cacheSize: 0 }
    )
  const few = many(100)
  const thousands = many(10_000)
  const round = { n: 0 }
  const ask = (permissions: Permissions, action: "publish" | "subscribe") => () => {
    for (let n = 0; n < 2_000; n++) {
      const topic = `plant/${n % 100}/${++round.n}`
      const { allowed } = action === "publish" ? permissions.publish(topic, 0, false) : permissions.subscribe(topic, 0)
      holds(!allowed, () => topic)
    }
  }

  it.each(["publish", "subscribe"] as const)("%s: costs with 10,000 rules about what it costs with 100", (action) => {
    assertCostBelow(10, ask(few, action), ask(thousands, action))
  })

  it("of a new client costs with 10,000 rules about what it costs with 100", () => {
    const rules = (count: number) =>
      new RuleSet(rulesOf(
        "acl_config",
        Array.from(
          { length: count },
          (_, n) => `{allow, {ipaddr, "10.0.${n >> 8}.${n & 255}"}, pubsub, ["%u/${n}/#"]}.`
        )
          .join("\n")
      ))
    const [small, large] = [rules(100), rules(10_000)]
    const meet = (set: RuleSet) => () => {
      for (let n = 0; n < 500; n++) {
        const subject = subjectOf({ clientId: `c${++round.n}`, userName: `u${n}`, address: `10.0.0.${n % 100}` })
        holds(set.for(subject).publish(`u${n}/${n % 100}/x`, 0, false)?.allowed === true, () => String(n))
      }
    }
    assertCostBelow(10, meet(small), meet(large))
  })
})
