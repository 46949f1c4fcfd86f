// `emqttd ctl log`, `config get` and `diagnostics`.
import { Console, Effect, Option } from "effect"
import { Argument, Command } from "effect/cli"
import { writeFile } from "node:fs/promises"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"
import { switchFlag } from "../../base/terminal/flags.ts"
import { aligned, plain, timeText } from "../../base/terminal/render.ts"
import { logLevels } from "../../config/Settings.ts"
import { nearest } from "../../config/suggest.ts"
import { ask, askAndPrint, inHelp, nodeClient, print, wrongUsage } from "../ctl/subcommand.ts"
import type { Audit, ListedSetting, LogLines } from "./api.ts"

const logLines = ({ lines }: LogLines): ReadonlyArray<string> =>
  aligned(lines.map(({ at, fields, level, message }) => [
    timeText(at),
    plain(level),
    plain(`${message} ${JSON.stringify(fields)}`)
  ]))

const show = Command.make("show", {}, () => askAndPrint((api) => api.support.log(), logLines)).pipe(
  Command.withDescription("Show the last lines of the log")
)

const auditLines = ({ entries }: Audit): ReadonlyArray<string> =>
  aligned(
    entries.toReversed().map(({ action, at, by, fields }) => [
      timeText(at),
      plain(by),
      plain(`${action} ${JSON.stringify(fields)}`)
    ])
  )

const audit = Command.make("audit", {}, () => askAndPrint((api) => api.support.audit(), auditLines)).pipe(
  Command.withDescription("Show who has changed what")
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
  Command.withDescription("Show the log and the audit log, and change the log level"),
  Command.withSubcommands([show, audit, level]),
  inHelp("Diagnosis", 3)
)

const settingLines = (settings: ReadonlyArray<ListedSetting>): ReadonlyArray<string> =>
  aligned(
    settings.map(({ key, origin, value }) => [`${plain(key)} = ${plain(JSON.stringify(value))}`, `# ${plain(origin)}`])
  )

const settingsFlags = {
  prefix: Argument.String("key").pipe(
    Argument.withDescription("A key, or the beginning of several keys, such as queue (default: all)"),
    Argument.withDefault("")
  ),
  changed: switchFlag("changed", "Leave out settings with their default")
}

const selected = (all: ReadonlyArray<ListedSetting>, prefix: string, changed: boolean) =>
  all.filter(({ key, origin }) => key.startsWith(prefix) && !(changed && origin === "default"))

/** `emqttd ctl config get`. */
export const getCommand = Command.make(
  "get",
  settingsFlags,
  Effect.fnUntraced(function* ({ changed, prefix }) {
    const all = yield* ask((api) => api.support.settings())
    const exact = all.find(({ key }) => key === prefix)
    if (exact !== undefined) {
      const { value } = exact
      return yield* print([exact], () => [plain(typeof value === "string" ? value : JSON.stringify(value))])
    }
    if (selected(all, prefix, false).length > 0) return yield* print(selected(all, prefix, changed), settingLines)
    const meant = nearest(prefix, all.map(({ key }) => key))
    return yield* wrongUsage(`there is no setting ${plain(prefix)}${meant ? `; did you mean ${plain(meant)}?` : ""}`)
  })
).pipe(
  Command.withDescription(
    "Print the value of one setting in force. For several, also show where each is set: file and line, environment variable, flag, store or default. Secrets are hidden."
  ),
  Command.withShortDescription("Show the settings in force, and where each is set"),
  Command.withExamples([
    { command: "emqttd ctl config get listeners.tcp.port" },
    { command: "emqttd ctl config get queue" },
    { command: "emqttd ctl config get --changed" }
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
    Command.withExamples([{ command: "emqttd ctl diagnostics" }]),
    inHelp("Diagnosis", 5)
  )
