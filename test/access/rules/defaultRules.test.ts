import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { defaultRules } from "../../../src/access/rules/loadRules.ts"
import { rulesOf } from "./asking.ts"

const shipped = fs.readFileSync(path.resolve(import.meta.dirname, "../../../etc/acl.config"), "utf8")

describe("the default rules", () => {
  it("are those of etc/acl.config, without its last one that allows everything", () => {
    const rules = (text: string) => rulesOf("acl_config", text).rules.map((rule) => ({ ...rule, line: 0 }))
    assert.strictEqual(rules(defaultRules).length, 3)
    assert.deepStrictEqual(rules(`${defaultRules}{allow, all}.`), rules(shipped))
  })
})
