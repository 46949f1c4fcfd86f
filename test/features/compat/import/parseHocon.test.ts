import { assert, describe, it } from "@effect/vitest"
import { HoconError, parseHocon } from "../../../../src/features/compat/import/emqx/parseHocon.ts"
import { flattenHocon } from "../../../../src/features/compat/import/flatSettings.ts"
import { hocon } from "./converted.ts"

const valuesOf = (...lines: ReadonlyArray<string>) =>
  Object.fromEntries(flattenHocon(hocon(lines.join("\n"))).map(({ key, value }) => [key, value]))

describe("HOCON", () => {
  it("has texts in four forms", () => {
    assert.deepStrictEqual(
      valuesOf(
        "plain = 10.0.0.1:1883 // remark",
        String.raw`quoted = "a \"b\" \u00e4\n\d # c"`,
        String.raw`long = """say "x" \n # y"""`,
        ...[`indented = """~`, "    SELECT", "      *", "", `    FROM "t/#"~"""`],
        ...[`closed = """~`, "    a", `  ~"""`]
      ),
      {
        plain: "10.0.0.1:1883",
        quoted: `a "b" ä\n\\d # c`,
        long: String.raw`say "x" \n # y`,
        indented: `SELECT\n  *\n\nFROM "t/#"`,
        closed: "a\n"
      }
    )
  })

  it("has lists of tables, values on the next line, and several keys on one line", () => {
    assert.deepStrictEqual(valuesOf("list =", `  [{a = 1 b {c: x}}, "m:n"`, "   {}, last,]", `"with:colon" {k = v}`), {
      "list.0.a": "1",
      "list.0.b.c": "x",
      "list.1": "m:n",
      "list.3": "last",
      "with:colon.k": "v"
    })
  })

  it("joins the lines of a text, but not the next key", () => {
    assert.deepStrictEqual(valuesOf(`a = "x "`, `  "y"`, `"b" = "z"`, `"c"`, "{ d = 1 }"), {
      "a": "x y",
      "b": "z",
      "c.d": "1"
    })
  })

  it("lets later values replace earlier ones", () => {
    assert.deepStrictEqual(
      valuesOf("a {b = 1, c = 2, d = 3}", "a.b = 4", "a.d = null", "l = [{x = 1, y = 2}]", "l.1.x = 5", "s = ${a.c}"),
      { "a.b": "4", "a.c": "2", "l.0.x": "5", "l.0.y": "2", "s": "2" }
    )
  })

  it.each([
    ["a {\n b = 1\n", "f:1: this { is not closed"],
    [`a = 1\nb = "hush\n`, "f:2: the text that begins here has no closing quotes"],
    [`a = 1\nb = """hush\n`, "f:2: the text that begins here has no closing quotes"],
    ["a = 1\n}\n", "f:2: expected a key"],
    ["a = ${topic}", "f:1: ${topic} is not set before this line. A placeholder needs quotes"],
    [`a = ${"[".repeat(99)}`, "f:1: the settings have more than 32 levels"]
  ])("refuses %j with its line", (text, message) => {
    assert.propertyVal(parseHocon("f", text), "message", message)
  })

  it("reads any text to its end or to an error", () => {
    const pieces = ["{", "}", "[", "]", "=", ":", ",", '"', '"""', "a", "b.c", "\n", " ", "#", "//", "\\", "1", "$"]
    let seed = 5
    const random = (below: number) => (seed = (seed * 48_271) % 2_147_483_647) % below
    for (let run = 0; run < 500; run++) {
      const pattern = Array.from({ length: 1 + random(6) }, () => pieces[random(pieces.length)]).join("")
      const text = pattern.repeat(200)
      const parsed = parseHocon("a", text)
      if (parsed instanceof HoconError) assert.match(parsed.message, /^a:\d+: /)
      else assert.isAtMost(flattenHocon(parsed).length, text.length, JSON.stringify(pattern))
    }
  })
})
