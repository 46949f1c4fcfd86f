// `make site`: builds the manual into dist/site, and packs it into dist/manual.pack for the broker.
// Invariant: the same sources give the same bytes, and a run with unchanged sources does nothing.
import { spawnSync } from "node:child_process"
import { createHash } from "node:crypto"
import * as fs from "node:fs"
import * as path from "node:path"
import { packManual, packName } from "../../src/manage/web/manual/manualPack.ts"
import { filesIn, root } from "./pages.ts"

export const siteFolder = path.join(root, "dist/site")
export const packFile = path.join(root, "dist", packName)

const cache = path.join(root, "node_modules/.cache")
const stampFile = path.join(root, "dist/site.sha256")

const hashOfSources = (): string => {
  const folders = ["docs", "scripts/site", "src/dashboard/state", "src/manage/web/manual"]
  const files = folders.flatMap((folder) => filesIn(path.join(root, folder)).map((name) => `${folder}/${name}`))
  const hash = createHash("sha256")
  for (const file of [...files, "src/dashboard/icon.svg", "package.json", "package-lock.json"]) {
    hash.update(`${file}\0`).update(fs.readFileSync(path.join(root, file)))
  }
  return hash.digest("hex")
}

const bun = (...args: ReadonlyArray<string>): void => {
  const program = process.versions["bun"] === undefined ? path.join(root, "node_modules/.bin/bun") : process.execPath
  const { error, status, stderr, stdout } = spawnSync(program, args, { cwd: root, encoding: "utf8" })
  if (error !== undefined) throw error
  if (status !== 0) throw new Error(`bun ${args.join(" ")}: status ${status}\n${stdout}${stderr}`)
}

/** Prints nothing. Several builds may run at once, so each has its own folder. */
export const buildSite = (): void => {
  const stamp = hashOfSources()
  const isBuilt = [stampFile, packFile, siteFolder].every((file) => fs.existsSync(file))
  if (isBuilt && fs.readFileSync(stampFile, "utf8") === stamp) return
  fs.mkdirSync(cache, { recursive: true })
  const folder = fs.mkdtempSync(path.join(cache, "site-"))
  const site = path.join(folder, "site")
  try {
    bun("scripts/site/runVitePress.ts", folder)
    for (const [name, format] of [["page", "iife"], ["ManualSearch", "esm"]]) {
      bun("build", `scripts/site/browser/${name}.ts`, "--minify", `--format=${format}`, `--outdir=${site}/assets`)
    }
    const pack = packManual(new Map(filesIn(site).map((name) => [name, fs.readFileSync(path.join(site, name))])))
    fs.rmSync(siteFolder, { recursive: true, force: true })
    fs.cpSync(site, siteFolder, { recursive: true })
    fs.writeFileSync(`${packFile}.${process.pid}`, pack)
    fs.renameSync(`${packFile}.${process.pid}`, packFile)
    fs.writeFileSync(stampFile, stamp)
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
}

if (import.meta.main) buildSite()
