// Settings texts that would keep a parser busy for seconds, or end in a crash, are refused at once and with their line.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { decodeSettings } from "../../src/app/settings/catalog.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"
import { assertCostBelow } from "../support/cost.ts"

const errorOf = (file: string, text: string): string => {
  const parsed = parseSettings(file, text)
  return Result.isFailure(parsed) ? formatError(parsed.failure) : "none"
}

const refused: ReadonlyArray<readonly [what: string, file: string, text: string, error: RegExp]> = [
  ["lists in lists", "a.toml", `\na = ${"[".repeat(1000)}${"]".repeat(1000)}`, /^a\.toml:2: .*deeper than 32 levels$/],
  ["tables in tables", "a.toml", `${"a = { ".repeat(100_000)}`, /^a\.toml:1: .*deeper than 32 levels$/],
  ["a long dotted key", "a.toml", `b = 1\na${".a".repeat(50_000)} = 1`, /^a\.toml:2: .*deeper than 32 levels$/],
  ["lists in lists", "a.yaml", `a:\n  b: ${"[".repeat(100_000)}`, /^a\.yaml:2: .*deeper than 32 levels$/],
  [
    "tables in tables",
    "a.yaml",
    Array.from({ length: 100 }, (_, i) => `${" ".repeat(i)}a:`).join("\n"),
    /^a\.yaml:33: .*deeper than 32 levels$/
  ],
  [
    "aliases that multiply",
    "a.yaml",
    "a: &a [x, x, x, x, x, x, x, x, x]\n" +
    [..."bcdefghi"].map((name, i) =>
      `${name}: &${name} [${Array.from({ length: 9 }, () => `*${"abcdefgh"[i]}`).join(", ")}]`
    ).join("\n"),
    /^a\.yaml:9: .*aliases give more than 20000 values$/
  ],
  ["many aliases", "a.yaml", `a: &a 1\n${"b: *a\n".repeat(501)}`, /^a\.yaml:502: .*more than 500 aliases$/],
  ["a long row of blanks", "a.yaml", `a: 1\nb: [x${" ".repeat(300_000)}y]`, /^a\.yaml:2: .*in a row$/],
  ["more than a MiB", "a.toml", "#\n".repeat(600_000), /^a\.toml: larger than 1 MiB/]
]

describe("texts that are rejected before parsing", () => {
  it.each(refused)("%s (%s)", (_, file, text, error) => assert.match(errorOf(file, text), error))
})

const reading = (file: string, text: string) => () => {
  Result.flatMap(Result.mapError(parseSettings(file, text), (error) => [error]), (source) => decodeSettings([source]))
}

describe("a long text for a short setting", () => {
  it.each(["node.name = %", "session.max_expiry = %", "listeners.tcp.allow = %", "% = 1"])("%j", (template) => {
    const with60000 = (character: string) =>
      reading("a.toml", template.replace("%", JSON.stringify(character.repeat(60_000))))
    // Both are errors; letters could be the beginning of an address, or of a known key.
    assertCostBelow(50, with60000("é"), with60000("a"), { rounds: 2 })
  })
})

describe("a YAML list without an end", () => {
  const list = (lines: number) => `node:\n  name: a@b\nlisteners: [\n${"  'x',\n".repeat(lines)}`

  it("is reported at the line where it begins", () => {
    assert.strictEqual(errorOf("a.yaml", `${list(3)}node: 1\n`), "a.yaml:3: syntax: expected ','")
    assert.strictEqual(
      errorOf("a.yaml", `a: [1,\n  2]\nb: &x 1\nc: [*x, *y]\n`).slice(0, 29),
      "a.yaml:4: syntax: unknown ali"
    )
    assert.strictEqual(errorOf("a.yaml", `a: "x\n  y"\nb: "z\n`), "a.yaml:3: syntax: unterminated quoted YAML scalar")
  })

  it("costs little more than a complete list", () => {
    // One more parse for each line would cost 4,000 times as much.
    assertCostBelow(100, reading("a.yaml", `${list(4000)}]\n`), reading("a.yaml", list(4000)), { rounds: 2 })
  })
})

describe("large but usual files are read", () => {
  const networks = Array.from({ length: 10_000 }, (_, i) => `10.${i >> 8}.${i & 255}.0/24`)
  it.each([
    ["a.toml", `[listeners.tcp]\ndeny = [\n${networks.map((one) => `  "${one}",\n`).join("")}]`],
    ["a.yaml", `listeners:\n  tcp:\n    deny:\n${networks.map((one) => `    - ${one}\n`).join("")}`],
    ["b.yaml", `listeners:\n  tcp:\n    deny: [\n${networks.map((one) => `      ${one},\n`).join("")}    ]`]
  ])("%s with 10,000 networks", (file, text) => {
    const settings = Result.getOrThrow(decodeSettings([Result.getOrThrow(parseSettings(file, text))]))
    assert.deepStrictEqual(settings.listeners[0]?.deny, networks)
  })
})
