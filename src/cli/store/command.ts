// Defines the command `emqttd store` with its help: check, copy and move the data of a node. jobs.ts does the work and
// is loaded only when a command runs. Exit code 0 on success, 74 if the store cannot be used or is damaged, 2 if the
// engine does not support the command.
import { Argument, Command } from "effect/cli"
import { optionalArgument, switchFlag } from "../../base/terminal/flags.ts"
import { inOrder, placed, type PlacedCommand } from "../../base/terminal/PlacedCommand.ts"
import type { ReadSettings } from "../../manage/feature/Commands.ts"
import { jobRunner } from "../../manage/store/jobRunner.ts"

const file = (description: string) => Argument.String("file").pipe(Argument.withDescription(description))

export const storeCommand = (readSettings: ReadSettings, ofFeatures: ReadonlyArray<PlacedCommand>) => {
  const run = jobRunner(readSettings, () => import("./jobs.ts"))

  const check = Command.make("check", {}, () => run((jobs, settings) => jobs.check(settings))).pipe(
    Command.withDescription(
      "Read all stored rows. Exit code 0 if they are valid; else 74, with each damaged row. The broker may be running."
    ),
    Command.withShortDescription("Check all stored data")
  )

  const repair = Command.make("repair", {}, () => run((jobs, settings) => jobs.repair(settings))).pipe(
    Command.withDescription(
      "Rebuild damaged indexes, remove damaged rows, and list what is lost. Stop the broker first. A damaged SQLite database stays next to the new one."
    ),
    Command.withShortDescription("Repair damage and list what is lost")
  )

  const stats = Command.make("stats", {
    json: switchFlag("json", "Print JSON, for programs")
  }, ({ json }) => run((jobs, settings) => jobs.stats(settings, json))).pipe(
    Command.withDescription("Show how much is stored. The broker may be running."),
    Command.withShortDescription("Show how much is stored")
  )

  const exportTo = Command.make(
    "export",
    { file: optionalArgument("file", "The file to create (default or -: standard output)") },
    ({ file }) => run((jobs, settings) => jobs.exportTo(settings, file))
  ).pipe(
    Command.withDescription(
      "Write all data as lines of JSON, in the same format for every engine. The broker may be running."
    ),
    Command.withShortDescription("Write all data as lines of JSON"),
    Command.withExamples([
      { command: "emqttd store export > store.ndjson", description: "Export the store" },
      { command: "emqttd store import store.ndjson --config other.toml", description: "Import into another store" }
    ])
  )

  const importFrom = Command.make(
    "import",
    { file: file("A file that `export` wrote, or - for standard input") },
    ({ file }) => run((jobs, settings) => jobs.importFrom(settings, file))
  ).pipe(
    Command.withDescription("Fill an empty store from an export. Stop the broker first."),
    Command.withShortDescription("Fill an empty store from an export")
  )

  const move = Command.make(
    "move",
    {
      dryRun: switchFlag("dry-run", "Check the store and the database, and change nothing")
    },
    ({ dryRun }) =>
      jobRunner(readSettings, () => import("./planMove.ts"))((jobs, _, loaded) => jobs.planMove(loaded, dryRun))
  ).pipe(
    Command.withDescription(
      "Move the SQLite store of this node to the PostgreSQL database in store.url. The node may be running: its next start copies the store. In a cluster, move one node after the other."
    ),
    Command.withShortDescription("Move the store from SQLite to PostgreSQL")
  )

  const prepareJoin = Command.make("prepare-join", {
    merge: switchFlag("merge", "Add them to the cluster instead. The cluster's values win conflicts"),
    dryRun: switchFlag("dry-run", "List them, and change nothing")
  }, (flags) => run((jobs, settings) => jobs.prepareForJoin(settings, flags))).pipe(
    Command.withDescription(
      "Archive the stored settings, users, access rules, API keys, bans and CA of this node, so that a cluster accepts it. Sessions and messages stay. Stop the broker first."
    ),
    Command.withShortDescription("Archive settings and users to join a cluster")
  )

  return Command.make("store").pipe(
    Command.withDescription("Check, copy and move the stored data of a node and all its workers"),
    Command.withSubcommands(
      inOrder<PlacedCommand>([
        placed(10, check),
        placed(20, repair),
        placed(30, stats),
        placed(60, exportTo),
        placed(70, importFrom),
        placed(75, move),
        placed(80, prepareJoin),
        ...ofFeatures
      ])
    )
  )
}
