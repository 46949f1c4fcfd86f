// A feature's part of the settings: its tables, and its part in their checks. Each start and each command loads all
// declarations, so code that reads files or needs a parser stands behind `fileChecks`.
import type { Effect } from "effect"
import type { CommonSettings } from "./settingsByTask.ts"
import type { UrlSettings } from "./database/databaseOf.ts"
import type { DatabaseKind } from "./database/splitUrl.ts"
import type { CoreSettings, Settings, TableName } from "./Settings.ts"
import type { Path, Tree } from "./SettingsSource.ts"
import type { Category, Section } from "./table.ts"

export interface SettingsDeclaration {
  /** It gets the declarations of all features, for a table to which other features contribute. */
  readonly tables: (all: ReadonlyArray<SettingsDeclaration>) => {
    readonly [Name in TableName]?: PlacedSection<Settings[Name]>
  }
  /** The few settings that most users of the feature need. */
  readonly common?: CommonSettings
  /** Adds the values that follow from others, before the tree is decoded. */
  readonly withPresets?: (tree: Tree) => Tree
  /** Checks across keys and tables. `tree` shows which keys the sources set. Pure. */
  readonly errors?: (settings: Settings, tree: Tree) => ReadonlyArray<CrossError>
  /** Finds the settings that ask for a protection which has no effect. Each is an error (ignoredSettings.ts). */
  readonly ignored?: (settings: Settings) => ReadonlyArray<IgnoredSettings>
  /** Returns a line for each valid value that is probably a mistake. */
  readonly warnings?: (settings: Settings) => ReadonlyArray<string>
  /** The core checks the URLs and the certificates of these tables. */
  readonly databases?: (settings: Settings) => ReadonlyArray<DatabaseTable>
  /**
   * Returns the settings of the feature's own sessions, or undefined if the zone is not theirs. `capacity` is that of
   * a queue which has no table, because an operator has made it while the broker ran.
   */
  readonly ofZone?: (settings: Settings, zone: string, capacity: number | undefined) => Settings | undefined
  readonly fileChecks?: LazyCode<FileChecks>
}

export interface PlacedSection<Value = unknown> extends Section<Value> {
  readonly category: Category
  /** In `emqttd config dump` it follows this table of the core, ordered by its rank. By default it comes last. */
  readonly place?: readonly [after: keyof CoreSettings, rank: number]
}

/** Code that is loaded only for settings that need it. */
export interface LazyCode<Code> {
  readonly isNeeded: (settings: Settings) => boolean
  readonly load: () => Promise<Code>
}

/** Finds what decoding cannot see, as in the files that settings name. It starts nothing and opens no connection. */
export interface FileChecks {
  /** With "apply", an error keeps the node from applying stored settings. With "report", a command prints it. */
  readonly errors?: (settings: Settings, purpose: "apply" | "report") => Effect.Effect<ReadonlyArray<FileError>>
  readonly warnings?: (settings: Settings) => Effect.Effect<ReadonlyArray<string>>
  /** Only `emqttd check` runs this. It may run code of the operator, as a start does. */
  readonly trial?: (
    settings: Settings
  ) => Effect.Effect<{ readonly errors: ReadonlyArray<FileError>; readonly warnings: ReadonlyArray<string> }>
}

export interface KeyError {
  /** As in "bridges.cloud.password". */
  readonly key: string
  readonly message: string
}

export interface FileError extends KeyError {
  /** A command prints this instead of the key and the message. */
  readonly line?: string
}

/** The first path is reported. The others also contribute to the error. */
export interface CrossError {
  readonly paths: ReadonlyArray<Path>
  readonly message: string
}

export interface IgnoredSettings {
  /** As in "listeners.devices". */
  readonly table: string
  readonly keys: ReadonlyArray<string>
  /** Continues "has no effect, because". */
  readonly because: string
  /** The setting of the same table that makes them take effect. */
  readonly remedy?: { readonly key: string; readonly value: boolean | string; readonly effect: string }
}

export interface DatabaseTable {
  readonly kind: DatabaseKind | undefined
  /** As in "sinks.history". */
  readonly table: string
  readonly values: UrlSettings
}
