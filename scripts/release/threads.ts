// Modules that run in their own thread need their own entry point in each bundle (see src/base/platform/threads.ts).
// Their names end in `Thread.ts`, except for the writer of the store.
import * as fs from "node:fs"
import * as path from "node:path"

const sources = fs.readdirSync(path.resolve(import.meta.dirname, "../../src"), { recursive: true, encoding: "utf8" })

export const threads = [
  "src/store/sqlite/writer.ts",
  ...sources.filter((file) => file.endsWith("Thread.ts")).map((file) => `src/${file.replaceAll(path.sep, "/")}`).sort()
]
