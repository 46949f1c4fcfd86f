// Writes the declarations of `emqttd` and `emqttd/effect`.
// Invariant: the build fails if they name a type of the broker's own parts or of a package that users need not have.
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { root } from "../compile.ts"

/** The modules whose types are public, and the packages that each may name. */
const publicModules: Readonly<Record<string, ReadonlyArray<string>>> = {
  "src/library/index": [],
  "src/library/effect": ["effect"],
  "src/library/LibraryApi": [],
  "packaging/generated/BrokerSettings": [],
  "src/features/plugins/PluginApi": []
}

/** The compiler gets copies of the public modules. With all that they import, it would need ten times as long. */
const emitDeclarations = (folder: string): void => {
  const files = Object.keys(publicModules).map((module) => `${module}.ts`)
  for (const file of files) fs.cpSync(path.join(root, file), path.join(folder, file))
  const compilerOptions = { noEmit: false, noCheck: true, declaration: true, emitDeclarationOnly: true, types: [] }
  const project = { extends: path.join(root, "tsconfig.json"), compilerOptions, include: files }
  fs.writeFileSync(path.join(folder, "tsconfig.json"), JSON.stringify(project))
  const compiler = path.join(root, "node_modules/typescript/bin/tsc")
  const { status, stderr, stdout } = spawnSync(process.execPath, [compiler], { cwd: folder, encoding: "utf8" })
  if (status !== 0) throw new Error(`tsc: status ${status}\n${stdout}${stderr}`)
  for (const file of [...files, "tsconfig.json"]) fs.rmSync(path.join(folder, file))
}

const checkPublic = (module: string, declarations: string): void => {
  const code = declarations.replaceAll(/\/\*[^]*?\*\//g, "")
  for (const [, name = ""] of code.matchAll(/\b(?:from |import\()"([^"]+)"/g)) {
    const isAllowed = name.startsWith(".")
      ? path.posix.join(module, "..", name.replace(/\.ts$/, "")) in publicModules
      : publicModules[module]?.includes(name.split("/")[0] ?? "")
    if (!isAllowed) throw new Error(`the public types of ${module}.ts must not depend on ${name}`)
  }
  if (/: any\b/.test(code)) throw new Error(`an export of ${module}.ts takes its type from a private module`)
}

export const writeDeclarations = (folder: string): void => {
  emitDeclarations(folder)
  for (const module of Object.keys(publicModules)) {
    const file = path.join(folder, `${module}.d.ts`)
    const declarations = fs.readFileSync(file, "utf8")
    checkPublic(module, declarations)
    fs.writeFileSync(file, declarations.replaceAll(/(from "\.[^"]+)\.ts"/g, `$1.js"`))
  }
}
