// docs/reference/commands.md has every command of `emqttd ctl`.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { helpDocs } from "../../../scripts/release/helpDocs.ts"
import { projectRoot } from "../../support/brokerCommand.ts"

it("docs/reference/commands.md has every command of emqttd ctl", async () => {
  const page = fs.readFileSync(path.join(projectRoot, "docs/reference/commands.md"), "utf8")
  const commands = (await Effect.runPromise(helpDocs)).flatMap(({ subcommands = [], usage }) => {
    const [name] = /^emqttd ctl( [a-z-]+)+/.exec(usage) ?? []
    return subcommands.length === 0 && name !== undefined ? [name] : []
  })
  assert.isAbove(commands.length, 20)
  assert.deepStrictEqual(commands.filter((name) => !page.includes(`# ${name}\n`)), [])
})
