// Finds the Bun that npm has installed with this package.
import { existsSync, readdirSync, statSync } from "node:fs"
import { createRequire } from "node:module"
import path from "node:path"

/** Package managers that run no install scripts leave a small text in the place of the program. */
const isProgram = (file) => existsSync(file) && statSync(file).size > 1_000_000

/** The program stands in the package `bun`, or, without its install script, in the package of this platform. */
const programsOf = (folder) => [
  path.join(folder, "bin", "bun.exe"),
  ...[path.join(folder, "..", "@oven"), path.join(folder, "node_modules", "@oven")]
    .filter((platforms) => existsSync(platforms))
    .flatMap((platforms) => readdirSync(platforms).map((name) => path.join(platforms, name, "bin")))
    .flatMap((bin) => [path.join(bin, "bun"), path.join(bin, "bun.exe")])
]

/** Returns the path of the program, or undefined if it is not installed. */
export const findBun = () => {
  try {
    return programsOf(path.dirname(createRequire(import.meta.url).resolve("bun/package.json"))).find(isProgram)
  } catch (error) {
    if (error.code === "MODULE_NOT_FOUND") return undefined
    throw error
  }
}
