// Makes a script for browsers from TypeScript modules and all that they import. Bun has a bundler. Deno's bundler
// must be downloaded and run as a separate program. So on Deno, Sucrase translates the modules, and a few lines link
// them.
import { readFile } from "node:fs/promises"
import { createRequire } from "node:module"
import { basename } from "node:path"
import { getOrInsert } from "../std/collections.ts"
import { fnv1a } from "../std/hash.ts"

/**
 * Returns the files by their names. "page.js" runs the modules in their order. The code of an `import()` is in chunks,
 * whose names change with their content.
 */
export const bundleScript = async (entries: ReadonlyArray<string>): Promise<ReadonlyMap<string, string>> =>
  typeof Bun === "undefined" ? withSucrase(entries) : withBun(entries)

const withBun = async (entries: ReadonlyArray<string>): Promise<ReadonlyMap<string, string>> => {
  const entry = `${entries[0]}.all.js`
  const { outputs } = await Bun.build({
    entrypoints: [entry],
    files: { [entry]: entries.map((file) => `import ${JSON.stringify(file)}`).join("\n") },
    target: "browser",
    minify: true,
    splitting: true,
    naming: { entry: "page.js", chunk: "chunk-[hash].js" },
    jsx: { runtime: "automatic", importSource: "preact", development: false }
  })
  return new Map(await Promise.all(outputs.map(async (file) => [basename(file.path), await file.text()] as const)))
}

/** Translates the three statements that link the minified files of Preact. Sucrase confuses their variables. */
const withRequire = (source: string): string =>
  source
    .replace(/\bexport\{(\w+)\}from("[^"]+")/g, "exports.$1 = require($2).$1")
    .replace(/\bimport(\{[^}]*\})from("[^"]+")/g, (_, names, from) =>
      `var ${names.replaceAll(" as ", ":")} = require(${from})`)
    .replace(/\bexport(\{[^}]*\})/g, (_, names) =>
      `Object.assign(exports, ${names.replace(/([\w$]+) as (\w+)/g, "$2:$1")})`)

/**
 * Sucrase keeps comments and indentation, which count towards the first view. This removes the indentation, and
 * the comments that begin a line. So the text of a template literal must not span lines.
 */
const withoutLayout = (source: string): string => source.replace(/^ *(?:\/\/.*|\/\*\*[^]*?\*\/)$|^ +/gm, "")

const translate = async (file: string): Promise<string> => {
  // An import would put this development tool into the executable.
  const { transform }: typeof import("sucrase") = createRequire(import.meta.url)("sucrase")
  const source = await readFile(file, "utf8")
  return file.endsWith(".mjs") ? withRequire(source) : transform(withoutLayout(source), {
    transforms: file.endsWith(".tsx") ? ["typescript", "jsx", "imports"] : ["typescript", "imports"],
    jsxRuntime: "automatic",
    jsxImportSource: "preact",
    production: true,
    preserveDynamicImport: true,
    disableESTransforms: true
  }).code
}

/** One chunk has all modules that only an `import()` needs. Nothing is minified, so Deno meets size limits first. */
const withSucrase = async (entries: ReadonlyArray<string>): Promise<ReadonlyMap<string, string>> => {
  const numbers = new Map(entries.map((file, number) => [file, number]))
  const [first, later] = [new Set(entries), new Set<string>()]
  /** Returns an object literal with the modules by their numbers. `files` grows by their static imports. */
  const link = async (files: Set<string>): Promise<string> => {
    const modules: Array<string> = []
    for (const file of files) {
      if (files === later && first.has(file)) continue
      const code = await translate(file)
      const linked = code.replace(
        /((?<= = )require|(?<=await )import)\(["']([^"']+)["']\)/g,
        (_, how, name: string) => {
          const imported = createRequire(file).resolve(name)
          const [list, call] = how === "require" ? [files, "require"] : [later, "requireLater"]
          list.add(imported)
          return `${call}(${getOrInsert(numbers, imported, () => numbers.size)})`
        }
      )
      modules.push(`${numbers.get(file)}: (exports) => {${linked}\n}`)
    }
    return `{${modules.join(",\n")}}`
  }
  const modules = await link(first)
  const chunk = `export default (require, requireLater) => (${await link(later)})`
  const name = `chunk-${(fnv1a(chunk) >>> 0).toString(16).padStart(8, "0")}.js`
  const page = `const modules = ${modules}, loaded = []
const require = (index) => (loaded[index] ?? modules[index](loaded[index] = {}), loaded[index])
const requireLater = async (index) => {
  if (!(index in modules)) Object.assign(modules, (await import("./${name}")).default(require, requireLater))
  return require(index)
}
for (let index = 0; index < ${entries.length}; index++) require(index)`
  return new Map([["page.js", page], [name, chunk]])
}
