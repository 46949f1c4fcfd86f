// The files of the dashboard. The executable contains them. A broker that runs from the source makes them from
// src/dashboard/ and src/features/ when a browser asks for the first time.
import { Buffer } from "node:buffer"
import { readdir, readFile } from "node:fs/promises"
import { createRequire } from "node:module"
import { join } from "node:path"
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

/** The dashboard's own files, and then those of the features. */
const sourcesWith = async (ending: string): Promise<ReadonlyArray<string>> => {
  const inFolder = async (folder: string) =>
    (await readdir(source(folder), { recursive: true })).sort().map((name) => join(source(folder), name))
  return [...await inFolder(""), ...await inFolder("../features")].filter((file) => file.endsWith(ending))
}

/** Each part adds itself, so main.tsx runs last. */
const scripts = async (): Promise<PackedFiles> => {
  const parts: Array<string> = []
  for (const file of await sourcesWith(".tsx")) if (/^addPart\(/m.test(await readFile(file, "utf8"))) parts.push(file)
  const files = await bundleScript([...parts, source("main.tsx")])
  return Object.fromEntries(await Promise.all([...files].map(async ([name, text]) => [name, await packed(text)])))
}

/** Joins all style sheets. The shared ones in styles/ come first, so that the sheet of a part can overrule them. */
const styleSheet = async (): Promise<string> => {
  const files = await sourcesWith(".css")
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
