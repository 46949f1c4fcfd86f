// The first steps of the README work as they stand there: in an empty folder, and in a terminal.
// Invariant: the broker listens only on this machine and on free ports. So the test's `emqttd` adds them to the commands.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { projectRoot } from "../../support/brokerCommand.ts"
import { freePort } from "../../support/freePort.ts"
import { brokerInShell, Terminal, terminalMissing } from "../../support/Terminal.ts"

const section = /^## First steps\n(.*?)^## /ms.exec(fs.readFileSync(path.join(projectRoot, "README.md"), "utf8"))?.[1]
const steps = [...(section ?? "").matchAll(/```sh\n(.*?)\n *```/gs)]
  .flatMap(([, block = ""]) => block.split("\n"))
  .map((line) => {
    const [command = "", comment = ""] = line.trim().split(/\s+# /)
    return { command, comment }
  })

const emqttdOn = (port: number): string => `
emqttd() {
  case "$1 $*" in
    init*) set -- "$@" --host 127.0.0.1 --port ${port} --set listeners.tls.port=${port + 1} \\
      --set listeners.tls.address=127.0.0.1 --set listeners.ws.enabled=false --set http.port=${port + 2} ;;
    [ps]ub*" -p 8883 "*) set -- "\${@/#8883/${port + 1}}" ;;
    [ps]ub*) set -- "$@" -p ${port} ;;
  esac
  exec ${brokerInShell} "$@"
}`

it.skipIf(terminalMissing !== undefined)("the first steps of the README work as they are written", async () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-first-steps-"))
  const emqttd = emqttdOn(await freePort(3))
  const terminals: Array<Terminal> = []
  onTestFinished(async () => {
    await Promise.all(terminals.map((terminal) => terminal.interrupt()))
    fs.rmSync(folder, { recursive: true })
  })
  const type = (command: string): Terminal => {
    const terminal = new Terminal(`${emqttd}\n${command}`, folder)
    terminals.push(terminal)
    return terminal
  }
  const startBroker = async (): Promise<Terminal> => {
    const terminal = type("emqttd")
    await terminal.shows("/login?token=")
    return terminal
  }
  let broker: Terminal | undefined
  assert.isAbove(steps.length, 6)
  for (const { command, comment } of steps) {
    assert.match(command, /^emqttd(?: (?:init|ctl|pub|sub)\b(?!.* -h | -p (?!8883))|$)/, "the test cannot run this")
    if (command === "emqttd") {
      broker = await startBroker()
      continue
    }
    const terminal = type(command)
    if (command === "emqttd init") {
      await terminal.answer("Name of the first user", "ann")
      await terminal.givePassword("PASSWORD")
      await terminal.answer("Press Enter", "no good:name")
      await terminal.shows('got "good:name"')
      await terminal.answer("Press Enter", "")
      await terminal.answer("Name of the account", "")
      await terminal.givePassword("short")
      await terminal.shows("at least 8 characters")
      await terminal.givePassword("for the dashboard")
      await terminal.answer("Type of the channel", "")
      await terminal.shows("admin (logs in to the dashboard)")
    } else if (comment.includes("Enter generates")) {
      await terminal.answer("Password for ", "")
      await terminal.shows("boiler:")
    }
    assert.strictEqual(await terminal.exitCode, 0, `${command}\n${terminal.text}`)
    assert.notMatch(terminal.text, /no effect|not ask|To do/, command)
    if (comment.startsWith("prints: ")) assert.strictEqual(terminal.text.trim(), comment.slice("prints: ".length))
    if (comment.includes("restart the broker")) {
      await broker?.interrupt()
      broker = await startBroker()
    }
  }
})
