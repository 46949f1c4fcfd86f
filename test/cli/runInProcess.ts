// Runs a command of emqttd in the process of the test, which costs far less than `run`. Use `run` for a command that
// needs standard input, signals, its own environment or working directory, or that prints a stream.
// Invariant: one command runs at a time, because it borrows `process.argv` and `console`.
import { Cause, Console, Effect, Exit } from "effect"
import { format } from "node:util"
import { ExitWith } from "../../src/base/terminal/Exit.ts"
import type { Ended } from "./EmqttdProcess.ts"

let previous: Promise<unknown> = Promise.resolve()

const execute = async (args: ReadonlyArray<string>): Promise<Ended> => {
  const { main } = await import("../../src/cli/Emqttd.ts")
  const printed = { stdout: "", stderr: "" }
  const { argv } = process
  const { error, log } = console
  process.argv = [...argv.slice(0, 1), "emqttd", ...args]
  console.log = (...parts) => printed.stdout += `${format(...parts)}\n`
  console.error = (...parts) => printed.stderr += `${format(...parts)}\n`
  const exit = await Effect.runPromiseExit(Effect.provideService(main, Console.Console, console))
  process.argv = argv
  Object.assign(console, { error, log })
  if (Exit.isSuccess(exit)) return { code: 0, ...printed }
  const thrown = Cause.squash(exit.cause)
  if (thrown instanceof ExitWith) return { code: thrown.code, ...printed }
  throw thrown
}

export const runInProcess = (args: ReadonlyArray<string>): Promise<Ended> => {
  const ended = previous.then(() => execute(args))
  previous = ended.catch(() => {})
  return ended
}
