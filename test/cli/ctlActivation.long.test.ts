// Users and access rules take effect after one confirmation, and never without one.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { startBroker, type StartedBroker } from "../../scripts/dashboard/startBroker.ts"
import { brokerInShell, Terminal, terminalMissing } from "../support/Terminal.ts"
import { run } from "./EmqttdProcess.ts"

describe.skipIf(terminalMissing !== undefined)("a new user or access rule", () => {
  let broker: StartedBroker
  beforeAll(async () => void (broker = await startBroker(`[authorization]\nsources = ["default"]\n`)))
  afterAll(() => broker.stop())

  const ctl = (line: string) => run(["ctl", ...line.split(" ")], { cwd: broker.folder, input: "secret\n" })
  const inTerminal = (line: string) => new Terminal(`exec ${brokerInShell} ctl ${line}`, broker.folder)
  const getsIn = (username: string, password: string) =>
    broker.connect(`${username}-${password}`, { username, password }).then(() => true, () => false)

  it("changes nobody's access if a script adds it", async () => {
    assert.include((await ctl("users add ann")).stderr, "run: emqttd ctl users enable")
    await broker.api("POST", "users", { name: "bob", password: "secret" })
    await broker.api("POST", "rules", { rule: { effect: "deny", topics: ["vault/#"] } })
    const { code, stderr } = await ctl("users enable")
    assert.strictEqual(code, 2)
    assert.match(stderr, /add --yes[^]*"ann" and "bob" can log in[^]*users set NAME --disabled no/)
    assert.strictEqual((await broker.api("GET", "config")).revision, 0)
    assert.isTrue(await getsIn("stranger", "any"))
  })

  it("leads to one question in a terminal, and only a yes changes the settings", async () => {
    for (const [name, answer, isStrangerIn] of [["cy", "", true], ["di", "y", false]] as const) {
      const terminal = inTerminal(`users add ${name}`)
      await terminal.givePassword("secret")
      await terminal.shows("Clients with another user name or a wrong password are refused.")
      await terminal.shows("disconnects 1 client that may not connect any more")
      await terminal.answer("[y/N] ", answer)
      assert.strictEqual(await terminal.exitCode, 0, terminal.text)
      assert.strictEqual(await getsIn("stranger", "any"), isStrangerIn)
    }
    assert.deepStrictEqual([await getsIn("di", "secret"), await getsIn("di", "wrong")], [true, false])
    assert.isFalse(await broker.connect("local").then(() => true, () => false))
  })

  it("names the location if the file sets the key, and takes effect once the key is free", async () => {
    const { code, stderr } = await ctl("acl enable --yes")
    assert.strictEqual(code, 1)
    assert.include(stderr, "authorization.sources is set by emqttd.toml:2")
    assert.include(stderr, `sources = [{ type = "built_in" }, { type = "default" }]`)
    fs.writeFileSync(path.join(broker.folder, "emqttd.toml"), `[log]\nlevel = "info"\n`)
    await broker.api("POST", "reload")
    const added = await ctl("acl add allow pubsub open/# --enable")
    assert.deepInclude(added, { code: 0, stdout: "added: rule 2\n" })
    assert.include(added.stderr, "asks the 2 access rules of its store first")
    const client = await broker.connect("thief", { username: "di", password: "secret" })
    assert.strictEqual(await client.publishAsync("vault/door", "", { qos: 1 }).catch(({ code }) => code), 0x87)
  })
})
