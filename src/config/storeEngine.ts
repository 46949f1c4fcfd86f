// Chooses the engine if the settings name none: `store.url` selects PostgreSQL. But a node whose data directory has a
// SQLite store keeps using it, because it would start without its sessions and users.
import { existsSync } from "node:fs"
import * as path from "node:path"
import { nodeDefaults } from "./sections/node.ts"
import { fileSource, type SettingsSource, valueAt } from "./SettingsSource.ts"

export const sqliteFileName = "store.sqlite"

const lastValue = (sources: ReadonlyArray<SettingsSource>, ...key: ReadonlyArray<string>): unknown =>
  sources.map(({ tree }) => valueAt(tree, key)).findLast((value) => value !== undefined)

export const dataDirIn = (sources: ReadonlyArray<SettingsSource>): string => {
  const named = lastValue(sources, "node", "data_dir")
  return typeof named === "string" ? named : nodeDefaults.dataDir
}

/** Returns one source with `store.engine`, or none if `given` needs none. */
export const engineSources = (given: ReadonlyArray<SettingsSource>): ReadonlyArray<SettingsSource> => {
  if (lastValue(given, "store", "engine") !== undefined || !lastValue(given, "store", "url")) return []
  const file = path.join(dataDirIn(given), sqliteFileName)
  const [origin, engine] = existsSync(file) ? [file, "sqlite"] : ["store.url", "postgres"]
  return [fileSource(origin, { store: { engine } }, new Map())]
}
