// Writes the declarations of `emqttd` and `emqttd/effect`.
// Invariant: the build fails if they name a type of the broker's own parts or of a package that users need not have.
import { execFile } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { promisify } from "node:util"
import { root } from "../compile.ts"

/** The modules of src/ whose types are public, and the packages that each may name. */
const publicModules: Readonly<Record<string, ReadonlyArray<string>>> = {
  "library/index": [],
  "library/effect": ["effect"],
  "library/LibraryApi": [],
  "library/BrokerSettings": [],
  "plugin/PluginApi": []
}

const emitDeclarations = async (outDir: string): Promise<void> => {
  const project = path.join(outDir, "tsconfig.json")
  const compilerOptions = { noEmit: false, noCheck: true, declaration: true, emitDeclarationOnly: true, types: [] }
  fs.writeFileSync(
    project,
    JSON.stringify({
      extends: path.join(root, "tsconfig.json"),
      compilerOptions: { ...compilerOptions, rootDir: path.join(root, "src"), outDir },
      include: [],
      files: Object.keys(publicModules).map((module) => path.join(root, "src", `${module}.ts`))
    })
  )
  await promisify(execFile)(process.execPath, [path.join(root, "node_modules/typescript/bin/tsc"), "-p", project])
}

const checkImports = (module: string, declarations: string): void => {
  for (const [, name = ""] of declarations.matchAll(/^[^*\n]*\b(?:from |import\()"([^"]+)"/gm)) {
    const isAllowed = name.startsWith(".")
      ? path.posix.join(module, "..", name.replace(/\.ts$/, "")) in publicModules
      : publicModules[module]?.includes(name.split("/")[0] ?? "")
    if (!isAllowed) throw new Error(`the public types of src/${module}.ts must not depend on ${name}`)
  }
}

export const writeDeclarations = async (folder: string): Promise<void> => {
  const emitted = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-types-"))
  try {
    await emitDeclarations(emitted)
    for (const module of Object.keys(publicModules)) {
      const declarations = fs.readFileSync(path.join(emitted, `${module}.d.ts`), "utf8")
      checkImports(module, declarations)
      const file = path.join(folder, `${module}.d.ts`)
      fs.mkdirSync(path.dirname(file), { recursive: true })
      fs.writeFileSync(file, declarations.replaceAll(/("\.[^"]+)\.ts"/g, `$1.js"`))
    }
  } finally {
    fs.rmSync(emitted, { recursive: true })
  }
}
