// A feature's part of the command line. Every command but the start of a broker loads these declarations, so they
// import their work when they run.
import type { Effect } from "effect"
import type { Command } from "effect/cli"
import type { ExitWith } from "../../base/terminal/Exit.ts"
import type { PlacedCommand } from "../../base/terminal/PlacedCommand.ts"
import type { Catalog } from "../../config/Catalog.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { FindLogin } from "../ctl/remoteNode.ts"
import type { CtlCommand, Target } from "../ctl/subcommand.ts"

/** Reads the settings that the flags of `emqttd` name. An error ends the command. */
export type ReadSettings = Effect.Effect<
  LoadedSettings,
  ExitWith,
  Command.CommandContext<"emqttd"> | Command.Environment
>

export interface CommandHost {
  readonly catalog: Catalog
  readonly settings: ReadSettings
  /** Includes the stored settings. */
  readonly allSettings: ReadSettings
}

/** Each list has the name of the parent command. */
export interface Commands {
  readonly emqttd?: ReadonlyArray<PlacedCommand>
  readonly store?: ReadonlyArray<PlacedCommand>
  readonly ctl?: ReadonlyArray<CtlCommand>
  readonly ctlCluster?: ReadonlyArray<PlacedCommand<Target>>
  /** Supplies the credentials of `ctl --url` without a key. */
  readonly findLogin?: FindLogin
}
