// Writes the keys that the last release can store, from the catalog in its source. Run it after a release.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../bench/brokers.ts"
import { lastReleaseCommit } from "../bench/lastRelease.ts"

// Below dist/, the source finds this checkout's libraries.
fs.mkdirSync(join(projectRoot, "dist"), { recursive: true })
const folder = fs.mkdtempSync(join(projectRoot, "dist", "former-"))
try {
  const archive = join(folder, "source.tar")
  execFileSync("git", ["archive", "-o", archive, lastReleaseCommit, "src", "package.json"], { cwd: projectRoot })
  execFileSync("tar", ["-xf", archive], { cwd: folder })
  const { catalog }: typeof import("../../src/app/settings/catalog.ts") = await import(
    join(folder, "src/app/settings/catalog.ts")
  )
  const { settingsOf }: typeof import("../../src/config/stored/keys.ts") = await import(
    join(folder, "src/config/stored/keys.ts")
  )
  const lines = Object.entries(catalog.sections).filter(([, { isFileOnly }]) => isFileOnly !== true)
    .map(([table, section]) => [table, ...settingsOf(section).map(({ key }) => key)].join(" "))
  const file = join(projectRoot, "src/app/upgrade/formerSettings.ts")
  fs.writeFileSync(
    file,
    "// The keys that the last release can store. Each line begins with their table.\n" +
      "// scripts/release/formerSettings.ts writes this file.\n" +
      `export const formerSettings = \`${lines.join("\n")}\`\n`
  )
} finally {
  fs.rmSync(folder, { recursive: true, force: true })
}
