// At a terminal, `emqttd ctl` asks before it deletes data. A script is not asked, and gets the same facts.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { startBroker, type StartedBroker } from "../../scripts/dashboard/startBroker.ts"
import { brokerInShell, Terminal, terminalMissing } from "../support/Terminal.ts"
import { run } from "./EmqttdProcess.ts"

describe.skipIf(terminalMissing !== undefined)("a change that deletes data, with workers", { timeout: 300_000 }, () => {
  const inFile = `[streams.file]\nfilters = ["file"]\n`
  let broker: StartedBroker
  beforeAll(async () => void (broker = await startBroker(inFile, {}, ["--workers", "2"])), 120_000)
  afterAll(() => broker.stop())

  const ctl = (line: string) => run(["ctl", ...line.split(" ")], { cwd: broker.folder })
  const inTerminal = (line: string) => new Terminal(`exec ${brokerInShell} ctl ${line}`, broker.folder)
  const publish = async (topic: string, count: number) => {
    for (let left = count; left > 0; left--) {
      const client = await broker.connect("")
      await client.publishAsync(topic, "x", { qos: 1 })
      await client.endAsync()
    }
  }

  it("asks, asks again if there is more to lose, and changes nothing without a yes", async () => {
    const { revision } = await broker.api("PATCH", "config", { set: { "streams.s.filters": "s" } })
    await publish("s", 3)
    const terminal = inTerminal("config unset streams.s")
    await terminal.shows("may delete 3 messages")
    await publish("s", 7)
    await terminal.answer("[y/N] ", "y")
    await terminal.shows("may delete 10 messages")
    await terminal.answer("[y/N] ", "")
    assert.strictEqual(await terminal.exitCode, 1, terminal.text)
    assert.strictEqual((await broker.api("GET", "config")).revision, revision)
    assert.deepInclude(
      await ctl("config unset streams.s").then(({ code, stdout }) => (
        { code, isTold: stdout.includes("may delete 10 messages") }
      )),
      { code: 0, isTold: true }
    )
  })

  it("deletes the messages of the question, and not those that came while it was open", async () => {
    await publish("file", 3)
    const terminal = inTerminal("streams clear file")
    await terminal.shows("deletes 3 messages of stream file")
    await publish("file", 7)
    await terminal.answer("[y/N] ", "y")
    await terminal.shows("deleted messages: 3")
    assert.include((await ctl("streams clear file --dry-run")).stdout, "deletes 7 messages")
  })

  it("asks before a reload, and not with --yes", async () => {
    fs.writeFileSync(path.join(broker.folder, "emqttd.toml"), `[log]\nlevel = "info"\n`)
    const terminal = inTerminal("reload")
    await terminal.shows("may delete 7 messages")
    await terminal.answer("[y/N] ", "n")
    assert.strictEqual(await terminal.exitCode, 1, terminal.text)
    const confirmed = inTerminal("reload --yes")
    await confirmed.shows("may delete 7 messages")
    assert.strictEqual(await confirmed.exitCode, 0, confirmed.text)
  })

  it("warns of the deletion of the last account", async () => {
    await broker.api("POST", "accounts", { name: "ann", password: "a long password" })
    const terminal = inTerminal("accounts delete ann")
    await terminal.shows("deletes the last account of an administrator")
    await terminal.answer("[y/N] ", "y")
    await terminal.shows("deleted: ann")
  })
})
