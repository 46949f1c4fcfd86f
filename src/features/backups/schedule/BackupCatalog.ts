// The list of the backups that this node has written, in a file of its data directory. Only these files are ever
// deleted, in the order of the list. So neither a wrong clock nor another node in the same directory can cost a backup,
// and a node that has lost its data does not rotate the good backups away.
import { Option, Schema } from "effect"
import * as path from "node:path"
import { readDataFile, replaceDataFile } from "../../../base/platform/dataFiles.ts"
import { readJson } from "../../../base/platform/json/readJson.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { catalogFile } from "../settings.ts"

const Stored = Schema.Struct({
  /** A random ID that tells this broker from a new one with its name. A series may have none. */
  series: Schema.optional(Schema.String),
  /** The oldest comes first. `at` is a time of the broker's clock. */
  backups: Schema.Array(Schema.Struct({ file: Schema.String, at: Schema.Finite })),
  /** The backup that was being written. After a crash, its files are left. */
  unfinished: Schema.optional(Schema.String)
})

/** Files that are missing stay in the list up to this length, because their disk may come back. */
const maxListed = 2_000

/** The schedule reports a damaged catalog. */
const readCatalog = (dataDir: string): BackupCatalog | undefined =>
  tryOr(() => {
    const catalog = new BackupCatalog(dataDir)
    return catalog.load() ? catalog : undefined
  }, undefined)

export const seriesOf = (dataDir: string): string | undefined => readCatalog(dataDir)?.series

/** After a restore, the backups of another series neither count as the last backup nor get deleted. */
export const continueSeries = (dataDir: string, series: string | undefined): void => {
  const present = readCatalog(dataDir)
  if (present !== undefined && present.series === series) return
  const catalog = new BackupCatalog(dataDir)
  catalog.series = series
  catalog.save()
}

export class BackupCatalog {
  backups: typeof Stored.Type["backups"] = []
  series: string | undefined
  unfinished: string | undefined
  private readonly file: string

  constructor(dataDir: string) {
    this.file = catalogFile(dataDir)
  }

  /** Returns false if the file is missing. Throws if it is unreadable. */
  load(): boolean {
    const text = readDataFile(this.file)
    if (text === undefined) return false
    const stored = Schema.decodeUnknownOption(Stored)(readJson(text))
    if (Option.isNone(stored)) throw new Error(`${this.file} is damaged`)
    this.backups = stored.value.backups
    this.unfinished = stored.value.unfinished
    this.series = stored.value.series
    return true
  }

  save(): void {
    this.backups = this.backups.slice(-maxListed)
    replaceDataFile(
      this.file,
      JSON.stringify({ backups: this.backups, unfinished: this.unfinished, series: this.series })
    )
  }

  within(directory: string): BackupCatalog["backups"] {
    return this.backups.filter(({ file }) => path.dirname(file) === directory)
  }
}
