// Defines `emqttd store backup` and `restore` with their help.
import { Argument, Command } from "effect/cli"
import { switchFlag, textFlag } from "../../../base/terminal/flags.ts"
import { placed, type PlacedCommand } from "../../../base/terminal/PlacedCommand.ts"
import type { ReadSettings } from "../../../manage/feature/Commands.ts"
import { jobRunner } from "../../../manage/store/jobRunner.ts"

const file = (description: string) => Argument.String("file").pipe(Argument.withDescription(description))

export const storeCommands = (readSettings: ReadSettings): ReadonlyArray<PlacedCommand> => {
  const run = jobRunner(readSettings, () => import("./jobs.ts"))

  const backup = Command.make(
    "backup",
    { file: file("The file to create. It must not exist yet. - is standard output.") },
    ({ file }) => run((jobs, _, loaded) => jobs.backup(loaded, file))
  ).pipe(
    Command.withDescription(
      "Copy the SQLite databases of the node and all its workers, as of one moment, with the config file and conf.d. The broker may be running."
    ),
    Command.withShortDescription("Copy the SQLite databases to one file"),
    Command.withExamples([{ command: "emqttd store backup /backup/emqttd.sqlite" }, {
      command: "emqttd store backup - | gzip > emqttd.sqlite.gz"
    }])
  )

  const restore = Command.make(
    "restore",
    {
      file: file(
        "A file that `backup` or `ctl cluster backup` created, a directory to take the newest good one from, or - for standard input"
      ),
      isDryRun: switchFlag("dry-run", "Only show which removed tenants and credentials the backup would bring back"),
      configTo: textFlag(
        "config-to",
        "DIRECTORY",
        "Write the backup's config file and conf.d there, and overwrite no file"
      ),
      isOnlyConfig: switchFlag(
        "only-config",
        "Leave the databases alone, so the broker may be running (needs --config-to)"
      )
    },
    (wanted) => run((jobs, _, loaded) => jobs.restore(loaded, wanted))
  ).pipe(
    Command.withDescription(
      "Replace the SQLite databases of the node and its workers with a backup. Stop the broker first. The replaced databases stay next to the new ones."
    ),
    Command.withShortDescription("Replace the SQLite databases with a backup"),
    Command.withExamples([{ command: "emqttd store restore /mnt/usb/emqttd --config-to /etc/emqttd" }])
  )

  return [placed(40, backup), placed(50, restore)]
}
