// Rules are written as text in each format, in the ways that people write them, and read back. Seeded.
import { describe, it } from "@effect/vitest"
import { readTerms, type Term } from "../../../src/access/rules/ErlangTerms.ts"
import { type RuleTextType } from "../../../src/access/rules/loadRules.ts"
import { NamePattern } from "../../../src/access/rules/NamePattern.ts"
import { anyQoS, type Rule, type TopicSpec, type Who } from "../../../src/access/rules/Rule.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { holds, randomOf } from "../../broker/router/recorder.ts"
import { parseRules } from "../../support/parseAccessFiles.ts"
import { assert } from "../../support/quickAssert.ts"

type Random = (n: number) => number
const pick = <A>(random: Random, list: ReadonlyArray<A>): A => {
  const found = list[random(list.length)]
  if (found === undefined) throw new Error("nothing to pick from")
  return found
}
const several = <A>(random: Random, most: number, make: () => A): ReadonlyArray<A> =>
  Array.from({ length: random(most + 1) }, make)

const texts = [
  "a",
  "bob",
  "Zoë",
  `say "hi"`,
  "it's",
  "back\\slash",
  "two words",
  "tab\there",
  "%u",
  "{x}.",
  "% no comment",
  "日本"
]

/** Between two parts of a text: where blanks may stand, lines may end and comments may be. */
const blankBy = (random: Random): string => pick(random, ["", " ", "\n", "\t", " \r\n", "% a comment. \" ' {\n"])

const escaped = (random: Random, text: string, quote: string): string =>
  text.replace(/[\\"']|[^\0-\x7f]|\t/g, (c) => {
    if (c === "\\" || c === quote) return `\\${c}`
    if (c === "\t") return pick(random, ["\t", "\\t", "\\x{9}", "\\011", "\\^I"])
    return c > "\x7f" && random(2) === 0 ? `\\x{${c.codePointAt(0)?.toString(16)}}` : c
  })

const termBy = (random: Random, depth = 0): Term => {
  const items = () => several(random, 3, () => termBy(random, depth + 1))
  switch (random(depth > 3 ? 3 : 5)) {
    case 0:
      return { _tag: "Atom", name: pick(random, ["allow", "a_b@c", "And", ...texts]), line: 0 }
    case 1:
      return { _tag: "Text", text: pick(random, texts) + pick(random, texts), line: 0 }
    case 2:
      return { _tag: "Number", value: random(2_000) - 1_000, line: 0 }
    case 3:
      return { _tag: "Tuple", items: items(), line: 0 }
    default:
      return { _tag: "List", items: items(), line: 0 }
  }
}

const write = (random: Random, term: Term): string => {
  const blank = () => blankBy(random)
  switch (term._tag) {
    case "Atom":
      return /^[a-z][a-zA-Z_@]*$/.test(term.name) ? term.name : `'${escaped(random, term.name, "'")}'`
    case "Text": {
      const text = escaped(random, term.text, `"`)
      if (random(3) === 0) return `<<${blank()}"${text}"${pick(random, ["", "/utf8"])}${blank()}>>`
      return random(3) === 0 ? `""${blank()}"${text}"` : `"${text}"`
    }
    case "Number":
      return String(term.value)
    default: {
      const items = term.items.map((item) => blank() + write(random, item) + blank()).join(",")
      return term._tag === "Tuple" ? `{${items || blank()}}` : `[${items || blank()}]`
    }
  }
}

/** The same text for the same rules, whatever the order of the keys; without the lines. */
const withoutLines = (value: unknown): string =>
  JSON.stringify(value, (key, part: unknown) => {
    if (key === "line") return undefined
    return part instanceof Object && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).toSorted(([a], [b]) => a < b ? -1 : 1))
      : part
  })

const filters = ["a/b", "+/x/#", "#", "$SYS/#", "/", "a b/c", "%c/cmd", "home/%u/#", "Küche/+"]
const topicBy = (random: Random): TopicSpec =>
  random(4) === 0
    ? { filter: pick(random, [...filters, "a+b#"]), exact: true, placeholders: "none" }
    : { filter: pick(random, filters), exact: false, placeholders: "levels" }

const whoBy = (random: Random, depth = 0): Who => {
  switch (random(depth > 2 ? 3 : 5)) {
    case 0:
      return { _tag: "All" }
    case 1:
      return { _tag: "User", name: pick(random, texts) }
    case 2:
      return { _tag: "Client", clientId: pick(random, texts) }
    case 3:
      return { _tag: "And", all: several(random, 3, () => whoBy(random, depth + 1)) }
    default:
      return { _tag: "Or", any: several(random, 3, () => whoBy(random, depth + 1)) }
  }
}

const ruleBy = (random: Random): Rule => ({
  effect: pick(random, ["allow", "deny"] as const),
  who: whoBy(random),
  action: pick(random, ["publish", "subscribe", "pubsub"] as const),
  topics: Array.from({ length: 1 + random(3) }, () => topicBy(random)),
  qos: anyQoS,
  retain: undefined,
  line: 0
})

const erlangWho = (who: Who): string => {
  switch (who._tag) {
    case "User":
      return `{user, ${JSON.stringify(who.name)}}`
    case "Client":
      return `{client, ${JSON.stringify(who.clientId)}}`
    case "And":
      return `{'and', [${who.all.map(erlangWho).join(", ")}]}`
    case "Or":
      return `{'or', [${who.any.map(erlangWho).join(", ")}]}`
    default:
      return "all"
  }
}

const erlangRule = ({ action, effect, topics = [], who }: Rule): string => {
  const specs = topics.map(({ exact, filter }) => exact ? `{eq, ${JSON.stringify(filter)}}` : JSON.stringify(filter))
  return `{${effect}, ${erlangWho(who)}, ${action}, [${specs.join(", ")}]}.`
}

/** One user and one client, as a table has them. */
const tomlRule = (random: Random, rule: Rule, names: readonly [user: string, client: string]): string => {
  const quoted = (text: string) => /['\t]/.test(text) || random(2) === 0 ? JSON.stringify(text) : `'${text}'`
  const specs = (rule.topics ?? []).map(({ exact, filter }) => exact ? `{ eq = ${quoted(filter)} }` : quoted(filter))
  const lines = [
    `effect = "${rule.effect}"`,
    `action = '${rule.action}'`,
    `user = ${quoted(names[0])}`,
    `client = """${names[1].replaceAll("\\", "\\\\").replaceAll('"', '\\"')}"""`,
    `topics = [${specs.join(pick(random, [", ", ",\n  # [[rules]] is no rule here\n  "]))}${pick(random, ["", ","])}]`
  ]
  return `[[rules]]${pick(random, ["", " # first"])}\n${
    lines.toSorted(() => random(3) - 1).join(pick(random, ["\n", "\n\n"]))
  }\n`
}

const readWhole = (type: RuleTextType, text: string, seed: number): ReadonlyArray<Rule> => {
  const { errors, rules } = parseRules(type, "f", text)
  holds(errors.length === 0, () => `seed ${seed}: ${JSON.stringify(errors)}\n${text}`)
  return rules.rules
}

const same = (found: unknown, expected: unknown, seed: number, text: string): void =>
  holds(
    withoutLines(found) === withoutLines(expected),
    () => `seed ${seed}: ${withoutLines(found)}, not ${withoutLines(expected)}\n${text}`
  )

describe("what was written is what is read", () => {
  it("Erlang terms (2,000 texts)", () => {
    for (let seed = 1; seed <= 2_000; seed++) {
      const random = randomOf(seed)
      const terms = several(random, 4, () => termBy(random))
      const text = terms.map((term) =>
        `${blankBy(random)}${write(random, term)} .${pick(random, ["\n", " ", "% x\n"])}`
      ).join("")
      same([...readTerms(text)], terms, seed, text)
    }
  })

  it("acl.config (1,000 files)", () => {
    for (let seed = 1; seed <= 1_000; seed++) {
      const random = randomOf(seed)
      const rules = several(random, 5, () => ruleBy(random))
      const text = rules.map((rule) => blankBy(random) + erlangRule(rule)).join(pick(random, ["\n", "\r\n", " "]))
      same(readWhole("acl_config", text, seed), rules, seed, text)
    }
  })

  it("TOML (500 files), each rule with the line that it stands on", () => {
    for (let seed = 1; seed <= 500; seed++) {
      const random = randomOf(seed)
      const rules = several(
        random,
        5,
        () => ({ ...ruleBy(random), names: [pick(random, texts), pick(random, texts)] as const })
      )
      const parts = rules.map((rule) => tomlRule(random, rule, rule.names))
      const text = parts.join("")
      const expected = rules.map(({ names: [name, clientId], ...rule }) => ({
        ...rule,
        who: { _tag: "And", all: [{ _tag: "User", name }, { _tag: "Client", clientId }] }
      }))
      const found = readWhole("toml", text, seed)
      same(found, expected, seed, text)
      const lines = parts.map((_, index) => parts.slice(0, index).join("").split("\n").length)
      assert.deepStrictEqual(found.map(({ line }) => line), lines)
    }
  })

  it("Mosquitto's acl_file (1,000 files)", () => {
    const words = {
      read: ["allow", "subscribe"],
      write: ["allow", "publish"],
      readwrite: ["allow", "pubsub"],
      deny: ["deny", "pubsub"]
    } as const
    for (let seed = 1; seed <= 1_000; seed++) {
      const random = randomOf(seed)
      let user: string | undefined
      const lines: Array<string> = []
      const written: Array<readonly [who: string, effect: string, action: string, filter: string]> = []
      for (let n = random(8); n > 0; n--) {
        if (random(3) === 0) lines.push(`user ${user = pick(random, texts)}`)
        const word = pick(random, ["read", "write", "readwrite", "deny"] as const)
        const filter = pick(random, filters)
        const isPattern = random(3) === 0
        // "topic a b/c" has "a" for a word.
        const short = word === "readwrite" && random(2) === 0 && !filter.includes(" ")
        lines.push(`${isPattern ? "pattern" : "topic"} ${short ? "" : `${word} `}${filter}`)
        written.push([isPattern ? "*" : user ?? "-", ...words[word], filter])
        if (random(4) === 0) lines.push(pick(random, ["", "# topic x", "   "]))
      }
      const text = lines.join(pick(random, ["\n", "\r\n"]))
      const found = readWhole("mosquitto", text, seed).map(({ action, effect, topics, who }) => [
        who._tag === "All" ? "*" : who._tag === "User" ? who.name : "-",
        effect,
        action,
        topics?.[0]?.filter
      ])
      // Topics before patterns, denials before grants.
      const rank = ([who, effect]: ReadonlyArray<unknown>) => (who === "*" ? 2 : 0) + (effect === "deny" ? 0 : 1)
      same(found, written.toSorted((a, b) => rank(a) - rank(b)), seed, text)
    }
  })

  it("regular expressions match what those of the language match (3,000 expressions)", () => {
    const expressionBy = (random: Random, depth = 0): string => {
      const one = () =>
        random(depth > 2 ? 4 : 5) === 4
          ? `(${expressionBy(random, depth + 1)})`
          : pick(random, ["a", "b", "[ab]", "[^a]", ".", "\\d", "\\."])
      const part = () => one() + pick(random, ["", "", "", "*", "+", "?", "{2}", "{1,3}", "{2,}"])
      return Array.from({ length: 1 + random(3) }, part).join("") + (random(4) === 0 ? `|${part()}` : "")
    }
    let matched = 0
    for (let seed = 1; seed <= 3_000; seed++) {
      const random = randomOf(seed)
      const source = expressionBy(random)
      const pattern = NamePattern.parse(source)
      if (pattern instanceof InputError) {
        holds(pattern.reason.startsWith("its repetitions"), () => `seed ${seed}: ${source}: ${pattern.reason}`)
        continue
      }
      const expected = new RegExp(`^(?:${source})$`, "s")
      for (let n = 0; n < 10; n++) {
        const name = several(random, 6, () => pick(random, ["a", "b", "1", "."])).join("")
        if (expected.test(name)) matched++
        holds(pattern.matches(name) === expected.test(name), () => `seed ${seed}: ${source} and ${name}`)
      }
    }
    assert.isAbove(matched, 1_000)
  })
})
