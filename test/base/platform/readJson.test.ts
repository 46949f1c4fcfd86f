// The one reader of JSON, compared with JSON.parse, and its writer.
import { assert, describe, it } from "@effect/vitest"
import { Decimal } from "../../../src/base/platform/json/Json.ts"
import { JsonError, readJson, readLazily } from "../../../src/base/platform/json/readJson.ts"
import { forStringify, writeJson } from "../../../src/base/platform/json/writeJson.ts"
import { Random } from "../../mqtt/generators.ts"
import { assertCostBelow } from "../../support/cost.ts"

const leaves = [
  "0",
  "-1.5",
  "2E+3",
  "1e-7",
  "true",
  "false",
  "null",
  `""`,
  `"a b"`,
  `"ö😀"`,
  String.raw`"\"\\\/\n\u00e4]"`
]
const keys = [`"a"`, `"a"`, `"7"`, `"__proto__"`, String.raw`"\u0061"`, `"length"`, `"{,:"`]
const noise = [...`[]{}",:\\.-+e0 tu\n\0`]

const someJson = (r: Random, depth: number): string => {
  const space = () => r.one(["", "", " ", "\r\n\t"])
  if (depth === 0 || r.chance(4)) return r.one(leaves)
  const isList = r.chance(2)
  const parts = Array.from(
    { length: r.below(5) },
    () => `${space()}${isList ? "" : `${r.one(keys)}${space()}:`}${space()}${someJson(r, depth - 1)}${space()}`
  )
  return isList ? `[${parts.join(",")}${space()}]` : `{${parts.join(",")}${space()}}`
}

/** Undefined: the runtime refuses the text. */
const normalised = (text: string): string | undefined => {
  try {
    return JSON.stringify(JSON.parse(text))
  } catch {
    return undefined
  }
}

describe.each([["readJson", readJson], ["readLazily", readLazily]])("%s", (_, read) => {
  it("accepts and reads the same texts as JSON.parse", () => {
    for (let seed = 1; seed <= 3_000; seed++) {
      const r = new Random(seed)
      const whole = someJson(r, 4)
      const at = r.below(whole.length)
      const text = r.chance(2) ? whole : whole.slice(0, at) + r.one([...noise, ""]) + whole.slice(at + r.below(2))
      // The long integer sends the text through the slow path.
      const value = read(`[${text},12345678901234567890]`)
      const expected = normalised(`[${text},1]`)
      assert.strictEqual(value instanceof JsonError, expected === undefined, `seed ${seed}`)
      if (value instanceof JsonError) continue
      const written = writeJson(value)
      assert.notMatch(written, /[\r\n]/, `seed ${seed}`)
      assert.strictEqual(normalised(written.replace(/12345678901234567890\]$/, "1]")), expected, `seed ${seed}`)
      const walked = JSON.stringify(forStringify(value)).replace(/12345678901234567890\]$/, "1]")
      assert.strictEqual(normalised(walked), expected, `seed ${seed}`)
    }
  })

  it("keeps every digit", () => {
    const text = `[9007199254740993,-18446744073709551615,0.12345678901234567890123,1e400,-1e-400,${"7".repeat(500)}]`
    assert.strictEqual(writeJson(read(text)), text)
    assert.strictEqual(JSON.stringify(forStringify(read(text))), text)
  })

  it("names the position of an error", () => {
    const errors = [`{"t":95,"h":nan}`, `{"t":96}\0`, `{"a":"b`, `[1,]`, `{a:1}`, "", "[".repeat(50_000)].map(
      (text) => {
        const error = read(text)
        return error instanceof JsonError ? error.message : error
      }
    )
    assert.deepEqual(errors, [
      "expected a value at character 13",
      "expected the end of the text at character 9",
      "expected the closing quote at character 8",
      "expected a value at character 4",
      "expected a name in double quotes at character 2",
      "expected a value at character 1",
      "it is nested deeper than 32 levels at character 33"
    ])
  })

  it("finds the parts behind long values", () => {
    const long = `{"a": [${"[1], ".repeat(2_000)}"${"x".repeat(5_000)}"], "b": "${"y".repeat(5_000)}", "c": {"d": 1}}`
    assert.strictEqual(writeJson(read(long)), normalised(long))
    assert.strictEqual(JSON.stringify(read(long)), normalised(long))
  })

  it("skips a byte order mark", () => assert.strictEqual(writeJson(read(`\ufeff{"a":1}`)), `{"a":1}`))
})

describe("a number", () => {
  it("gets the simplest type that holds it", () =>
    assert.deepEqual(
      readJson("[9007199254740991,9007199254740992,23.450000000000003,1.50000000000000000,1e300,1e400]"),
      [
        9007199254740991,
        9007199254740992n,
        23.450000000000003,
        1.5,
        1e300,
        new Decimal("1e400")
      ]
    ))

  it("costs time in proportion to its digits", () => {
    for (const form of ["9", "0.9", "1e"]) {
      const reading = (digits: number) => () => void writeJson(readJson(form + "9".repeat(digits)))
      assertCostBelow(30, reading(100_000), reading(1_000_000), { rounds: 3, what: form })
    }
  })
})
