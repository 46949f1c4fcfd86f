// The program's entry point. `emqttd pub`, `sub`, `bench` and the health check of a container do not load the rest of
// the program, so that they start quickly. Everything else runs the command line of cli/Emqttd.ts.
import { deferCompiler, resumeCompiler } from "./base/platform/compiler.ts"
import { restoreDefaultSignals } from "./base/platform/firstProcess.ts"
import { addPriorities } from "./base/platform/journalStream.ts"
import { printError } from "./base/terminal/StandardOutput.ts"
import { isClientCommand } from "./cli/client/options.ts"
import { exactArguments } from "./cli/exactArguments.ts"

const runEmqttd = async (command: string): Promise<void> => {
  deferCompiler()
  addPriorities()
  const [NodeRuntime, { main }, { chooseExitCode }] = await Promise.all([
    import("@effect/platform-node/NodeRuntime"),
    import("./cli/Emqttd.ts"),
    import("./base/terminal/Exit.ts")
  ])
  // Most runs of `ctl` end before compiled code would pay off. The broker decides by its load (app/paceCompiler.ts).
  if (command !== "ctl" && command !== "" && !command.startsWith("-")) resumeCompiler()
  NodeRuntime.runMain(main, { teardown: chooseExitCode, disableErrorReporting: true })
}

/** Translates the words that people try first. */
const withoutAlias = (given: ReadonlyArray<string>): ReadonlyArray<string> => {
  const [first, ...rest] = given
  if (first === "help") return [...rest, "--help"]
  if (first === "version") return ["--version", ...rest]
  if (first === "status") return ["ctl", ...given]
  return first === "start" ? rest : given
}

restoreDefaultSignals()
const [name = "", ...words] = withoutAlias(exactArguments(process.argv.slice(2)))
// The parser of the command line reads `process.argv` itself.
process.argv = [...process.argv.slice(0, 2), ...withoutAlias(process.argv.slice(2))]
if (name !== "" && !name.startsWith("-")) await (await import("./cli/checkOutput.ts")).checkOutput()
const status = name === "ctl" && words.length === 1 && words[0] === "status"
  ? await (await import("./cli/ctl/quickStatus.ts")).quickStatus()
  : undefined
// oxlint-disable-next-line no-console -- `process.stdout` would load the streams of Node.js.
if (status !== undefined) console.log(status)
else if (isClientCommand(name)) {
  const { runClient } = await import("./cli/client/runClient.ts")
  process.exit(await runClient(name, words))
} else if (words.every((word) => word.isWellFormed())) await runEmqttd(name)
else {
  const position = words.findIndex((word) => !word.isWellFormed()) + 2
  printError(`emqttd: argument ${position} is not UTF-8. Convert it, or give a payload on standard input or in a file`)
  process.exit(2)
}
