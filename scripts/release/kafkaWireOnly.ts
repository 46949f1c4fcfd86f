// Bundles only the wire layer of @platformatic/kafka. Its index would bring the clients, the schema registry and their
// dependencies, which need native code and files beside the bundle.
import * as fs from "node:fs"
import * as path from "node:path"

/** The build of the npm package fails if the bundle has any other. */
export const kafkaDependencies: ReadonlyArray<string> = ["@platformatic/dynamic-buffer", "@platformatic/wasm-utils"]

const wireFile = path.resolve(import.meta.dirname, "../../src/features/kafka/client/wire.ts")

/** Exports the requests that wire.ts names, and the parts below them. */
const shortIndex = (dist: string): string => {
  const names = new Set(fs.readFileSync(wireFile, "utf8").match(/\w+V\d+/g))
  const requests = ["consumer", "metadata", "producer", "security"].flatMap((group) =>
    [...fs.readFileSync(path.join(dist, "apis", group, "index.js"), "utf8").matchAll(/\* as (\w+) from "\.\/(.+)"/g)]
      .filter(([, name = ""]) => names.has(name))
      .map(([, name, file]) => `export * as ${name} from "./apis/${group}/${file}"`)
  )
  const parts = ["errors", "protocol/compression", "protocol/crc32c", "protocol/reader", "protocol/writer"]
  return [...requests, ...parts.map((part) => `export * from "./${part}.js"`)].join("\n")
}

const replacements: ReadonlyArray<readonly [RegExp, (file: string) => string]> = [
  [/@platformatic.kafka.dist.index\.js$/, (file) => shortIndex(path.dirname(file))],
  // It sets up a schema validator. The wire layer imports these two for debugging and for its own record batches.
  [
    /@platformatic.kafka.dist.utils\.js$/,
    () =>
      `const absent = () => { throw new Error("this part of @platformatic/kafka is not bundled") }
     export { absent as groupByProperty, absent as humanize }`
  ],
  // It would prefer a native add-on from the user's node_modules.
  [/@platformatic.kafka.dist.protocol.crc32c\.js$/, () => `export { crc32c } from "@platformatic/wasm-utils"`],
  // It would read the WebAssembly module from a file.
  [/@platformatic.wasm-utils.dist.index\.js$/, () => `export * from "./bundled.js"`]
]

export const kafkaWireOnly: Bun.BunPlugin = {
  name: "only the wire layer of @platformatic/kafka",
  setup: (builder) => {
    for (const [filter, contentsOf] of replacements) {
      builder.onLoad({ filter }, ({ path: file }) => ({ contents: contentsOf(file), loader: "js" }))
    }
  }
}
