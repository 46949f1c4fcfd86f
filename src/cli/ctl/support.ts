// Carries out `emqttd ctl log`, `settings` and `diagnostics`: asks the node and prints the answer.
import { Console, Effect } from "effect"
import { writeFile } from "node:fs/promises"
import type { ListedSetting } from "../../manage/support/api.ts"
import type { LogLevel } from "../../config/Settings.ts"
import { ExitCode, exitWith } from "../Exit.ts"
import { fileErrorReason } from "../fileErrorReason.ts"
import { ask, askEach, askThere, type Target } from "./askNode.ts"
import { print, tellMissing, type Told } from "./questions.ts"
import { aligned, plain } from "./render.ts"

/** Without a level it shows the one in force. */
export const logLevel = (target: Target, level: LogLevel | undefined): Told =>
  Effect.gen(function* () {
    const [answer] = yield* askEach(target, (node) =>
      level === undefined ? node.support.logLevel() : node.support.changeLogLevel({ payload: { level } }))
    yield* print(target, answer, () => [answer.level])
  })

const settingLines = (settings: ReadonlyArray<ListedSetting>): ReadonlyArray<string> =>
  aligned(
    settings.map(({ key, origin, value }) => [`${plain(key)} = ${plain(JSON.stringify(value))}`, `# ${plain(origin)}`])
  )

/** Shows the settings whose keys start with `begin`. */
export const settings = (target: Target, begin: string, isChanged: boolean): Told =>
  Effect.gen(function* () {
    const all = yield* ask(target, (node) => node.support.settings())
    const wanted = all.filter(({ key, origin }) => key.startsWith(begin) && !(isChanged && origin === "default"))
    yield* print(target, wanted, settingLines)
  })

/** Writes the file that people attach to a bug report. "-" is standard output. */
export const diagnostics = (target: Target, file: string, withNames: boolean): Told =>
  Effect.gen(function* () {
    const query = { names: withNames ? "true" as const : "false" as const }
    const { missing, there: [first, ...rest] } = yield* askThere(target, (node) => node.support.diagnostics({ query }))
    yield* tellMissing(missing)
    const { contains, left_out } = first.answer
    const nodes = [first, ...rest].flatMap(({ answer }) => answer.nodes)
    const text = JSON.stringify({ contains, left_out, missing, nodes }, null, 2)
    if (file === "-") return yield* Console.log(text)
    const written = Effect.tryPromise({
      // "wx" follows no link, and does not write into a file that other users can read.
      try: () => writeFile(file, `${text}\n`, { flag: "wx", mode: 0o600 }),
      catch: fileErrorReason
    })
    yield* Effect.catch(
      written,
      (reason) => exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${plain(file)}: ${reason}`])
    )
    yield* print(target, { file, contains, left_out }, () => [
      `written: ${file}`,
      "",
      "It contains:",
      ...contains.map((part) => `  ${part}`),
      "Left out:",
      ...left_out.map((part) => `  ${part}`),
      "",
      "Read it before you publish it."
    ])
  })
