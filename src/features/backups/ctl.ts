// `emqttd ctl cluster backup`. features/backups/cli/fetchBackup.ts does the work, and is loaded only when the
// subcommand runs.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { namedArgument } from "../../base/terminal/flags.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { print } from "../../manage/ctl/subcommand.ts"

export const backupCommand = Command.make("backup", {
  directory: namedArgument("directory", "The directory to create on this machine. It must not exist yet.")
}, ({ directory }) =>
  Effect.gen(function* () {
    const { fetchBackup } = yield* Effect.promise(() => import("./cli/fetchBackup.ts"))
    yield* print({ nodes: yield* fetchBackup(directory) }, ({ nodes }) =>
      aligned([
        ["NODE", "WORKERS", "SIZE", "FILE"],
        ...nodes.map(({ bytes, file, node, workers }) => [plain(node), String(workers), `${bytes} bytes`, plain(file)])
      ]))
  })).pipe(
    Command.withDescription(
      "Copy the SQLite stores of all nodes as of one moment, into a file for each node. Fails if a member is missing. Restore the files with emqttd store restore."
    ),
    Command.withShortDescription("Back up all nodes"),
    Command.withExamples([{ command: "emqttd ctl cluster backup /backup/monday" }])
  )
