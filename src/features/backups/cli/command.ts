// Defines `emqttd store backup` and `restore` with their help.
import { Argument, Command } from "effect/cli"
import { switchFlag } from "../../../base/terminal/flags.ts"
import { placed, type PlacedCommand } from "../../../base/terminal/PlacedCommand.ts"
import type { ReadSettings } from "../../../manage/feature/Commands.ts"
import { jobRunner } from "../../../manage/store/jobRunner.ts"

const file = (description: string) => Argument.String("file").pipe(Argument.withDescription(description))

export const storeCommands = (readSettings: ReadSettings): ReadonlyArray<PlacedCommand> => {
  const run = jobRunner(readSettings, () => import("./jobs.ts"))

  const backup = Command.make(
    "backup",
    { file: file("The file to create. It must not exist yet. - is standard output.") },
    ({ file }) => run((jobs, settings) => jobs.backup(settings, file))
  ).pipe(
    Command.withDescription(
      "Copy the SQLite databases of the node and all its workers, as of one moment. The broker may be running."
    ),
    Command.withShortDescription("Copy the SQLite databases to one file"),
    Command.withExamples([{ command: "emqttd store backup /backup/emqttd.sqlite" }, {
      command: "emqttd store backup - | gzip > emqttd.sqlite.gz"
    }])
  )

  const restore = Command.make(
    "restore",
    {
      file: file("A file that `backup` or `ctl cluster backup` created, or - for standard input"),
      isDryRun: switchFlag("dry-run", "Only show which removed tenants and credentials the backup would bring back")
    },
    ({ file, isDryRun }) => run((jobs, settings) => jobs.restore(settings, file, isDryRun))
  ).pipe(
    Command.withDescription(
      "Replace the SQLite databases of the node and its workers with a backup. Stop the broker first. The replaced databases stay next to the new ones."
    ),
    Command.withShortDescription("Replace the SQLite databases with a backup")
  )

  return [placed(40, backup), placed(50, restore)]
}
