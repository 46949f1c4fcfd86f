// `emqttd ctl log`, `settings` and `diagnostics`.
import { Console, Effect, Option } from "effect"
import { Argument, Command } from "effect/cli"
import { writeFile } from "node:fs/promises"
import { logLevels } from "../../config/Settings.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"
import { switchFlag } from "../../terminal/flags.ts"
import { aligned, plain, timeText } from "../../terminal/render.ts"
import { ask, askAndPrint, nodeClient, print } from "../ctl/subcommand.ts"
import type { ListedSetting, LogLines } from "./api.ts"

const logLines = ({ lines }: LogLines): ReadonlyArray<string> =>
  aligned(lines.map(({ at, fields, level, message }) => [
    timeText(at),
    plain(level),
    plain(`${message} ${JSON.stringify(fields)}`)
  ]))

const show = Command.make("show", {}, () => askAndPrint((api) => api.support.log(), logLines)).pipe(
  Command.withDescription("Show the last lines of the log")
)

const level = Command.make("level", {
  level: Argument.Literals("level", logLevels).pipe(
    Argument.withDescription("The least important level that is logged"),
    Argument.optional
  )
}, ({ level }) =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const response = Option.isSome(level)
      ? yield* node.ask((api) => api.support.changeLogLevel({ payload: { level: level.value } }))
      : (yield* node.askEachWorker((api) => api.support.logLevel(), { needsAll: true }))[0].response
    yield* print(response, () => [response.level])
  })).pipe(
    Command.withDescription(
      "Show the log level, or change it until the node restarts or reads its settings again. The setting log.level stays as it is."
    ),
    Command.withShortDescription("Show or change the log level"),
    Command.withExamples([{ command: "emqttd ctl log level debug", description: "Log each connection" }])
  )

export const logCommand = Command.make("log").pipe(
  Command.withDescription("Show or change what the running node logs"),
  Command.withSubcommands([show, level])
)

const settingLines = (settings: ReadonlyArray<ListedSetting>): ReadonlyArray<string> =>
  aligned(
    settings.map(({ key, origin, value }) => [`${plain(key)} = ${plain(JSON.stringify(value))}`, `# ${plain(origin)}`])
  )

export const settingsCommand = Command.make("settings", {
  prefix: Argument.String("key").pipe(
    Argument.withDescription("Show only keys that begin with this text, such as queue"),
    Argument.withDefault("")
  ),
  changed: switchFlag("changed", "Leave out settings with their default")
}, ({ changed, prefix }) =>
  Effect.gen(function* () {
    const all = yield* ask((api) => api.support.settings())
    const wanted = all.filter(({ key, origin }) => key.startsWith(prefix) && !(changed && origin === "default"))
    yield* print(wanted, settingLines)
  })).pipe(
    Command.withDescription(
      "Show the settings of the running node, and where each is set: file and line, environment variable, flag or default. Secrets are hidden."
    ),
    Command.withShortDescription("Show the settings in force, and where each is set"),
    Command.withExamples([
      { command: "emqttd ctl settings --changed" },
      { command: "emqttd ctl settings listeners.tcp" }
    ])
  )

/** "wx" follows no link, and does not write into a file that other users can read. */
const createFile = (file: string, text: string) =>
  Effect.tryPromise({ try: () => writeFile(file, text, { flag: "wx", mode: 0o600 }), catch: fileErrorReason }).pipe(
    Effect.catch((reason) => exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${plain(file)}: ${reason}`]))
  )

export const diagnosticsCommand = Command.make("diagnostics", {
  file: Argument.String("file").pipe(
    Argument.withDescription("The file to create, or - for standard output"),
    Argument.withDefault("emqttd-diagnostics.json")
  ),
  names: switchFlag("names", "Include client ids, user names, addresses, topics and paths")
}, ({ file, names }) =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const { contains, left_out, nodes } = yield* ask((api) => api.support.diagnostics({ query: { names: `${names}` } }))
    const text = JSON.stringify({ contains, left_out, missing: node.missingWorkers, nodes }, null, 2)
    if (file === "-") return yield* Console.log(text)
    yield* createFile(file, `${text}\n`)
    yield* print({ file, contains, left_out }, () => [
      `written: ${file}`,
      "",
      "It contains:",
      ...contains.map((part) => `  ${part}`),
      "Left out:",
      ...left_out.map((part) => `  ${part}`),
      "",
      "Read it before you publish it."
    ])
  })).pipe(
    Command.withDescription(
      "Write one file for a bug report: version, system, status, counters, settings without secrets, and the last warnings and errors. It says what it contains and what was left out."
    ),
    Command.withShortDescription("Write a file for a bug report"),
    Command.withExamples([{ command: "emqttd ctl diagnostics" }])
  )
