// Lists the packages of package-lock.json that are part of the executable. sbom.ts and licences.ts use the list.
import * as fs from "node:fs"
import * as path from "node:path"
import { root } from "./compile.ts"
import { licenceTexts } from "./licenceTexts.ts"

export interface BundledPackage {
  readonly name: string
  readonly version: string
  /** An SPDX expression. */
  readonly license: string
  /** The hash as in package-lock.json: `sha512-` and base64. */
  readonly integrity: string
  /** Names of the packages that it depends on. */
  readonly dependencies: ReadonlyArray<string>
  readonly licenseText: string | undefined
}

interface LockedPackage {
  readonly version?: string
  readonly license?: string
  readonly integrity?: string
  readonly dev?: boolean
  readonly peer?: boolean
  readonly dependencies?: { readonly [name: string]: string }
}

const licenseTextIn = (folder: string): string | undefined => {
  if (!fs.existsSync(folder)) return undefined
  const file = fs.readdirSync(folder).toSorted().find((name) => /^(?:licen[cs]e|copying)(?:\.|$)/i.test(name))
  return file === undefined ? undefined : fs.readFileSync(path.join(folder, file), "utf8").trim()
}

/**
 * Leaves out development tools, types and peer dependencies that are not installed. It also leaves out Bun's npm package,
 * because the compiled file has Bun as its runtime.
 */
export const bundledPackages = (): ReadonlyArray<BundledPackage> => {
  const lock = JSON.parse(fs.readFileSync(path.join(root, "package-lock.json"), "utf8")) as {
    readonly packages: { readonly [folder: string]: LockedPackage }
  }
  return Object.entries(lock.packages).flatMap(([folder, locked]): ReadonlyArray<BundledPackage> => {
    const name = folder.replace(/^.*node_modules\//, "")
    const isTool = locked.dev === true || name.startsWith("@types/") || name === "bun" || name.startsWith("@oven/")
    if (folder === "" || isTool || locked.peer === true) return []
    return [{
      name,
      version: locked.version ?? "",
      license: locked.license ?? "",
      integrity: locked.integrity ?? "",
      dependencies: Object.keys(locked.dependencies ?? {}),
      licenseText: licenseTextIn(path.join(root, folder)) ?? licenceTexts.get(name)
    }]
  })
}
