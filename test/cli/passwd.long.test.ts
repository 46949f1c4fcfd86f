import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { verifyPassword } from "../../src/access/authentication/passwords/verifyPassword.ts"
import { parsePasswordFile } from "../support/parseAccessFiles.ts"
import { run } from "./EmqttdProcess.ts"

let directory = ""
beforeAll(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-passwd-"))
})
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

const passwd = (args: ReadonlyArray<string>, input?: string | Buffer) =>
  run(["passwd", ...args], { cwd: directory, ...input === undefined ? {} : { input } })
const isRoot = process.getuid?.() === 0
const at = (name: string): string => path.join(directory, name)
const usersOf = (name: string) => {
  const { errors, users } = parsePasswordFile(fs.readFileSync(at(name), "utf8"))
  assert.deepStrictEqual(errors, [])
  return users
}
const fits = async (file: string, user: string, password: string): Promise<boolean> => {
  const entry = usersOf(file).get(user)
  return entry !== undefined && await Effect.runPromise(verifyPassword(entry.hash, new TextEncoder().encode(password)))
}
const mosquittoPasswd = spawnSync("mosquitto_passwd", ["--help"]).error === undefined

describe("emqttd passwd", () => {
  it("makes the file, for its owner alone, with a password of standard input", async () => {
    const { code, stderr, stdout } = await passwd(["one", "ann"], "open sesame\nnot this\n")
    assert.deepStrictEqual([code, stderr, stdout], [0, "", "added ann to the new file one\n"])
    assert.isTrue(await fits("one", "ann", "open sesame"))
    assert.strictEqual(fs.statSync(at("one")).mode & 0o777, 0o600)
    assert.deepStrictEqual(fs.readdirSync(directory).filter((name) => name.startsWith("one")), ["one"])
    assert.notInclude(fs.readFileSync(at("one"), "utf8"), "sesame")
  })

  it("changes one user and leaves the rest of the file as it is", async () => {
    fs.writeFileSync(at("two"), "# ours\n", { mode: 0o644 })
    await passwd(["-b", "two", "ann", "1"])
    await passwd(["--superuser", "-b", "two", "bob", "2"])
    const bob = fs.readFileSync(at("two"), "utf8").split("\n")[2] ?? ""
    const { stdout } = await passwd(["--algorithm", "scrypt", "-b", "two", "ann", "3"])
    assert.strictEqual(stdout, "changed the password of ann in two\n")
    const lines = fs.readFileSync(at("two"), "utf8").split("\n")
    assert.deepStrictEqual([lines[0], lines[2], lines[3]], ["# ours", bob, ""])
    assert.isTrue(usersOf("two").get("bob")?.superuser)
    assert.deepStrictEqual([await fits("two", "ann", "3"), await fits("two", "ann", "1")], [true, false])
    const removed = await passwd(["-D", "two", "ann"])
    assert.deepStrictEqual([removed.code, removed.stdout], [0, "deleted ann from two\n"])
    assert.deepStrictEqual([...usersOf("two").keys()], ["bob"])
  })

  it("generates passwords with a fast hash, for one user or for each line of standard input", async () => {
    const one = await passwd(["--generate", "--algorithm", "mosquitto", "fleet", "ann"])
    assert.isTrue(await fits("fleet", "ann", one.stdout.trim().slice("ann:".length)))
    assert.match(fs.readFileSync(at("fleet"), "utf8"), /^ann:\$7\$1\$/)
    const { stderr, stdout } = await passwd(["--generate", "fleet", "-"], "bob\nann\ncyd\n")
    assert.include(stderr, "added 2 of 3 users to fleet, and changed the password of 1 of 3 users")
    assert.deepStrictEqual([...usersOf("fleet").keys()], ["ann", "bob", "cyd"])
    for (const [user = "", password = ""] of stdout.trim().split("\n").map((line) => line.split(":"))) {
      assert.isTrue(await fits("fleet", user, password))
      assert.notInclude(fs.readFileSync(at("fleet"), "utf8") + stderr, password)
    }
  })

  it("gives no fast hash to a chosen password", async () => {
    const refused = await Promise.all([
      passwd(["--generate", "-b", "never", "ann", "chosen"]),
      passwd(["--iterations", "1", "-b", "never", "ann", "chosen"]),
      passwd(["--generate", "never", "-"], "ann:chosen\n")
    ])
    assert.deepStrictEqual([refused.map(({ code }) => code), fs.existsSync(at("never"))], [[2, 2, 2], false])
  })

  it("loses no user when several commands change the file at the same time", async () => {
    const names = ["ann", "bob", "cyd"]
    const ended = await Promise.all(names.map((name) => passwd(["--iterations", "600000", "-b", "busy", name, "1"])))
    const added = names.filter((_, index) => ended[index]?.code === 0)
    assert.deepStrictEqual([...usersOf("busy").keys()].toSorted(), added)
  })

  it("refuses a password in another encoding", async () => {
    for (const input of [Buffer.from("tür\n", "latin1"), Buffer.from("\uFEFFdoor\n", "utf16le")]) {
      const { code, stderr } = await passwd(["encoded", "ann"], input)
      assert.deepStrictEqual([code, stderr], [2, "emqttd: the password is not in UTF-8. Nothing was changed.\n"])
    }
  })

  it("keeps the file's owner, group and mode, so that the service can read it", async () => {
    fs.writeFileSync(at("kept"), "")
    fs.chmodSync(at("kept"), 0o640)
    if (isRoot) fs.chownSync(at("kept"), 0, 121)
    assert.strictEqual((await passwd(["-b", "kept", "ann", "1"])).code, 0)
    const { gid, mode } = fs.statSync(at("kept"))
    assert.deepStrictEqual([mode & 0o777, gid], [0o640, isRoot ? 121 : process.getgid?.()])
  })

  it("lets the group of the directory read a new file, where the directory gives its group to files", async () => {
    fs.mkdirSync(at("etc"))
    if (isRoot) fs.chownSync(at("etc"), 0, 121)
    fs.chmodSync(at("etc"), 0o2755)
    assert.strictEqual((await passwd(["-b", "etc/users", "ann", "1"])).code, 0)
    const { gid, mode } = fs.statSync(at("etc/users"))
    assert.deepStrictEqual([mode & 0o777, gid], [0o640, isRoot ? 121 : process.getgid?.()])
  })

  it("writes through a link, which stays one", async () => {
    fs.writeFileSync(at("real"), "")
    fs.symlinkSync("real", at("link"))
    assert.strictEqual((await passwd(["-b", "link", "ann", "1"])).code, 0)
    assert.isTrue(fs.lstatSync(at("link")).isSymbolicLink())
    assert.isTrue(await fits("real", "ann", "1"))
  })

  const bad: ReadonlyArray<
    readonly [args: ReadonlyArray<string>, input: string | undefined, code: number, line: string]
  > = [
    [["-D", "none", "ann"], undefined, 1, `emqttd: none has no user "ann"`],
    [["none", "a:b"], "x\n", 2, `emqttd: a user name cannot contain ":"`],
    [["none", ""], "x\n", 2, "emqttd: an empty user name"],
    [
      ["none", "ann", "secret"],
      undefined,
      2,
      "emqttd: a password on the command line needs -b. Other users of this machine can see it there."
    ],
    [["-b", "none", "ann"], undefined, 2, "emqttd: -b needs a password after the user"],
    [["none", "ann"], "", 2, "emqttd: the password is missing. Type it, or send it to standard input."],
    [["none", "ann"], "\n", 2, "emqttd: the password is empty"],
    [["--iterations", "5", "none", "ann"], "x", 2, "emqttd: --iterations: expected a number from 1,000 to 10,000,000"],
    [["nowhere/none", "ann"], "x", 74, "emqttd: cannot write nowhere/none: no such file or directory"],
    [["broken", "ann"], "x", 78, "emqttd: broken:2: expected a line USER:HASH, as emqttd passwd writes it"],
    [["held", "ann"], "x", 74, `emqttd: cannot write held`]
  ]
  it.each(bad)("%j: exit %s", async (args, input, code, line) => {
    fs.writeFileSync(at("broken"), "# ours\nann:plain\n")
    fs.rmSync(at("held.new"), { force: true })
    fs.writeFileSync(at("held.new"), "")
    const ended = await passwd(args, input)
    assert.strictEqual(ended.code, code, ended.stderr)
    if (args[0] === "held") assert.include(ended.stderr, "held.new exists: another emqttd passwd is running")
    else assert.strictEqual(ended.stderr, `${line}\n`)
    assert.isFalse(fs.existsSync(at("none")))
    assert.strictEqual(fs.readFileSync(at("broken"), "utf8"), "# ours\nann:plain\n")
  })

  it("and mosquitto_passwd change the same file", async (context) => {
    if (!mosquittoPasswd) return context.skip("mosquitto_passwd is not installed (apt-get install mosquitto)")
    await passwd(["--algorithm", "mosquitto", "-b", "both", "ann", "1"])
    const theirs = spawnSync("mosquitto_passwd", ["-b", "both", "bob", "2"], { cwd: directory, encoding: "utf8" })
    assert.strictEqual(theirs.status, 0, theirs.stderr)
    await passwd(["-b", "both", "cyd", "3"])
    assert.deepStrictEqual([...usersOf("both").keys()], ["ann", "bob", "cyd"])
    assert.isTrue(await fits("both", "ann", "1"))
    assert.isTrue(await fits("both", "bob", "2"))
    assert.isTrue(await fits("both", "cyd", "3"))
  })
})
