// `emqttd ctl config`.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, optionalArgument, requiredFlag, textFlag } from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { ask, askAndPrint, askSecret, inHelp, print, wrongUsage } from "../ctl/subcommand.ts"
import { costLines, type PreviewFlags, previewFlags, withPreview } from "../preview/ctl.ts"
import { getCommand } from "../support/ctl.ts"
import type { Config, ConfigChange, ConfigChanged, Difference, NodeOutcome, RevisionEntry } from "./api.ts"

const valueText = (value: unknown): string => plain(JSON.stringify(value))

const differenceLines = (difference: ReadonlyArray<Difference>): ReadonlyArray<string> =>
  difference.flatMap(({ after, before, key }) => [
    ...(before === undefined ? [] : [`- ${key} = ${valueText(before)}`]),
    ...(after === undefined ? [] : [`+ ${key} = ${valueText(after)}`])
  ])

const indented = (lines: ReadonlyArray<string>): ReadonlyArray<string> => lines.map((line) => `  ${plain(line)}`)

const restartLines = (keys: ReadonlyArray<string>): ReadonlyArray<string> =>
  keys.map((key) => `needs a restart: ${key}`)

const states: { readonly [State in NodeOutcome["state"]]: string } = {
  applied: "applied",
  would_apply: "would apply it",
  failed: "cannot apply it, and keeps its settings",
  pending: "has not responded; it takes the stored settings when it can",
  ignored: "uses no stored settings"
}

const changedLines = (
  { difference, dry_run, nodes, preview, revision, warnings }: ConfigChanged
): ReadonlyArray<string> => [
  dry_run ? "dry run: nothing was changed" : `revision ${revision}${nodes.length === 0 ? ": nothing differs" : ""}`,
  ...differenceLines(difference),
  ...nodes.flatMap(({ effects, faults, need_restart, node, state }) => [
    `${plain(node)}: ${states[state]}`,
    ...indented([...effects, ...restartLines(need_restart), ...faults])
  ]),
  ...costLines({ preview }),
  ...warnings.map((warning) => `warning: ${plain(warning)}`)
]

const changeFlags = {
  ...previewFlags,
  revision: textFlag("revision", "N", "Refuse the change unless this is still the latest revision")
}

/** Exits with 1 if a node cannot apply the change. `more` are lines to print after its outcome. */
export const changeSettings = Effect.fnUntraced(function* (
  { isConfirmed = false, isDryRun = false, ...change }: ConfigChange & Partial<PreviewFlags>,
  more: ReadonlyArray<string> = []
) {
  const changed = yield* withPreview(
    { isConfirmed, isDryRun },
    ({ confirm, dry_run }) =>
      ask((api) =>
        api.config.change({ payload: { ...change, dry_run: dry_run === "true", ...confirm && { confirm } } })
      ),
    { isDryRunKnown: true }
  )
  yield* print(changed, () => [...changedLines(changed), ...more])
  if (changed.nodes.some(({ state }) => state === "failed")) return yield* exitWith(ExitCode.Refused, [])
})

/** The message does not repeat the argument, which may be a secret. */
const assignmentOf = Effect.fnUntraced(function* (text: string, index: number) {
  const at = text.indexOf("=")
  if (at < 1) return yield* wrongUsage(`argument ${index + 1}: expected KEY=VALUE, as in limits.max_connections=1000`)
  const [key, value] = [text.slice(0, at).trim(), text.slice(at + 1)]
  return [key, value === "-" ? yield* askSecret(key) : value] as const
})

export const readAssignments = Effect.fnUntraced(function* (assignments: ReadonlyArray<string>) {
  if (!process.stdin.isTTY && assignments.filter((one) => /^[^=]*=-$/.test(one)).length > 1) {
    return yield* wrongUsage("only one value can come from standard input")
  }
  return Object.fromEntries(yield* Effect.forEach(assignments, assignmentOf))
})

const set = Command.make(
  "set",
  {
    assignments: Argument.String("KEY=VALUE").pipe(
      Argument.withDescription("A setting and its value. The value - is asked for, or read from standard input"),
      Argument.atLeast(1)
    ),
    unset: requiredFlag("unset", "KEY", "Remove this key or table in the same revision").pipe(Flag.atLeast(0)),
    ...changeFlags
  },
  ({ assignments, ...flags }) =>
    Effect.flatMap(readAssignments(assignments), (set) => changeSettings({ ...flags, set }))
).pipe(
  Command.withDescription(
    "Store settings, and apply them on all nodes. All arguments become one revision. Write a list with commas, or as in TOML or JSON."
  ),
  Command.withShortDescription("Store settings, and apply them on all nodes"),
  Command.withExamples([
    {
      command: "emqttd ctl config set authentication.links=users --dry-run",
      description: "See who would be disconnected"
    },
    {
      command: "emqttd ctl config set sinks.db.password=- < password.txt",
      description: "Keep a secret out of the shell's history"
    }
  ])
)

const unset = Command.make("unset", {
  unset: Argument.String("key").pipe(
    Argument.withDescription("A setting, or a whole table such as bridges.cloud"),
    Argument.atLeast(1)
  ),
  ...changeFlags
}, (change) => changeSettings(change)).pipe(
  Command.withDescription("Remove stored settings, so that their defaults apply"),
  Command.withExamples([{ command: "emqttd ctl config unset bridges.cloud", description: "Remove a bridge" }])
)

const restore = Command.make("restore", {
  restore: namedArgument("revision", "The number or the id of a revision in the history"),
  ...changeFlags
}, (change) => changeSettings(change)).pipe(
  Command.withDescription("Make a new revision with the settings of an earlier one")
)

const configLines = ({ missing = [], nodes, read_only_because, revision, stored }: Config): ReadonlyArray<string> => [
  `revision ${revision}`,
  ...(read_only_because === undefined ? [] : [plain(read_only_because)]),
  ...stored.map(({ key, overridden_by, value }) =>
    `${key} = ${valueText(value)}${overridden_by === undefined ? "" : `  (${plain(overridden_by)} overrides it)`}`
  ),
  "",
  ...nodes.flatMap(({ faults, need_restart, node, revision }) => [
    `${plain(node)}: revision ${revision}`,
    ...indented([...faults, ...restartLines(need_restart)])
  ]),
  ...missing.map(({ node, reason }) => plain(`${node}: ${reason}`))
]

const show = Command.make("show", {}, () => askAndPrint((api) => api.config.show(), configLines)).pipe(
  Command.withDescription("Show the stored settings, and the revision of each node")
)

const diff = Command.make("diff", {
  from: optionalArgument("from", "The number or the id of a revision (default: the one before <to>)"),
  to: optionalArgument("to", "Another revision (default: the latest)")
}, (query) =>
  askAndPrint((api) => api.config.diff({ query }), ({ difference, from, to }) => [
    `revision ${from} to ${to}`,
    ...differenceLines(difference)
  ])).pipe(
    Command.withDescription("Compare two revisions"),
    Command.withExamples([
      { command: "emqttd ctl config diff", description: "Show the last change" },
      { command: "emqttd ctl config diff 3", description: "Show all changes since revision 3" }
    ])
  )

const exportCommand = Command.make(
  "export",
  {},
  () => askAndPrint((api) => api.config.export(), ({ toml }) => [toml.trimEnd()])
).pipe(Command.withDescription("Print the stored settings as TOML, without their secrets"))

const entryLines = ({ author, difference, id, node, revision, state, time }: RevisionEntry): ReadonlyArray<string> => [
  plain(
    `revision ${state === "lost" ? `${id} (lost after a split)` : revision}, ${timeText(time)}, by ${author} on ${node}`
  ),
  ...indented(differenceLines(difference))
]

const history = Command.make(
  "history",
  {},
  () => askAndPrint((api) => api.config.history(), ({ revisions }) => revisions.flatMap(entryLines))
).pipe(Command.withDescription("List the revisions with author, time and difference"))

export const configCommand = Command.make("config").pipe(
  Command.withDescription("Show settings, and change them on all nodes without a file"),
  Command.withSubcommands([getCommand, show, set, unset, diff, exportCommand, history, restore]),
  inHelp("Set-up", 1)
)
