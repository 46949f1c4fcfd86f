// The regular expressions of rules: they match as PCRE does, and their work grows only with the length of the text.
import { assert, describe, it } from "@effect/vitest"
import { columnsOf } from "../../../../../src/features/messageRules/sql/Scope.ts"
import { Random } from "../../../../mqtt/generators.ts"
import { gives, ruleFor, valueOf } from "./evaluate.ts"

const { raw } = String

describe("a regular expression", () => {
  gives([
    ["regex_match('xb', '^a|b')", true],
    ["regex_match('ax', 'a|b$')", true],
    ["regex_match(payload, 'a.b')", false, "a\nb"],
    ["regex_match(payload, '(?s)a.b')", true, "a\nb"],
    [raw`[regex_match(payload, '^\d+$'), regex_match(payload, '^\d+\z')]`, [true, false], "12\n"],
    ["regex_match(payload, '(?m)^b$')", true, "a\nb\nc"],
    ["[regex_match('ö', '^.$'), regex_match('ö', '^..$')]", [false, true]],
    ["[regex_match('aB', '(?i:A)b'), regex_match('aB', 'a(?i)b')]", [false, true]],
    ["regex_match('a1', '^[[:alpha:]][[:^alpha:]]$')", true],
    [raw`regex_match('a-.]', '^[]\w-.]+$')`, true],
    [raw`regex_match('1+1 {x}', '(?x) \Q1+1\E \h {x} # a comment')`, true],
    [raw`regex_match(payload, '^\x02[\x80-\xff]')`, true, Buffer.from([2, 0xfa])],
    ["regex_match(payload.text, payload.pattern)", true, `{"text": "on", "pattern": "^o(n|ff)$"}`],
    ["regex_match('a', payload)", null, "(a"],
    ["regex_extract('<a><b>', '<(.+?)>')", ["a"]],
    ["regex_extract('b', '(a)?(?<name>b)(c)?')", ["", "b"]],
    ["regex_extract('ab', '(?:(a)|(b))+')", ["a", "b"]],
    ["regex_extract('aab', '(a*)*b')", [""]],
    ["regex_extract('ab', '(x)')", []],
    [raw`regex_replace('k=7', '(\w)=(\d)', '\g{2}0 [&] \& $1')`, "70 [k=7] & $1"],
    ["regex_replace('baac', 'a*', '-')", "-b--c-"],
    ["regex_replace('a', '|a', '-')", "---"],
    [raw`regex_replace('aa a', '^a|\ba', '-')`, "-a -"]
  ])

  it("matches within a long text", () =>
    assert.strictEqual(valueOf(raw`regex_match(payload, 'error \d+$')`, `${"ok ".repeat(100_000)}error 5`), true))

  it("finds the matches of the runtime's expressions, in the syntax where both agree", () => {
    const random = new Random(27)
    const some = (most: number, make: () => string) => Array.from({ length: 1 + random.below(most) }, make)
    const counts = ["", "", "*", "+", "?", "*?", "+?", "{2}", "{1,2}"]
    // Each sequence reads a byte, because the two differ in what follows an empty match.
    const choice = (depth: number): string =>
      some(2, () => some(2, () => atom(depth) + random.one(counts)).join("") + atom(0)).join("|")
    const atom = (depth: number): string =>
      depth > 0 && random.below(3) === 0 ? `(${choice(depth - 1)})` : random.one(["a", "b", ".", "[^a]", "\\d"])
    for (let round = 0; round < 1500; round++) {
      const pattern = choice(2)
      const text = some(10, () => random.one(["a", "a", "b", "1"])).join("")
      const expected = text.replace(new RegExp(pattern, "g"), "<$&>")
      assert.strictEqual(valueOf(`regex_replace(payload, '${pattern}', '<&>')`, text), expected, `${pattern} ${text}`)
    }
  })

  for (const pattern of ["a*b", "^(a+)+b", "(a|aa)*b", "a*b|a", "(a*)*(a*)*b"]) {
    it(`${pattern} takes twice the steps for twice the text`, () => {
      const rule = ruleFor(`regex_replace(payload, '${pattern}', 'x')`)
      // The first run also pays for reading the pattern.
      const [short = 0, long = 0] = [1, 10_000, 20_000].map((length) => {
        const scope = rule.scopeFor(columnsOf({ payload: "a".repeat(length) }))
        rule.run(scope)
        return scope.budget.spent
      }).slice(1)
      assert.isAbove(short, 10_000 * 4)
      assert.isAtMost(long, short * 2.1)
    })
  }
})
