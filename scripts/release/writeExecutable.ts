// Bundles the broker and appends it to Bun. compile.ts runs this program, with its options as JSON in the argument.
// Invariant: the executable reads neither .env nor bunfig.toml in the folder where it starts, and its stack traces name
// lines of src/.
import * as fs from "node:fs"
import * as path from "node:path"
import { dashboardFiles } from "../../src/manage/web/dashboard/dashboardFiles.ts"
import { packFile } from "../site/buildSite.ts"
import { buildDate } from "./buildDate.ts"
import type { CompileOptions } from "./compile.ts"
import { kafkaWireOnly } from "./kafkaWireOnly.ts"
import { threads } from "./threads.ts"
import { withBytecodeOrder } from "./bytecodeOrder.ts"

/** Doc comments that fill their lines. */
const docComments = /^[ \t]*\/\*\*(?:[^*]|\*(?!\/))*\*\/$/gm
const directives = /__PURE__|__NO_SIDE_EFFECTS__|@jsx|@license|@preserve/

const transpiler = new Bun.Transpiler()

/** Bun embeds each source file, to show the lines before a crash. The result has the same lines and columns. */
const withoutDocComments = (text: string, loader: "js" | "ts"): string => {
  const shorter = text.replace(docComments, (found) => directives.test(found) ? found : found.replace(/.+/g, ""))
  // A template literal may contain text that looks like a comment.
  const isSame = shorter === text ||
    transpiler.transformSync(shorter, loader) === transpiler.transformSync(text, loader)
  return isSame ? shorter : text
}

const dropUnused: Bun.BunPlugin = {
  name: "drop what the broker never uses",
  setup: (builder) => {
    // mysql2 needs these CAs only for `ssl: "Amazon RDS"`, and the broker always passes an object.
    builder.onLoad({ filter: /mysql2.lib.constants.ssl_profiles\.js$/ }, () => ({ contents: "", loader: "js" }))
    builder.onLoad({ filter: /\.[jt]s$/ }, ({ path: file }) => {
      const loader = file.endsWith(".ts") ? "ts" : "js"
      return { contents: withoutDocComments(fs.readFileSync(file, "utf8"), loader), loader }
    })
  }
}

const { executable, outfile, target } = JSON.parse(process.argv[2] ?? "") as CompileOptions

await withBytecodeOrder(async (bytecodeOrder) =>
  Bun.build({
    entrypoints: ["src/main.ts", ...threads, path.relative(".", packFile)],
    splitting: true, // a command loads only the code that it needs
    naming: { entry: "[name].js", asset: "[name].[ext]" }, // the modules of threads and the manual stand beside all others
    minify: { syntax: true, whitespace: true }, // names stay, because the log names slow and hanging actors by their class
    sourcemap: "inline",
    bytecode: true, // starts in less than half the time
    format: "esm", // without it, an executable with bytecode fails at start
    define: { EMQTTD_DASHBOARD: JSON.stringify(await dashboardFiles()), EMQTTD_BUILD_DATE: String(buildDate()) },
    plugins: [kafkaWireOnly, dropUnused],
    compile: {
      outfile,
      bytecodeOrder,
      autoloadDotenv: false,
      autoloadBunfig: false,
      ...target === undefined ? {} : { target: target as Bun.Build.CompileTarget },
      ...executable === undefined ? {} : { executablePath: executable }
    }
  })
)
