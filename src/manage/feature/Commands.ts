// A feature's part of the command line. Every command but the start of a broker loads these declarations, so they
// import their work when they run.
import type { Effect, Result } from "effect"
import type { Command } from "effect/cli"
import type { ExitWith } from "../../base/terminal/Exit.ts"
import type { PlacedCommand } from "../../base/terminal/PlacedCommand.ts"
import type { Catalog } from "../../config/Catalog.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Settings } from "../../config/Settings.ts"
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

export interface InitHost {
  /** Asks the person at the terminal. */
  readonly ask: (question: string) => Effect.Effect<string, ExitWith>
  /** Like `ask`, without echo. */
  readonly askSecret: (label: string) => Effect.Effect<string, ExitWith>
  /** Returns the settings that the broker would have with these stored values, or a line for each error. */
  readonly settingsWith: (values: Readonly<Record<string, string>>) => Result.Result<Settings, ReadonlyArray<string>>
}

/** A feature's part of `emqttd init`. */
export interface InitStep {
  /** Returns the values to store. It runs only if `init` asks questions. */
  readonly ask: (host: InitHost, settings: Settings) => Effect.Effect<Readonly<Record<string, string>>, ExitWith>
  /** Its row in the report. */
  readonly row: (settings: Settings) => readonly [name: string, text: string]
}

/** Each list has the name of the parent command. */
export interface Commands {
  readonly emqttd?: ReadonlyArray<PlacedCommand>
  readonly store?: ReadonlyArray<PlacedCommand>
  readonly ctl?: ReadonlyArray<CtlCommand>
  readonly ctlCluster?: ReadonlyArray<PlacedCommand<Target>>
  readonly initStep?: () => Promise<InitStep>
  /** Supplies the credentials of `ctl --url` without a key. */
  readonly findLogin?: FindLogin
}
