// Builds the executable of the last release from this repository's history, once. Comparing each change with it, and
// not with the change before, keeps small losses from adding up.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { cacheFolder } from "../../test/support/serverProcess.ts"
import { projectRoot } from "./brokers.ts"

/** 0.5.0. Set it to the new commit after each release. */
export const lastReleaseCommit = "46495d01"
/** 0.4.0. A cluster refuses its nodes. */
const olderReleaseCommit = "963614f6"

export const lastRelease = (): string => executableOf(lastReleaseCommit)

export const olderRelease = (): string => executableOf(olderReleaseCommit)

const executableOf = (commit: string): string => {
  const program = path.join(cacheFolder(), "releases", `emqttd-${commit}`)
  if (fs.existsSync(program)) return program
  console.log(`building the release ${commit} into ${program}`)
  fs.mkdirSync(path.dirname(program), { recursive: true })
  const folder = fs.mkdtempSync(`${program}-`)
  const run = (command: string, cwd: string, ...args: ReadonlyArray<string>) =>
    execFileSync(command, args, { cwd, stdio: "inherit", env: { ...process.env, MAKEFLAGS: "" } })
  try {
    run("git", projectRoot, "archive", "--output", path.join(folder, "source.tar"), commit)
    run("tar", folder, "-xf", "source.tar")
    run("make", folder, "-s", "build")
    fs.renameSync(path.join(folder, "dist/emqttd"), program)
  } finally {
    fs.rmSync(folder, { recursive: true })
  }
  return program
}
