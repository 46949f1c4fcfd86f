// The pages on message rules: their settings are valid, their SQL parses, and the reference names every event.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { readFileSync } from "node:fs"
import { decodeSettings } from "../../../src/app/settings/catalog.ts"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import { eventNames } from "../../../src/features/messageRules/sources.ts"
import { parseRule } from "../../../src/features/messageRules/sql/parseRule.ts"

const manual = readFileSync("docs/reference/sql.md", "utf8")
const examples = ["docs/concepts/message-rules.md", "docs/guides/republish.md"]
  .map((page) => readFileSync(page, "utf8")).join("\n")

describe("the manual of message rules", () => {
  it("has settings that the broker accepts", () => {
    const blocks = [...examples.matchAll(/```toml\n([^]*?)```/g)].map(([, text = ""]) => text)
    assert.lengthOf(blocks, 4)
    for (const text of blocks) {
      const settings = Result.flatMap(
        Result.mapError(parseSettings("x.toml", text), (error) => [error]),
        (source) => decodeSettings([source])
      )
      assert.isTrue(Result.isSuccess(settings))
      for (const { sql } of Result.getOrThrow(settings).message_rules) {
        assert.notProperty(parseRule(sql), "message", sql)
      }
    }
  })

  it("has SQL that the broker reads", () => {
    const rules = [...manual.matchAll(/`((?:SELECT|FOREACH) [^`]*)`/g)].map(([, sql = ""]) => sql)
    assert.isAtLeast(rules.length, 3)
    for (const sql of rules) assert.notProperty(parseRule(sql), "message", sql)
  })

  it("names all events", () => {
    const words = new Set(manual.match(/[a-z][a-z0-9_]+/g))
    for (const name of eventNames) assert.isTrue(words.has(name), name)
  })
})
