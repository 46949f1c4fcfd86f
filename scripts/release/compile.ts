// Compiles the broker to one executable with Bun. `make build` runs it, and release.ts uses it for all platforms.
// Invariant: the executable reads neither .env nor bunfig.toml in the folder where it starts, and its stack traces name
// lines of src/.
import { execFileSync, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { buildDate } from "./buildDate.ts"
import { threads } from "./threads.ts"

export const root = path.resolve(import.meta.dirname, "../..")

const flags = [
  "--compile",
  "--splitting", // a command loads only the code that it needs
  "--entry-naming=[name].js", // the modules of threads stand beside all others
  "--minify-syntax", // names stay, because the log names slow and hanging actors by their class
  "--minify-whitespace",
  "--sourcemap=inline",
  "--bytecode", // starts in a third of the time
  "--format=esm", // without it, an executable with bytecode fails at start
  "--no-compile-autoload-dotenv",
  "--no-compile-autoload-bunfig"
]

export interface CompileOptions {
  readonly outfile: string
  /** The platform for `bun build --target`, such as bun-linux-arm64. */
  readonly target?: string
  /** The path of the Bun executable for that platform. */
  readonly executable?: string
}

/** Do not strip the result: `strip` removes the program that Bun appended to the executable. */
export const compile = ({ executable, outfile, target }: CompileOptions): void => {
  fs.mkdirSync(path.dirname(outfile), { recursive: true })
  const dashboard = execFileSync(process.execPath, ["scripts/release/packDashboard.ts"], {
    cwd: root,
    encoding: "utf8"
  })
  const args = [
    "build",
    ...flags,
    `--define=EMQTTD_BUILD_DATE=${buildDate()}`,
    ...(target === undefined ? [] : [`--target=${target}`]),
    ...(executable === undefined ? [] : [`--compile-executable-path=${executable}`]),
    "src/main.ts",
    ...threads,
    "--outfile",
    outfile
  ]
  const define = `--define=EMQTTD_DASHBOARD=${dashboard.trim()}`
  const { status, stderr, stdout } = spawnSync(process.execPath, [...args, define], { cwd: root, encoding: "utf8" })
  if (status !== 0 || !fs.existsSync(outfile)) {
    throw new Error(`bun ${args.join(" ")}: status ${status}\n${stdout}${stderr}`)
  }
  // Bun also writes one source map for each entry point. The executable already contains them.
  for (const name of fs.readdirSync(path.dirname(outfile))) {
    if (name.endsWith(".map")) fs.rmSync(path.join(path.dirname(outfile), name))
  }
}

if (import.meta.main) {
  const outfile = path.join(root, "dist/emqttd")
  compile({ outfile })
  console.log(`dist/emqttd: ${(fs.statSync(outfile).size / 1e6).toFixed(1)} MB`)
}
