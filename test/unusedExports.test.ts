// Finds exports of src/ that only tests use, or nobody. The compiler finds the other unused declarations.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { projectRoot } from "./support/brokerCommand.ts"

/** Plugins and the users of the library use these. */
const hosts = {
  "/sink.ts": "src/features/messageRules/openSink.ts",
  "/fileChecks.ts": "src/config/SettingsDeclaration.ts"
}
const publicFiles = ["src/features/plugins/PluginApi.ts", "src/library/effect.ts"]

/** `sources` has the text of each file by its path. An export is used if its own file or an importer names it. */
const unusedExports = (sources: ReadonlyMap<string, string>): ReadonlyArray<string> => {
  const words = new Map<string, ReadonlyArray<string>>()
  const importers = new Map<string, ReadonlyArray<string>>()
  for (const [file, text] of sources) {
    words.set(file, text.replace(/^\s*(?:\/\/|\/\*\*|\* ).*/gm, "").match(/\w+/g) ?? [])
    for (const [, relative = ""] of text.matchAll(/"(\.\.?\/[^"]+\.tsx?)"/g)) {
      const imported = path.posix.join(path.posix.dirname(file), relative)
      importers.set(imported, [...importers.get(imported) ?? [], file])
    }
  }
  // A feature declares these files, and their host reads the exports.
  for (const file of sources.keys()) {
    const host = Object.entries(hosts).find(([name]) => file.endsWith(name))?.[1]
    if (host !== undefined) importers.get(file)?.push(host)
  }
  // app/alertKinds.ts takes all declarations of a file `alerts.ts`.
  const isChecked = (file: string) =>
    file.startsWith("src/") && !publicFiles.includes(file) && !/\/(?:alerts|generalAlerts)\.ts$/.test(file)
  return [...sources].filter(([file]) => isChecked(file)).flatMap((
    [file, text]
  ) =>
    [...text.matchAll(/^export (?:abstract |async )?(?:const|let|class|function\*?|interface|type) (\w+)/gm)]
      .map(([, name = ""]) => name)
      .filter((name) => words.get(file)?.indexOf(name) === words.get(file)?.lastIndexOf(name))
      .filter((name) => !importers.get(file)?.some((importer) => words.get(importer)?.includes(name)))
      .map((name) => `${file}: ${name}`)
  )
}

it("the program or a script uses each export: move code for tests to test/support/", () => {
  const files = ["src", "scripts"].flatMap((folder) =>
    fs.readdirSync(path.join(projectRoot, folder), { recursive: true, encoding: "utf8" })
      .filter((file) => /\.tsx?$/.test(file))
      .map((file) => `${folder}/${file.replaceAll(path.sep, "/")}`)
  )
  const sources = new Map(files.map((file) => [file, fs.readFileSync(path.join(projectRoot, file), "utf8")]))
  assert.includeMembers([...sources.keys()], publicFiles)
  assert.deepStrictEqual(unusedExports(sources), [])
})

it("a comment is no use of an export, and neither is its name in a file that does not import it", () => {
  const sources = new Map([
    ["src/a.ts", "export const own = 1\nexport const imported = own\n// unused\nexport const unused = 2"],
    ["src/b/b.ts", `import { imported } from "../a.ts"`],
    ["scripts/c.ts", "const unused = 3"]
  ])
  assert.deepStrictEqual(unusedExports(sources), ["src/a.ts: unused"])
})
