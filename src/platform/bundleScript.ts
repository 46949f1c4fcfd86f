// Makes one script for browsers from TypeScript modules and all that they import. Bun has a bundler. Deno's bundler
// must be downloaded and run as a separate program. So on Deno, Sucrase translates the modules, and a few lines link
// them.
import { readFile } from "node:fs/promises"
import { createRequire } from "node:module"

/** The script runs the modules in their order. */
export const bundleScript = (entries: ReadonlyArray<string>): Promise<string> =>
  typeof Bun === "undefined" ? withSucrase(entries) : withBun(entries)

const withBun = async (entries: ReadonlyArray<string>): Promise<string> => {
  const entry = `${entries[0]}.all.js`
  const { outputs: [script] } = await Bun.build({
    entrypoints: [entry],
    files: { [entry]: entries.map((file) => `import ${JSON.stringify(file)}`).join("\n") },
    target: "browser",
    minify: true,
    jsx: { runtime: "automatic", importSource: "preact", development: false }
  })
  if (script === undefined) throw new Error(`the bundler has made no script of ${entry}`)
  return script.text()
}

/** Translates the three statements that link the minified files of Preact. Sucrase confuses their variables. */
const withRequire = (source: string): string =>
  source
    .replace(/\bexport\{(\w+)\}from("[^"]+")/g, "exports.$1 = require($2).$1")
    .replace(/\bimport(\{[^}]*\})from("[^"]+")/g, (_, names, from) =>
      `var ${names.replaceAll(" as ", ":")} = require(${from})`)
    .replace(/\bexport(\{[^}]*\})/g, (_, names) =>
      `Object.assign(exports, ${names.replace(/([\w$]+) as (\w+)/g, "$2:$1")})`)

/** Sucrase keeps comments, which are an eighth of the compressed script. This removes those that begin a line. */
const withoutComments = (source: string): string => source.replace(/^ *(?:\/\/.*|\/\*\*[^]*?\*\/)$/gm, "")

const withSucrase = async (entries: ReadonlyArray<string>): Promise<string> => {
  // An import would put this development tool into the executable.
  const { transform }: typeof import("sucrase") = createRequire(import.meta.url)("sucrase")
  const files = [...entries]
  const modules: Array<string> = []
  for (const file of files) {
    const source = await readFile(file, "utf8")
    const code = file.endsWith(".mjs") ? withRequire(source) : transform(withoutComments(source), {
      transforms: file.endsWith(".tsx") ? ["typescript", "jsx", "imports"] : ["typescript", "imports"],
      jsxRuntime: "automatic",
      jsxImportSource: "preact",
      production: true,
      preserveDynamicImport: true,
      disableESTransforms: true
    }).code
    const linked = code.replace(/(?<= = )require\(["']([^"']+)["']\)/g, (_, name: string) => {
      const imported = createRequire(file).resolve(name)
      if (!files.includes(imported)) files.push(imported)
      return `require(${files.indexOf(imported)})`
    })
    modules.push(`(exports) => {${linked}\n}`)
  }
  return `const modules = [${modules.join(",\n")}], loaded = []
const require = (index) => (loaded[index] ?? modules[index](loaded[index] = {}), loaded[index])
for (let index = 0; index < ${entries.length}; index++) require(index)`
}
