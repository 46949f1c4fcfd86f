// `emqttd ctl cluster adopt`, and the wait for adoptions that it shares with `remove`.
import { Console, Effect } from "effect"
import { Command } from "effect/cli"
import { resolve } from "node:path"
import { counted } from "../../base/std/text.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { namedArgument, switchFlag } from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { ask, nodeClient, print, printsJson } from "../ctl/subcommand.ts"
import type { Recoverable } from "./Recoverable.ts"

const pollMillis = 200

const currencies: { readonly [Currency in Recoverable["currency"]]: string } = {
  current: "",
  unproven: "  If the member has made later commits, what it has acknowledged with them is lost.",
  behind: "  This copy is NOT current. What the member has acknowledged after that commit is lost."
}

export const recoverableLines = (stores: ReadonlyArray<Recoverable>, isDryRun: boolean): ReadonlyArray<string> =>
  stores.flatMap(({ currency, host, last_commit, member, queued_messages, sessions }) =>
    [
      `${isDryRun ? "would adopt" : "adopted"}: ${plain(member)}, on ${plain(host)}`,
      `  ${counted(sessions, "session")}, ${counted(queued_messages, "queued message")}; ` +
      `last commit ${timeText(last_commit)} (${currency})`,
      currencies[currency]
    ].filter((line) => line !== "")
  )

/** Returns when the adoptions of these stores are done. They go on if the command is interrupted. */
export const awaitAdoptions = Effect.fnUntraced(function* (stores: ReadonlyArray<Recoverable>) {
  const told = new Set<string>()
  for (let open = stores; open.length > 0; yield* Effect.sleep(open.length > 0 ? pollMillis : 0)) {
    const { adoptions } = yield* ask((api) => api.cluster.adoptions())
    const own = adoptions.filter(({ store }) => stores.some((one) => one.store === store))
    const failed = own.filter(({ state }) => state === "failed" || state === "interrupted")
    if (failed.length > 0) {
      const lines = failed.map(({ member, problem }) => `emqttd: ${plain(member)} is not adopted: ${plain(problem)}`)
      return yield* exitWith(ExitCode.Refused, lines, "Refused")
    }
    for (const { member, problem } of (yield* printsJson) ? [] : own) {
      const line = `the adoption of ${plain(member)} goes on: ${plain(problem)}`
      if (problem !== "" && !told.has(line)) yield* Console.error(line)
      told.add(line)
    }
    open = stores.filter(({ store }) => !own.some((one) => one.store === store && one.state === "done"))
  }
})

export const adoptCommand = Command.make(
  "adopt",
  {
    directory: namedArgument("directory", "The data directory of the dead node, on the machine of this node"),
    dryRun: switchFlag("dry-run", "Check the directory, count what it has, and change nothing")
  },
  Effect.fnUntraced(function* ({ directory, dryRun }) {
    const isLocal = (yield* nodeClient).url === undefined
    const payload = { directory: isLocal ? resolve(directory) : directory, dry_run: dryRun }
    const { stores } = yield* ask((api) => api.cluster.adopt({ payload }))
    if (!dryRun) yield* awaitAdoptions(stores)
    yield* print({ adopted: !dryRun, stores }, () => recoverableLines(stores, dryRun))
  })
).pipe(
  Command.withDescription(
    "Move the sessions and messages in the data directory of a dead node to the living members, and remove that node."
  ),
  Command.withShortDescription("Recover the data directory of a dead node"),
  Command.withExamples([{ command: "emqttd ctl cluster adopt /mnt/old-disk/emqttd --dry-run" }])
)
