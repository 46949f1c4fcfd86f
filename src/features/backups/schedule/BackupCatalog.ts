// The list of the backups that this node has written, in a file of its data directory. Only these files are ever
// deleted, in the order of the list. So neither a wrong clock nor another node in the same directory can cost a backup,
// and a node that has lost its data does not rotate the good backups away.
import { Option, Schema } from "effect"
import * as path from "node:path"
import { createDataFile, readDataFile, replaceDataFile } from "../../../base/platform/dataFiles.ts"
import { readJson } from "../../../base/platform/json/readJson.ts"
import { catalogFile } from "../settings.ts"

const Stored = Schema.Struct({
  /** The oldest comes first. `at` is a time of the broker's clock. */
  backups: Schema.Array(Schema.Struct({ file: Schema.String, at: Schema.Finite })),
  /** The backup that was being written. After a crash, its files are left. */
  unfinished: Schema.optional(Schema.String)
})

/** Files that are missing stay in the list up to this length, because their disk may come back. */
const maxListed = 2_000

/** Notes that the node had a schedule. An existing catalog stays as it is. */
export const createCatalog = (dataDir: string): void =>
  void createDataFile(catalogFile(dataDir), JSON.stringify({ backups: [] } satisfies typeof Stored.Type))

export class BackupCatalog {
  backups: typeof Stored.Type["backups"] = []
  unfinished: string | undefined
  private readonly file: string

  constructor(dataDir: string) {
    this.file = catalogFile(dataDir)
  }

  /** Throws if the file is unreadable. */
  load(): void {
    const text = readDataFile(this.file)
    if (text === undefined) return
    const stored = Schema.decodeUnknownOption(Stored)(readJson(text))
    if (Option.isNone(stored)) throw new Error(`${this.file} is damaged`)
    this.backups = stored.value.backups
    this.unfinished = stored.value.unfinished
  }

  save(): void {
    this.backups = this.backups.slice(-maxListed)
    replaceDataFile(this.file, JSON.stringify({ backups: this.backups, unfinished: this.unfinished }))
  }

  within(directory: string): BackupCatalog["backups"] {
    return this.backups.filter(({ file }) => path.dirname(file) === directory)
  }
}
