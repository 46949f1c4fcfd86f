// The files of the dashboard. The executable contains them. A broker that runs from the source makes them from
// src/dashboard/ when a browser asks for the first time.
import { Buffer } from "node:buffer"
import { readdir, readFile } from "node:fs/promises"
import { createRequire } from "node:module"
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

/** Joins all style sheets. The shared ones in styles/ come first, so that the sheet of a part can overrule them. */
const styleSheet = async (): Promise<Buffer> => {
  const names = (await readdir(source(""), { recursive: true })).filter((name) => name.endsWith(".css")).sort()
  const inOrder = new Set([...names.filter((name) => name.startsWith("styles")), ...names])
  return Buffer.concat(await Promise.all([...inOrder].map((name) => readFile(source(name)))))
}

/** The page loads the chart library with its first chart, as a module. */
const chartLibrary = async (): Promise<string> => {
  const file = createRequire(import.meta.url).resolve("uplot/dist/uPlot.iife.min.js")
  return `${await readFile(file, "utf8")}\nexport default uPlot`
}

export const dashboardFiles = async (): Promise<PackedFiles> =>
  typeof EMQTTD_DASHBOARD !== "undefined" ? EMQTTD_DASHBOARD : {
    "page.js": await packed(await bundleScript(source("main.tsx"))),
    "uplot.js": await packed(await chartLibrary()),
    "page.css": await packed(await styleSheet()),
    "icon.svg": await packed(await readFile(source("icon.svg")))
  }
