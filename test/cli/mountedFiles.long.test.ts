// The files of a container: mounted one by one, in read-only directories, on small disks.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { skipUnless } from "../support/applicable.ts"
import { run } from "./EmqttdProcess.ts"

let directory = ""
const at = (name: string): string => path.join(directory, name)
const read = (name: string): string => fs.readFileSync(at(name), "utf8")
const canMount = spawnSync("unshare", ["--mount", "mount", "-t", "tmpfs", "tmpfs", os.tmpdir()]).status === 0

beforeEach((context) => {
  skipUnless(context, canMount, "needs the right to mount")
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-mounted-"))
  fs.mkdirSync(at("etc"))
  fs.mkdirSync(at("tmp"))
})
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }))

/** Runs the script in a mount namespace of its own. `"$@"` is the program. */
const within = (script: string, args: ReadonlyArray<string>) =>
  run(args, {
    cwd: directory,
    environment: { TMPDIR: at("tmp") },
    within: ["unshare", "--mount", "sh", "-ec", script, "sh"]
  })

describe("emqttd passwd on a mounted file", () => {
  const add = ["passwd", "--generate", "etc/users", "ann"]

  it.each([["writable", ""], ["read-only", "mount -o bind,ro etc etc;"]])("in a %s directory", async (_, first) => {
    fs.writeFileSync(at("etc/users"), "")
    fs.writeFileSync(at("users"), "# ours\n", { mode: 0o604 })
    const script = `${first} mount --bind users etc/users; "$@"`
    assert.strictEqual((await within(script, add)).code, 0)
    assert.match(read("users"), /^# ours\nann:\S+\n$/)
    assert.strictEqual((await within(script, ["passwd", "-D", "etc/users", "ann"])).code, 0)
    assert.strictEqual(read("users"), "# ours\n")
    assert.strictEqual(fs.statSync(at("users")).mode & 0o777, 0o604)
    assert.isEmpty([...fs.readdirSync(at("etc")), ...fs.readdirSync(at("tmp"))].filter((one) => one.endsWith(".new")))
  })

  it("changes nothing if its disk is full", async () => {
    const text = `${"#".repeat(65_520)}\n`
    fs.writeFileSync(at("etc/users"), text)
    const { code, stderr, stdout } = await within(
      `mkdir disk; mount -t tmpfs -o size=64k tmpfs disk; cp etc/users disk; mount --bind disk/users etc/users
      trap 'cp disk/users after' EXIT; "$@"`,
      add
    )
    assert.deepStrictEqual([code, stdout], [74, ""])
    assert.include(stderr, "no space left on the device")
    assert.strictEqual(read("after"), text)
  })
})

describe("a config file in the working directory", () => {
  // An overlay leaves the machine's /etc as it is.
  const system = `mount -t tmpfs tmpfs tmp; mkdir -p tmp/up/emqttd/conf.d tmp/work; echo > tmp/up/emqttd/conf.d/a.toml
    mount -t overlay -o lowerdir=/etc,upperdir=tmp/up,workdir=tmp/work overlay /etc || exit 99;`

  it("warns if it hides the settings in /etc/emqttd", async (context) => {
    const alone = await within(`${system} "$@"`, ["check"])
    skipUnless(context, alone.code !== 99, "needs overlayfs")
    assert.include(alone.stdout, "/etc/emqttd/conf.d/a.toml")
    fs.writeFileSync(at("emqttd.toml"), "")
    const { stderr, stdout } = await within(`${system} echo > /etc/emqttd/emqttd.toml; "$@"`, ["check"])
    assert.strictEqual(stdout, "ok: emqttd.toml\n")
    assert.match(
      stderr,
      /mounted-\w+\/emqttd.toml in the working directory is read instead of \/etc\/emqttd\/emqttd.toml, /
    )
  })

  it("is not looked for if the directory is closed", async () => {
    const dataDir = `${directory}-data`
    fs.writeFileSync(at("emqttd.toml"), "broken")
    fs.chmodSync(directory, 0)
    const { code, stderr } = await run(["check", "--data", dataDir], { cwd: directory, unprivileged: true })
    assert.strictEqual(code, 0, stderr)
  })
})
