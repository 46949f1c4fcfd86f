// Lists the packages of package-lock.json that are part of the executable and of the npm package. sbom.ts and
// licences.ts use the list.
import * as fs from "node:fs"
import * as path from "node:path"
import { root } from "./compile.ts"
import { kafkaDependencies } from "./kafkaWireOnly.ts"
import { compiledIn, licenceTexts } from "./licenceTexts.ts"

/** The packages that src/ imports. package.json has them among the development tools, because no user installs them. */
export const libraries: ReadonlyArray<string> = [
  "@effect/platform-node",
  "@effect/sql-pg",
  "@exodus/bytes",
  "@msgpack/msgpack",
  "@platformatic/kafka",
  "@redis/client",
  "ajv",
  "bcryptjs",
  "cborg",
  "effect",
  "jose",
  "ldapts",
  "mqtt-packet",
  "mysql2",
  "nodemailer",
  "openid-client",
  "preact",
  "protobufjs",
  "re2js",
  "uplot"
]

/** The dependencies that remain of a library which is bundled only in part. */
const remainingDependencies: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["@platformatic/kafka", kafkaDependencies]
])

/** The pages of the manual have code of these packages, but of none that they depend on. */
export const inManual: ReadonlyArray<string> = ["minisearch", "vitepress"]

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
  readonly dependencies?: { readonly [name: string]: string }
}

const licenseTextIn = (folder: string): string | undefined => {
  if (!fs.existsSync(folder)) return undefined
  const file = fs.readdirSync(folder).toSorted().find((name) => /^(?:licen[cs]e|copying)(?:\.|$)/i.test(name))
  return file === undefined ? undefined : fs.readFileSync(path.join(folder, file), "utf8").trim()
}

type LockedPackages = { readonly [folder: string]: LockedPackage }

/** Finds the folder of a package as an import in the folder `from` would. */
const folderOf = (locked: LockedPackages, name: string, from: string): string => {
  const folder = path.posix.join(from, "node_modules", name)
  if (folder in locked) return folder
  if (from === "") throw new Error(`package-lock.json has no package ${name}`)
  return folderOf(locked, name, from.slice(0, from.lastIndexOf("node_modules/")))
}

/** The libraries and all that they depend on, without packages of types, and the packages of the manual. */
export const bundledPackages = (): ReadonlyArray<BundledPackage> => {
  const { packages } = JSON.parse(fs.readFileSync(path.join(root, "package-lock.json"), "utf8")) as {
    readonly packages: LockedPackages
  }
  const folders = new Set(libraries.map((name) => folderOf(packages, name, "")))
  const nameOf = (folder: string) => folder.replace(/^.*node_modules\//, "")
  const dependenciesOf = (folder: string) =>
    remainingDependencies.get(nameOf(folder)) ?? Object.keys(packages[folder]?.dependencies ?? {})
  for (const folder of folders) {
    for (const name of dependenciesOf(folder)) {
      if (!name.startsWith("@types/")) folders.add(folderOf(packages, name, folder))
    }
  }
  for (const name of inManual) folders.add(folderOf(packages, name, ""))
  return Object.entries(packages).filter(([folder]) => folders.has(folder)).map(([folder, locked]) => {
    const name = nameOf(folder)
    const ownText = licenseTextIn(path.join(root, folder)) ?? licenceTexts.get(name)
    return {
      name,
      version: locked.version ?? "",
      license: locked.license ?? "",
      integrity: locked.integrity ?? "",
      dependencies: inManual.includes(name) ? [] : dependenciesOf(folder),
      licenseText: ownText === undefined ? undefined : [ownText, ...compiledIn.get(name) ?? []].join("\n\n")
    }
  })
}
