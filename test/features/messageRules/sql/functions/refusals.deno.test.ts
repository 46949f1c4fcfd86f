// The functions of rules name constants that can never work, and report their limits instead of giving null.
import { assert, describe, it } from "@effect/vitest"
import { gzipSync } from "node:zlib"
import { RuleLimit } from "../../../../../src/features/messageRules/sql/Budget.ts"
import { parseRule } from "../../../../../src/features/messageRules/sql/parseRule.ts"
import type { Value } from "../../../../../src/features/messageRules/sql/Value.ts"
import { ruleFor, valueOf } from "./evaluate.ts"

describe("a rule starts, and its warning is shown", () => {
  const cases: ReadonlyArray<readonly [string, string]> = [
    ["now_timestamp('ms')", "value 1 must be 'second', 'millisecond', 'microsecond' or 'nanosecond', not 'ms'"],
    ["format_date('second', 'Europe/Berlin', '%Y', timestamp)", "value 2 must be an offset"],
    ["format_date('second', 'Z', '%F', timestamp)", "the format has %F"],
    ["format_date('second', 'Z', 'YYYY-MM-DD', timestamp)", "the format has none of %Y"],
    ["date_to_unix_ts('second', '%Y-%m-%d', payload)", "lacks %H"],
    ["pad(clientid, 8, 'left')", "not 'left'"],
    ["split(payload, ',', 'first')", "not 'first'"],
    ["replace(payload, 'a', 'b', 'last')", "not 'last'"],
    ["nth(0, payload.list)", "counts from 1"],
    ["nth(payload.list, 0)", "counts from 1"],
    ["topic(0)", "counts from 1"],
    ["sublist(0, 2, payload.list)", "value 1 must be an integer from 1 on"],
    ["substr(clientid, -2)", "value 2 must be an integer from 0 on"],
    ["subbits(payload, 0, 8)", "value 2 must be an integer from 1 on"],
    ["subbits(payload, 1, 8, 'int')", "not 'int'"],
    ["subbits(payload, 1, 24, 'float')", "16, 32 or 64 bits"],
    ["bitand(payload.state, '0xFF')", "value 2 must be an integer"],
    ["map_get(payload, 'temp')", "value 2 must be a map"],
    ["base64_encode(payload, 'url')", "not 'url'"],
    ["sprintf('%d', qos)", "the format takes 0 values, not 1"],
    ["sprintf('~d', qos)", "the format has ~d"],
    ["sprintf('~.0f', qos)", "precision is out of range"],
    ["unescape('\\q')", "value 1 must be a text with the escapes"],
    ["topic_match(topic, 'a/#/b')", "is not a topic filter"],
    ["regex_extract(payload, '\\d+')", "no group"],
    ["regex_replace(payload, '(a)', '\\2')", "names group 2"]
  ]
  for (const [expression, words] of cases) {
    it(expression, () => assert.include(ruleFor(expression).warnings.map(({ message }) => message).join(), words))
  }
})

describe("a rule is refused", () => {
  const cases: ReadonlyArray<readonly [string, string]> = [
    ["regex_match(payload, '(a)\\1')", "a back reference, which cannot run in linear time"],
    ["regex_extract(payload, '(a)(?!b)')", "a look-ahead or look-behind"],
    ["regex_replace(payload, 'a++', '')", "a possessive repetition"],
    ["regex_match(payload, '[:digit:]')", "outside of brackets"],
    ["regex_match(payload, '(a')", `"(" without ")"`],
    ["regex_match(payload, '(a{500}){500}')", "expand to more than"],
    ["regex_match(payload, '(((){999}){999}){999}')", "expand to more than"],
    ["jq('.a', payload)", "jq is a function of EMQX that this broker does not have"],
    ["schema_decode('s', payload)", "A plugin can convert such payloads"]
  ]
  for (const [expression, words] of cases) {
    it(expression, () => {
      const rule = parseRule(`SELECT ${expression} AS x FROM "t"`)
      assert.include("message" in rule ? rule.message : "accepted", words)
    })
  }
})

describe("a function reports a limit", () => {
  const long = "a".repeat(20_000)
  const cases: ReadonlyArray<readonly [string, Value]> = [
    ["gunzip(payload)", gzipSync(Buffer.alloc(20_000_000))],
    ["pad('a', payload)", "1e12"],
    ["replace(payload, 'a', payload)", long],
    ["regex_replace(payload, 'a', payload)", long],
    ["join_to_string(payload, split(payload, 'a', 'notrim'))", long],
    ["sprintf(payload, 'a')", "~999999999999s"],
    ["bitsl(1, payload)", "99999999999"],
    ["subbits(payload, 9999)", long],
    ["regex_match('a', payload)", "(?=a)"],
    ["regex_match('a', payload)", long],
    ["regex_match(payload, 'a{2000}b')", long]
  ]
  for (const [index, [expression, payload]] of cases.entries()) {
    it(`${index + 1}: ${expression}`, () => assert.throws(() => valueOf(expression, payload), RuleLimit))
  }
})
