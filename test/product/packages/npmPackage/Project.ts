// A project of a user in a temporary folder, into which npm installs the package.
import { assert } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"

/** Returns the output of a command that must succeed. */
export const run = (cwd: string, command: string, ...args: ReadonlyArray<string>): string => {
  const { status, stderr, stdout } = spawnSync(command, args, { cwd, encoding: "utf8" })
  assert.strictEqual(status, 0, `${command} ${args.join(" ")}\n${stdout}${stderr}`)
  return stdout
}

/** A later version than ours. With it, a package that depended on Effect could not use PostgreSQL. */
export const otherEffect = "4.2.1"

export class Project {
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
    this.write("package.json", JSON.stringify({ type: "module", dependencies: { effect: otherEffect } }))
  }

  path(file: string): string {
    return path.join(this.folder, file)
  }

  /** Returns the path of the file. */
  write(file: string, text: string): string {
    fs.mkdirSync(path.dirname(this.path(file)), { recursive: true })
    fs.writeFileSync(this.path(file), text)
    return this.path(file)
  }

  install(...args: ReadonlyArray<string>): void {
    run(this.folder, "npm", "install", "--prefer-offline", "--no-audit", "--no-fund", ...args)
  }

  /** The names of the installed packages. */
  get packages(): ReadonlyArray<string> {
    const { packages } = JSON.parse(fs.readFileSync(this.path("node_modules/.package-lock.json"), "utf8"))
    return Object.keys(packages).map((folder) => folder.replace("node_modules/", ""))
  }
}
