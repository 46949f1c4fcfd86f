// `emqttd init` offers a channel, and `emqttd ctl status` says when there is none.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"
import { freePort } from "../../../support/freePort.ts"
import { brokerInShell, Terminal, terminalMissing } from "../../../support/Terminal.ts"
import { openInbox } from "./Inbox.ts"

const nobodyIsTold = /^channels +none, so nobody is told about alerts\. Add one: emqttd ctl channels add/m

const untilTheChannel = async () => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-init-"))
  const flags =
    `--no-tls --generate --port ${await freePort()} --set listeners.ws.enabled=false --set http.enabled=false`
  const terminal = new Terminal(`exec ${brokerInShell} init ${flags}`, cwd)
  onTestFinished(() => fs.rmSync(cwd, { recursive: true }))
  onTestFinished(async () => void await terminal.interrupt())
  await terminal.answer("Name of the first user", "ann")
  await terminal.answer("Name of the account", "none")
  const start = async () => {
    assert.strictEqual(await terminal.exitCode, 0, terminal.text)
    const broker = new EmqttdProcess([], { cwd })
    onTestFinished(async () => void await broker.kill())
    await broker.told(/is ready/)
    return async (...words: ReadonlyArray<string>) => (await run(["ctl", ...words], { cwd })).stdout
  }
  return { terminal, start }
}

it.skipIf(terminalMissing !== undefined)("stores the channel whose test has arrived, and no other", async () => {
  const [inbox, broken] = [await openInbox(), await openInbox()]
  broken.status = 404
  const { start, terminal } = await untilTheChannel()
  await terminal.answer("Type of the channel", "pigeon")
  await terminal.shows("Expected one of: email, webhook")
  await terminal.answer("Type of the channel", "slack")
  await terminal.answer("URL", "no address")
  await terminal.shows("is not stored: channels.slack.url")
  await terminal.answer("Type of the channel", "ntfy")
  await terminal.answer("URL of the topic [https://ntfy.sh/emqttd-", `${broken.url}topic`)
  await terminal.shows("The test has failed")
  await terminal.answer("Type of the channel", "Webhook")
  await terminal.answer("URL", inbox.url)
  const ctl = await start()
  assert.deepStrictEqual([broken.attempts, inbox.received.length], [1, 1])
  assert.match(terminal.text, /^channels +webhook\r$/m)
  const { channels } = JSON.parse(await ctl("channels", "list", "--json"))
  assert.deepStrictEqual(channels.map(({ name }: { name: string }) => name), ["webhook"])
  assert.notMatch(await ctl("status"), /nobody is told/)
  await ctl("channels", "remove", "webhook")
  assert.match(await ctl("status"), nobodyIsTold)
})

it.skipIf(terminalMissing !== undefined)("says that nobody is told if the person wants no channel", async () => {
  const { start, terminal } = await untilTheChannel()
  await terminal.answer("Type of the channel", "")
  const ctl = await start()
  assert.match(terminal.text, nobodyIsTold)
  assert.match(await ctl("status"), nobodyIsTold)
})
