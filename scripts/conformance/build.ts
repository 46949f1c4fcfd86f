// Writes docs/reference/conformance.md and dist/conformance.md from the statements and results in this folder, and from the clause tags in src/**/*.ts and
// test/**/*.test.ts. It fails and lists the gaps if a statement has no line in src or no test, or if a tag names an
// unknown statement. With --check it writes nothing, and also fails if the document is out of date.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { render } from "./render.ts"
import { Conformance, scanSource, scanTest, type Statement } from "./scan.ts"

const root = join(import.meta.dirname, "..", "..")
const document = join(root, "docs", "reference", "conformance.md")

const filesUnder = (folder: string, suffix: string): Array<string> =>
  readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(suffix)).map((file) => `${folder}/${file.replaceAll("\\", "/")}`).sort()

const read = (file: string): string => readFileSync(join(root, file), "utf8")

const statements = ["mqtt-5.0", "mqtt-3.1.1", "mqtt-3.1"]
  .flatMap((name): Array<Statement> => JSON.parse(read(`scripts/conformance/${name}.json`)))

const conformance = new Conformance(statements)
for (const file of filesUnder("src", ".ts")) conformance.addLocations(scanSource(file, read(file)))
for (const file of filesUnder("test", ".test.ts")) conformance.addProofs(scanTest(file, read(file)))

const gaps = conformance.gaps()
const pages = render(conformance, JSON.parse(read("scripts/conformance/results.json")))
if (process.argv.includes("--check")) {
  if (read("docs/reference/conformance.md") !== pages.summary) {
    gaps.push("docs/reference/conformance.md is out of date. Run bun scripts/conformance/build.ts")
  }
} else {
  writeFileSync(document, pages.summary)
  mkdirSync(join(root, "dist"), { recursive: true })
  writeFileSync(join(root, "dist/conformance.md"), pages.statements)
}
for (const gap of gaps) console.error(gap)
console.log(`${statements.length} statements, ${gaps.length} gaps`)
process.exitCode = gaps.length === 0 ? 0 : 1
