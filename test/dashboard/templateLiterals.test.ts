// On Deno, base/platform/bundleScript.ts removes the indentation of the dashboard's modules, also in template literals.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { parseAst } from "vitest/node"
import { projectRoot } from "../support/brokerCommand.ts"

const textsWithLines = (source: string, lang: "ts" | "tsx"): ReadonlyArray<string> => {
  const found: Array<string> = []
  const visit = (node) => {
    if (node?.type === "TemplateElement" && node.value.raw.includes("\n")) found.push(node.value.raw)
    else if (typeof node === "object" && node !== null) Object.values(node).forEach(visit)
  }
  visit(parseAst(source, { lang }))
  return found
}

it("the text of no template literal in the dashboard spans lines", () => {
  assert.deepStrictEqual(textsWithLines("`a\n b${\n1\n}c`", "ts"), ["a\n b"])
  const source = path.join(projectRoot, "src")
  const files = fs.readdirSync(source, { recursive: true, encoding: "utf8" })
    .filter((file) => /^(features\W\w+\W)?dashboard\W.*\.tsx?$/.test(file))
  assert.include(files, path.join("dashboard", "main.tsx"))
  const found = files.flatMap((file) =>
    textsWithLines(fs.readFileSync(path.join(source, file), "utf8"), file.endsWith("x") ? "tsx" : "ts")
      .map((text) => `${file}: ${text}`)
  )
  assert.deepStrictEqual(found, [])
})
