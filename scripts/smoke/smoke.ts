// The smoke test of an executable: `bun smoke.js [EMULATOR ARGUMENTS…] /path/to/emqttd`. The Makefile bundles it into
// dist/smoke.js. `BUN_BE_BUN=1 emqttd smoke.js` lets the executable test itself, so a machine needs no other program.
// Invariant: the exit code is 0 only if every step has passed. The last line is `N passed, N failed`.
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { BrokerUnderTest } from "./BrokerUnderTest.ts"
import { steps } from "./steps.ts"
import { allowCtrlC, sendCtrlC } from "./windows.ts"

/** Ends only a step that hangs. An emulator needs many seconds for each start. */
const stepMinutes = 5

const hanging = (): Promise<never> =>
  new Promise((_, reject) => setTimeout(reject, stepMinutes * 60_000, new Error(`no end after ${stepMinutes} minutes`)))

/** Stops at the first failure, and returns the number of steps that have passed. */
const runSteps = async (broker: BrokerUnderTest): Promise<number> => {
  for (const [index, [name, run]] of steps.entries()) {
    try {
      await Promise.race([run(broker), hanging()])
      console.log(`ok      ${name}`)
    } catch (error) {
      console.log(`FAILED  ${name}: ${String(error)}\nThe log of the broker:\n${broker.log}`)
      return index
    }
  }
  return steps.length
}

/** The recursive `rm` of Bun fails under Wine 8. */
const removeFolder = (folder: string): void => {
  for (const entry of fs.readdirSync(folder, { withFileTypes: true })) {
    const remove = entry.isDirectory() ? removeFolder : fs.unlinkSync
    remove(path.join(folder, entry.name))
  }
  fs.rmdirSync(folder)
}

const smoke = async (command: ReadonlyArray<string>): Promise<number> => {
  if (process.platform === "win32") allowCtrlC()
  // Paths become URLs on their way to plugins, and these characters change there.
  const broker = new BrokerUnderTest(command, fs.mkdtempSync(path.join(os.tmpdir(), "emqttd ü~")))
  const passed = await runSteps(broker)
  broker.close()
  if (passed === steps.length) removeFolder(broker.folder)
  else console.log(`The files of the broker are in ${broker.folder}`)
  console.log(`${passed} passed, ${steps.length - passed} failed`)
  return passed === steps.length ? 0 : 1
}

const words = process.argv.slice(2)
if (words[0] === "--ctrl-c") sendCtrlC(Number(words[1]))
else process.exit(await smoke(words.length > 0 ? words : [process.execPath]))
