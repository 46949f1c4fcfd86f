// docs/reference/sql-functions.md names every function, and its examples are right.
import { assert, describe, it } from "@effect/vitest"
import { readFileSync } from "node:fs"
import { functions } from "../../../../../src/features/messageRules/sql/functions.ts"
import { jsonOf } from "../../../../../src/features/messageRules/sql/Value.ts"
import { ruleFor, valueOf } from "./evaluate.ts"

const manual = readFileSync("docs/reference/sql-functions.md", "utf8")

describe("docs/reference/sql-functions.md", () => {
  it("names all functions", () => {
    const words = new Set(manual.match(/^\| `[^|]*/gm)?.join().match(/\w+/g))
    assert.deepEqual([...functions.keys()].filter((name) => !words.has(name)), [])
  })

  it("has examples that are right", () => {
    const examples = [...manual.matchAll(/`([^`]+)` → `([^`]+)`/g)]
    assert.isAbove(examples.length, 40)
    for (const [, expression = "", expected] of examples) {
      assert.strictEqual(jsonOf(valueOf(expression)), expected, expression)
      assert.deepEqual(ruleFor(expression).warnings, [], expression)
    }
  })
})
