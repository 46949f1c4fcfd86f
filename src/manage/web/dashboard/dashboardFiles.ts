// The files of the dashboard. The executable contains them. A broker that runs from the source makes them from
// src/dashboard/ and src/features/NAME/dashboard/ when a browser asks for the first time.
import { Buffer } from "node:buffer"
import { readdir, readFile } from "node:fs/promises"
import { createRequire } from "node:module"
import { join, sep } from "node:path"
import { fileURLToPath } from "node:url"
import { bundleScript } from "../../../base/platform/bundleScript.ts"
import { gzipTightly } from "../../../base/platform/gzipTightly.ts"

/** The content of each file by its name, compressed with gzip and in base64. */
export type PackedFiles = Readonly<Record<string, string>>

/** A build defines both. The bundler copies a value to each place that names it, so the date tells whether this is one. */
declare const EMQTTD_DASHBOARD: PackedFiles
declare const EMQTTD_BUILD_DATE: number | undefined

const source = (name: string): string => fileURLToPath(new URL(`../../../dashboard/${name}`, import.meta.url))

const packed = async (content: string | Buffer<ArrayBuffer>): Promise<string> =>
  Buffer.from(await gzipTightly(content)).toString("base64")

const sourcesIn = async (folder: string, ending: string): Promise<ReadonlyArray<string>> =>
  (await readdir(source(folder), { recursive: true })).filter((name) => name.endsWith(ending)).sort()
    .map((name) => join(source(folder), name))

/** The core's parts add themselves, then each feature adds its own, and main.tsx runs last. */
const scripts = async (): Promise<PackedFiles> => {
  const parts: Array<string> = []
  for (const file of await sourcesIn("", ".tsx")) if (/^addPart\(/m.test(await readFile(file, "utf8"))) parts.push(file)
  const features = await sourcesIn("../features", join(sep, "dashboard", "pages.tsx"))
  const files = await bundleScript([...parts, ...features, source("main.tsx")])
  return Object.fromEntries(await Promise.all([...files].map(async ([name, text]) => [name, await packed(text)])))
}

/** Joins all style sheets. The shared ones in styles/ come first, so that the sheet of a part can overrule them. */
const styleSheet = async (): Promise<string> => {
  const files = [...await sourcesIn("", ".css"), ...await sourcesIn("../features", ".css")]
  const inOrder = new Set([...files.filter((file) => file.startsWith(source("styles"))), ...files])
  const sheets = await Promise.all([...inOrder].map((file) => readFile(file, "utf8")))
  // Comments and layout would count towards the size of the first view.
  return sheets.join("").replace(/\/\*[^]*?\*\//g, "").replace(/(?<=[{};,])\n\s*| (?=\{\n)/g, "").replaceAll(";}", "}")
}

/** The page loads the chart library with its first chart, as a module. */
const chartLibrary = async (): Promise<string> => {
  const file = createRequire(import.meta.url).resolve("uplot/dist/uPlot.iife.min.js")
  return `${await readFile(file, "utf8")}\nexport default uPlot`
}

export const dashboardFiles = async (): Promise<PackedFiles> =>
  typeof EMQTTD_BUILD_DATE === "number" ? EMQTTD_DASHBOARD : {
    ...await scripts(),
    "uplot.js": await packed(await chartLibrary()),
    "page.css": await packed(await styleSheet()),
    "icon.svg": await packed(await readFile(source("icon.svg")))
  }
