// The content of a backup beside its stores.
import { Schema, Struct } from "effect"
import * as path from "node:path"
import { readDataFile } from "../../base/platform/dataFiles.ts"
import { KeptMembership, membershipFile, readMembership } from "../../config/KeptMembership.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import type { Settings } from "../../config/Settings.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"
import { hasLostSchedule } from "./schedule/lostSchedule.ts"

const ConfigFile = Schema.Struct({ name: Schema.String, is_drop_in: Schema.Boolean, text: Schema.String })
export type ConfigFile = typeof ConfigFile.Type

export const Manifest = Schema.Struct({
  node: Schema.String,
  /** In ms since 1970. */
  made_at: Schema.Finite,
  had_schedule: Schema.Boolean,
  /** See schedule/BackupCatalog.ts. */
  series: Schema.optionalKey(Schema.String),
  /** In the order in which the broker reads them. Empty in a backup without secrets. */
  config_files: Schema.Array(ConfigFile),
  /** Only for a node that has invited or was invited. A backup without secrets has none. */
  membership: Schema.optionalKey(Schema.Struct({ kept: KeptMembership, secret: Schema.optional(Schema.String) }))
})
export type Manifest = typeof Manifest.Type

export const configFilesOf = ({ file, texts = [] }: LoadedSettings): ReadonlyArray<ConfigFile> =>
  texts.map(({ name, text }) => ({ name: path.basename(name), is_drop_in: name !== file, text }))

/** All workers of a node have the same. */
export const wholeNodeName = ({ node: { name, worker } }: Settings): string =>
  (worker === 0 ? undefined : nodeOfWorker(name)) ?? name

/** The files are read anew, because peers and secrets change while the node runs. */
const membershipOf = ({ node }: Settings): Pick<Manifest, "membership"> => {
  const dataDir = path.resolve(node.dataDir, node.worker > 1 ? ".." : ".")
  const kept = readMembership(dataDir)
  return kept === undefined
    ? {}
    : { membership: { kept, secret: readDataFile(membershipFile(dataDir, "secret"))?.trim() } }
}

export const withoutSecretFiles = (manifest: Manifest): Manifest => ({
  ...Struct.omit(manifest, ["membership"]),
  config_files: []
})

/** Throws if the files of the membership cannot be read. */
export const manifestOf = (loaded: LoadedSettings, madeAt: number, series: string | undefined): Manifest => ({
  node: wholeNodeName(loaded.settings),
  made_at: madeAt,
  ...series !== undefined && { series },
  had_schedule: loaded.settings.backup.directory !== "" || hasLostSchedule(loaded),
  config_files: configFilesOf(loaded),
  ...membershipOf(loaded.settings)
})
