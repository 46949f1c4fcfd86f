// The files of the dashboard. The executable contains them. A broker that runs from the source makes them from
// src/dashboard/ and src/manage/ when a browser asks for the first time.
import { Buffer } from "node:buffer"
import { readdir, readFile } from "node:fs/promises"
import { createRequire } from "node:module"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { gzip } from "node:zlib"
import { bundleScript } from "../../platform/bundleScript.ts"

/** The content of each file by its name, compressed with gzip and in base64. */
export type PackedFiles = Readonly<Record<string, string>>

/** scripts/release/compile.ts defines it. */
declare const EMQTTD_DASHBOARD: PackedFiles | undefined

const source = (name: string): string => fileURLToPath(new URL(`../../dashboard/${name}`, import.meta.url))

const packed = async (content: string | Buffer): Promise<string> =>
  Buffer.from(await promisify(gzip)(content, { level: 9 })).toString("base64")

/** The dashboard's own files, and then those of the resources. */
const sourcesWith = async (ending: string): Promise<ReadonlyArray<string>> => {
  const inFolder = async (folder: string) =>
    (await readdir(source(folder), { recursive: true })).sort().map((name) => join(source(folder), name))
  return [...await inFolder(""), ...await inFolder("../manage")].filter((file) => file.endsWith(ending))
}

/** Each part adds itself, so main.tsx runs last. */
const script = async (main = source("main.tsx")): Promise<string> =>
  bundleScript([...(await sourcesWith(".tsx")).filter((file) => file !== main), main])

/** Joins all style sheets. The shared ones in styles/ come first, so that the sheet of a part can overrule them. */
const styleSheet = async (): Promise<Buffer> => {
  const files = await sourcesWith(".css")
  const inOrder = new Set([...files.filter((file) => file.startsWith(source("styles"))), ...files])
  return Buffer.concat(await Promise.all([...inOrder].map((file) => readFile(file))))
}

/** The page loads the chart library with its first chart, as a module. */
const chartLibrary = async (): Promise<string> => {
  const file = createRequire(import.meta.url).resolve("uplot/dist/uPlot.iife.min.js")
  return `${await readFile(file, "utf8")}\nexport default uPlot`
}

export const dashboardFiles = async (): Promise<PackedFiles> =>
  typeof EMQTTD_DASHBOARD !== "undefined" ? EMQTTD_DASHBOARD : {
    "page.js": await packed(await script()),
    "uplot.js": await packed(await chartLibrary()),
    "page.css": await packed(await styleSheet()),
    "icon.svg": await packed(await readFile(source("icon.svg")))
  }
