// The library's examples in the manual work as they stand there. Each runs as a program, which has to print what its
// comments say and to end by itself. The example for Vitest runs as a test of this file.
import { afterAll, assert, describe, it } from "@effect/vitest"
import { execFile } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { promisify } from "node:util"
import { projectRoot } from "../../support/brokerCommand.ts"

/** In this folder the examples find the packages of the project. */
const cache = path.join(projectRoot, "node_modules/.cache")
fs.mkdirSync(cache, { recursive: true })
const folder = fs.mkdtempSync(path.join(cache, "library-examples-"))
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

/** On Bun, "ws" names a built-in module. */
const modules: ReadonlyMap<string, string> = new Map([
  ["emqttd", "src/library/index.ts"],
  ["emqttd/effect", "src/library/effect.ts"],
  ["ws", "node_modules/ws/wrapper.mjs"]
])

const blocks = ["docs/reference/library.md", "docs/guides/test-with-library.md"].flatMap((page) =>
  [...fs.readFileSync(path.join(projectRoot, page), "utf8").matchAll(/^```ts\n(.*?)^```$/gms)]
    .map(({ 1: code = "", index, input }) => ({ page, code, line: input.slice(0, index).split("\n").length }))
)
const examples = blocks.map(({ code, line, page }) => {
  const file = path.join(folder, `${path.basename(page, ".md")}-${line}.ts`)
  const located = (whole: string, name: string) =>
    modules.has(name) ? `from ${JSON.stringify(path.join(projectRoot, modules.get(name)!))}` : whole
  fs.writeFileSync(file, code.replace(/from "([^"]+)"/g, located))
  const prints = [...code.matchAll(/\/\/ prints: (.*)/g)].map(([, text]) => `${text}\n`).join("")
  return { page, line, file, prints, isTest: code.includes(`from "vitest"`) }
})

it.for(examples.filter(({ isTest }) => !isTest))("$page:$line", async ({ file, prints }) => {
  const bun = path.join(projectRoot, "node_modules/.bin/bun")
  const output = await promisify(execFile)(bun, [file], { cwd: folder, timeout: 100_000 })
  assert.isNotEmpty(prints)
  assert.deepStrictEqual({ ...output }, { stdout: prints, stderr: "" })
})

describe("the example for Vitest", async () => {
  for (const { file } of examples.filter(({ isTest }) => isTest)) await import(file)
})
