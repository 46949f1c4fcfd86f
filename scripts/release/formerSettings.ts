// Writes the keys of the last release's settings, from its reference. Run it after a release.
import { execFileSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../bench/brokers.ts"
import { lastReleaseCommit } from "../bench/lastRelease.ts"

const reference = execFileSync("git", ["show", `${lastReleaseCommit}:docs/reference/settings.md`], {
  cwd: projectRoot,
  encoding: "utf8"
})
const byTable = Map.groupBy(reference.matchAll(/^### (\w+)\.(\S+)$/gm), ([, table]) => table)
const keys = Array.from(byTable, ([table, found]) => [table, found.map(([, , key]) => key).join(" ")])
writeFileSync(
  join(projectRoot, "src/app/upgrade/formerSettings.json"),
  `${JSON.stringify(Object.fromEntries(keys), null, 2)}\n`
)
