// `emqttd ctl status`, `tree`, `counters` and `reload`. The first two also show each worker of the node.
import { Array, Effect } from "effect"
import { Command } from "effect/cli"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { numberFlag, switchFlag } from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain, spanText } from "../../base/terminal/render.ts"
import type { MissingWorker } from "../ctl/askWorkers.ts"
import { statusLines } from "../ctl/statusLines.ts"
import { ask, askAndPrint, inHelp, nodeClient, print } from "../ctl/subcommand.ts"
import { asksPerson, confirmCosts, costLines, previewFlags } from "../preview/ctl.ts"
import type { Counts, ReloadPreviews, Status, TreePart } from "./api.ts"

const figureHeadings = ["UP", "CONNECTIONS", "SESSIONS", "MEMORY"]

const figures = (one: Status): ReadonlyArray<string> => [
  spanText(one.uptime_seconds),
  String(one.connections),
  String(one.sessions),
  bytesText(one.memory.resident_bytes)
]

const workerLines = (
  workers: ReadonlyArray<Status & { readonly worker: number }>,
  missing: ReadonlyArray<MissingWorker>
): ReadonlyArray<string> =>
  aligned([
    ["WORKER", "NODE", "PROCESS", ...figureHeadings],
    ...workers.map((one) => [String(one.worker), one.node, String(one.process), ...figures(one)]),
    ...missing.map(({ worker }) => [String(worker), "does not respond", "-", "-", "-", "-", "-"])
  ])

const nodeLines = (nodes: ReadonlyArray<Status>): ReadonlyArray<string> =>
  aligned([
    ["NODE", "HEALTH", ...figureHeadings],
    ...nodes.map((one) => [plain(one.node), one.health.state, ...figures(one)])
  ])

const askStatus = Effect.gen(function* () {
  const node = yield* nodeClient
  const all = yield* node.askEachWorker((api) => api.node.status())
  const { combinedStatus } = yield* Effect.promise(() => import("./api.ts"))
  // Over HTTP a member of a cluster has added up the figures already, and lists the nodes.
  const { missing, nodes } = all[0].response
  const sum = nodes === undefined ? combinedStatus(Array.map(all, ({ response }) => response)) : all[0].response
  const absent = node.missingWorkers.length + (missing?.length ?? 0)
  return { node, all, nodes, sum: absent === 0 ? sum : withAbsent(sum, absent) }
})

/** The alerts of a member that does not respond are unknown, so the whole is not ok. */
const withAbsent = <A extends Status>(status: A, count: number): A => {
  const { health } = status
  const state = health.state === "failing" ? "failing" : "degraded"
  const causes = [...health.causes, `No response from ${counted(count, "member")}`]
  return { ...status, health: { ...health, state, causes } }
}

const showStatus = Effect.gen(function* () {
  const { all, node, nodes, sum } = yield* askStatus
  if (node.hasWorkers) {
    const workers = all.map(({ response, worker }) => ({ worker, ...response }))
    const missing = node.missingWorkers
    yield* print({ ...sum, workers, missing }, () => [...statusLines(sum), "", ...workerLines(workers, missing)])
  } else yield* print(sum, () => [...statusLines(sum), ...(nodes === undefined ? [] : ["", ...nodeLines(nodes)])])
  if (!sum.health.ok) return yield* exitWith(ExitCode.Refused, [])
})

/** A broker that does not respond is critical. An error of the command itself, such as a wrong key, is unknown. */
const checkStatus = Effect.gen(function* () {
  const { checkOfStatus, checkResult } = yield* Effect.promise(() => import("../ctl/checkLine.ts"))
  const result = yield* Effect.match(askStatus, {
    onSuccess: ({ sum }) => checkOfStatus(sum),
    onFailure: ({ code, reason }) => checkResult(code === ExitCode.Unavailable ? "CRITICAL" : "UNKNOWN", reason)
  })
  yield* print(result, ({ line }) => [line])
  if (result.code !== 0) return yield* exitWith(result.code, [])
})

export const statusCommand = Command.make("status", {
  isCheck: switchFlag(
    "check",
    "Print one line and exit like a Nagios plugin: 0 ok, 1 degraded, 2 failing or no response, 3 for other errors"
  )
}, ({ isCheck }) => isCheck ? checkStatus : showStatus).pipe(
  Command.withDescription(
    "Show whether the node is healthy, and its main figures. emqttd ctl alerts list explains its problems. Exit code 0 if it does its work, also if health is degraded; 1 if it does not, 69 if it does not respond."
  ),
  Command.withShortDescription("Show whether the node is healthy, and its main figures"),
  Command.withExamples([
    { command: "emqttd ctl status", description: "Ask the node of ./emqttd.toml or ./data" },
    {
      command: "emqttd ctl status --socket /var/lib/emqttd/emqttd.sock --json",
      description: "Use it as a health check"
    },
    { command: "emqttd ctl status --check", description: "Use it as a plugin of Nagios, Icinga or Checkmk" }
  ]),
  inHelp("Overview", 1)
)

const treeLines = (root: TreePart): ReadonlyArray<string> => {
  const rows: Array<ReadonlyArray<string>> = [["NAME", "RESTART", "STATUS", "RESTARTS"]]
  const add = (part: TreePart, indent: string, branch: string): void => {
    rows.push([indent + branch + plain(part.name), part.restart, part.status, String(part.restarts)])
    const below = branch === "" ? "" : indent + (branch === "└─ " ? "   " : "│  ")
    const omitted = part.omitted ?? 0
    for (const [at, child] of part.children.entries()) {
      add(child, below, at === part.children.length - 1 && omitted === 0 ? "└─ " : "├─ ")
    }
    if (omitted > 0) rows.push([`${below}└─ and ${omitted} more`, "", "", ""])
  }
  add(root, "", "")
  return aligned(rows)
}

export const treeCommand = Command.make("tree", {
  limit: numberFlag("limit", "N", "Show at most this many entries (up to 10,000)")
}, (query) =>
  Effect.gen(function* () {
    const node = yield* nodeClient
    const trees = yield* node.askEachWorker((api) => api.node.tree({ query }))
    const { combinedTree } = yield* Effect.promise(() => import("./api.ts"))
    const tree = node.hasWorkers
      ? combinedTree(trees.map(({ response, worker }) => [worker, response]))
      : trees[0].response
    yield* print(tree, treeLines)
  })).pipe(
    Command.withDescription("Show the supervision tree: the running parts and how often each was restarted"),
    Command.withExamples([
      { command: "emqttd ctl tree", description: "Show the first ten sessions and connections" },
      { command: "emqttd ctl tree --limit 0", description: "Show no sessions and connections" }
    ]),
    inHelp("Diagnosis", 4)
  )

const counterLines = (counts: Counts): ReadonlyArray<string> =>
  aligned(Object.entries(counts).map(([name, count]) => [name, String(count)]))

export const countersCommand = Command.make(
  "counters",
  {},
  () => askAndPrint((api) => api.node.counters(), counterLines)
).pipe(
  Command.withDescription("Show all counters since the start, one a line"),
  Command.withExamples([{
    command: "emqttd ctl counters | grep dropped",
    description: "Show dropped messages by reason"
  }]),
  inHelp("Overview", 4)
)

const previewLines = ({ nodes, preview }: ReloadPreviews): ReadonlyArray<string> => [
  "dry run: nothing was changed",
  ...nodes.flatMap(({ effects, faults, need_restart, node }) => {
    const lines = [...effects, ...need_restart.map((key) => `needs a restart: ${key}`)]
    const shown = lines.length === 0 && faults.length === 0 ? ["reads its files again; no setting differs"] : lines
    return shown.map((line) => plain(`${node}: ${line}`))
  }),
  ...costLines({ preview })
]

const previewReload = Effect.gen(function* () {
  const previews = yield* ask((api) => api.node.previewReload())
  yield* print(previews, previewLines)
  const faults = [...new Set(previews.nodes.flatMap(({ faults }) => faults))]
  if (faults.length > 0) return yield* exitWith(ExitCode.Refused, faults.map((error) => `emqttd: ${error}`))
})

export const reloadCommand = Command.make("reload", previewFlags, (flags) =>
  Effect.gen(function* () {
    if (flags.isDryRun) return yield* previewReload
    if (yield* asksPerson(flags)) yield* confirmCosts(() => ask((api) => api.node.previewReload()))
    const { faults, need_restart, preview } = yield* ask((api) => api.node.reload())
    yield* print({ faults, need_restart, preview }, () => [
      ...(faults.length === 0 ? ["settings read again"] : []),
      ...costLines({ preview }),
      ...need_restart.map((key) => `changed, but needs a restart: ${key}`)
    ])
    if (faults.length > 0) return yield* exitWith(ExitCode.Refused, faults.map((error) => `emqttd: ${error}`))
  })).pipe(
    Command.withDescription(
      "Read settings, access rules and certificates again, like SIGHUP. The command prints all errors, and then exits with 1."
    ),
    Command.withShortDescription("Read settings, access rules and certificates again, like SIGHUP"),
    Command.withExamples([
      { command: "emqttd ctl reload", description: "Apply changes of the configuration file" },
      { command: "emqttd ctl reload --dry-run", description: "See which clients and messages that would affect" }
    ]),
    inHelp("Set-up", 2)
  )
