// Chooses the engine if the settings name none: `store.url` selects PostgreSQL. But a node whose data directory has a
// SQLite store keeps using it until it has moved (StoreMove.ts), because it would start without its sessions and users.
import { existsSync } from "node:fs"
import * as path from "node:path"
import { tryOr } from "../base/std/errors.ts"
import { nodeDefaults } from "./sections/node.ts"
import type { Settings } from "./Settings.ts"
import { fileSource, type SettingsSource, valueAt } from "./SettingsSource.ts"
import { moveFile, readMove } from "./StoreMove.ts"

export const sqliteFileName = "store.sqlite"

const lastValue = (sources: ReadonlyArray<SettingsSource>, ...key: ReadonlyArray<string>): unknown =>
  sources.map(({ tree }) => valueAt(tree, key)).findLast((value) => value !== undefined)

export const dataDirIn = (sources: ReadonlyArray<SettingsSource>): string => {
  const named = lastValue(sources, "node", "data_dir")
  return typeof named === "string" ? named : nodeDefaults.dataDir
}

export const givenEngine = (given: ReadonlyArray<SettingsSource>): unknown => lastValue(given, "store", "engine")

export const engineSource = (engine: "sqlite" | "postgres", origin = "store.url"): SettingsSource =>
  fileSource(origin, { store: { engine } }, new Map())

/** Returns one source with `store.engine`, or none if `given` needs none. */
export const engineSources = (given: ReadonlyArray<SettingsSource>): ReadonlyArray<SettingsSource> => {
  if (!lastValue(given, "store", "url")) return []
  const [dataDir, engine] = [dataDirIn(given), givenEngine(given)]
  // The start reports a damaged file.
  const state = tryOr(() => readMove(dataDir)?.state, undefined)
  if (state === "planned" && engine === "postgres") return [engineSource("sqlite", moveFile(dataDir))]
  if (engine !== undefined) return []
  const file = path.join(dataDir, sqliteFileName)
  if (existsSync(file) && (state ?? "planned") === "planned") return [engineSource("sqlite", file)]
  return [fileSource("store.url", { store: { engine: "postgres" } }, new Map())]
}

export const moveWarnings = ({ node, store }: Settings): ReadonlyArray<string> => {
  const failure = store.url === "" ? undefined : tryOr(() => readMove(node.dataDir)?.failure, undefined)
  return failure === undefined ? [] : [`the move to PostgreSQL has failed, and the next start tries again: ${failure}`]
}
