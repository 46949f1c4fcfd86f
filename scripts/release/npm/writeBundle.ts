// Bundles the command, the library and the threads into JavaScript for Node.js, Bun and Deno.
// Invariant: the bundle imports no package. Only effect.js imports one, the Effect of the user's project.
import * as path from "node:path"
import { dashboardFiles } from "../../../src/manage/web/dashboard/dashboardFiles.ts"
import { buildDate } from "../buildDate.ts"
import { root } from "../compile.ts"
import { kafkaWireOnly } from "../kafkaWireOnly.ts"
import { threads } from "../threads.ts"

/** All modules stand in one folder (see src/base/platform/threads.ts). They are not minified, so stack traces can be read. */
const build = (outdir: string, entries: ReadonlyArray<string>, options: Partial<Bun.BuildConfig>) =>
  Bun.build({
    entrypoints: entries.map((entry) => path.join(root, entry)),
    outdir,
    target: "node",
    naming: { entry: "[name].js", chunk: "chunk-[hash].js" },
    ...options
  })

const importOf = (file: string): string => `import "../../packaging/npm/${file}";`

/** Keeps the broker out of effect.js, so that the two copies of Effect never meet. */
const libraryStaysApart: Bun.BunPlugin = {
  name: "the library stays apart",
  setup: (builder) =>
    void builder.onResolve({ filter: /^\.\/index\.ts$/ }, () => ({ path: "./index.js", external: true }))
}

/** Returns the names of the packages whose code is in the bundle. */
export const writeBundle = async (folder: string): Promise<ReadonlySet<string>> => {
  const { metafile } = await build(folder, ["src/main.ts", "src/library/index.ts", ...threads], {
    splitting: true, // a broker loads only the code that it needs
    define: { EMQTTD_DASHBOARD: JSON.stringify(await dashboardFiles()), EMQTTD_BUILD_DATE: String(buildDate()) },
    banner: importOf("node20.js"),
    plugins: [kafkaWireOnly],
    metafile: true
  })
  await build(folder, ["src/library/effect.ts"], {
    external: ["effect"],
    plugins: [libraryStaysApart],
    banner: importOf("checkEffect.js")
  })
  if (metafile === undefined) throw new Error("the bundler has not listed its inputs")
  const packageOf = (file: string) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []
  return new Set(Object.keys(metafile.inputs).flatMap(packageOf))
}
