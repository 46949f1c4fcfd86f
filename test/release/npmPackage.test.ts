// The package as npm installs it: from the file that `npm pack` makes, and from a git repository. Both give a command that runs the broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { projectRoot } from "../support/brokerCommand.ts"
import { freePort } from "../support/freePort.ts"

let folder = ""
/** A project of a user. The libraries have 300 MB, so they are installed once. */
let project = ""
beforeAll(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-npm-"))
  project = path.join(folder, "project")
  fs.mkdirSync(project)
  fs.writeFileSync(path.join(project, "package.json"), "{}")
})
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

const run = (cwd: string, command: string, ...args: ReadonlyArray<string>): string => {
  const { status, stderr, stdout } = spawnSync(command, args, { cwd, encoding: "utf8" })
  assert.strictEqual(status, 0, `${command} ${args.join(" ")}\n${stdout}${stderr}`)
  return stdout
}

/** Install scripts stay off, as many users have it: the package must find Bun without them. */
const install = (source: string): void => {
  run(project, "npm", "install", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund", source)
}
const source = (): string => JSON.parse(fs.readFileSync(path.join(project, "package.json"), "utf8")).dependencies.emqttd

const { version } = JSON.parse(fs.readFileSync(path.join(projectRoot, "package.json"), "utf8"))

// npm and the installed command do not depend on the runtime of the tests, so one of them is enough.
const isDeno = process.versions["deno"] !== undefined
// On a busy machine, npm may need minutes for the libraries.
describe.skipIf(isDeno)("the npm package", { timeout: 600_000 }, () => {
  it("has the broker and no tests, and its command starts a broker that SIGTERM stops", async () => {
    const packed = run(projectRoot, "npm", "pack", "--silent", "--pack-destination", folder).trim()
    const files = run(folder, "tar", "-tzf", packed).split("\n")
    assert.include(files, "package/src/main.ts")
    assert.deepStrictEqual(files.filter((file) => /\.test\.ts$|^package\/(?:test|scripts|docs)\//.test(file)), [])

    install(path.join(folder, packed))
    assert.strictEqual(run(project, "npx", "--no-install", "emqttd", "--version").trim(), `emqttd ${version}`)

    // The package has the types of plugins. The compiler fails if the wrong line is not an error.
    const plugin = [
      'import type { Plugin } from "emqttd"',
      "export default { api: 1, hooks: {} } satisfies Plugin",
      "// @ts-expect-error",
      "export const wrong: Plugin = { api: 2, hooks: {} }"
    ]
    fs.writeFileSync(path.join(project, "plugin.mts"), plugin.join("\n"))
    run(project, path.join(projectRoot, "node_modules/.bin/tsc"), "--noEmit", "--module", "nodenext", "plugin.mts")

    const options = ["--port", String(await freePort()), "--host", "127.0.0.1", "--data", path.join(project, "data")]
    const broker = spawn(path.join(project, "node_modules/.bin/emqttd"), options, { stdio: ["ignore", "pipe", "pipe"] })
    const ended = new Promise((resolve) => broker.once("exit", (code, signal) => resolve(code ?? signal)))
    let log = ""
    const ready = new Promise<void>((resolve) => {
      for (const output of [broker.stdout, broker.stderr]) {
        output.on("data", (part) => {
          log += String(part)
          if (log.includes("is ready")) resolve()
        })
      }
    })
    await Promise.race([ready, ended])
    broker.kill("SIGTERM")
    assert.strictEqual(await ended, 0, log)
    assert.include(log, "is ready")
  })

  it("can be installed from a git repository", () => {
    const repository = path.join(folder, "repository")
    const files = run(projectRoot, "git", "ls-files", "src", "etc", "packaging", "package.json", "README.md", "LICENSE")
    for (const file of files.split("\n").filter((name) => fs.existsSync(path.join(projectRoot, name)) && name !== "")) {
      fs.cpSync(path.join(projectRoot, file), path.join(repository, file))
    }
    run(repository, "git", "init", "--quiet")
    run(repository, "git", "add", ".")
    run(repository, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--quiet", "-m", "test")
    install(`git+file://${repository}`)
    assert.match(source(), /^git\+file:/)
    assert.strictEqual(run(project, "npx", "--no-install", "emqttd", "--version").trim(), `emqttd ${version}`)
  })
})
