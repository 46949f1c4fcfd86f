// Makes the file of the npm package, for a release.
import { execFileSync } from "node:child_process"
import * as path from "node:path"
import { root } from "../compile.ts"

/** Builds the package, packs it into the folder, and returns the path of the file. */
export const packNpmPackage = (folder: string): string => {
  const args = ["pack", "--ignore-scripts=false", "--foreground-scripts=false", "--pack-destination", folder]
  return path.join(folder, execFileSync("npm", args, { cwd: root, encoding: "utf8" }).trim())
}
