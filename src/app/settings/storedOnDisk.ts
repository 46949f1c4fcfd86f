// Reads and writes the stored settings without a broker, for commands such as `emqttd check` and `emqttd init`.
import { Clock, Console, Effect, Result } from "effect"
import { settingsBy } from "../../config/Catalog.ts"
import type { KeyError } from "../../config/guard/tablesOf.ts"
import { type LoadedSettings, type LoadOptions, SettingsInvalid } from "../../config/loadSettings.ts"
import { nodeNameOf } from "../../config/nodeAddresses.ts"
import type { SettingsSource } from "../../config/SettingsSource.ts"
import { type Change, changeValues } from "../../config/stored/changeValues.ts"
import { sectionOf, tableOf } from "../../config/stored/keys.ts"
import { noRevision, recordOf, revisionAfter } from "../../config/stored/Revision.ts"
import { errorLine, storedOrigin, withStored } from "../../config/stored/withStored.ts"
import type { Named } from "../../config/table.ts"
import { readApplied, writeApplied } from "../../manage/config/stored/appliedFile.ts"
import { readLatestRevision, revisionKindName } from "../../manage/config/stored/Revisions.ts"
import { checkOnNode, type UsableSettings, usableSettings } from "../../manage/config/stored/usableSettings.ts"
import { type Engine, noChanges, type RecordRow, type StoreFailure } from "../../store/Engine.ts"
import { keepsNothing, openIfStored } from "../../store/workers/workerStores.ts"
import { catalog, decodeSettings, loadSettings } from "./catalog.ts"

/**
 * Reads the latest revision from the store of the node, or of its first worker. The node may be running. A database is
 * asked only if the data directory shows that this node has had stored settings.
 */
export const latestOnDisk = Effect.fnUntraced(function* (base: LoadedSettings) {
  // The settings of a worker name its own store.
  const settings = Result.getOrElse(decodeSettings(base.sources, { isPart: true }), () => base.settings)
  const { admin, node, store } = settings
  if (admin.storedSettings !== "on" || keepsNothing(settings)) return noRevision
  if (store.engine === "postgres" && (yield* readApplied(node.dataDir)) === undefined) return noRevision
  const reader = yield* openIfStored(settings)
  if (reader === undefined) return noRevision
  const latest = yield* readLatestRevision(reader)
  for (const row of reader.damaged) yield* Console.warn(`warning: ${reader.description}: damaged row: ${row}`)
  return latest
}, Effect.scoped)

const invalid = (errors: ReadonlyArray<KeyError>) =>
  new SettingsInvalid({ errors: errors.map((error) => `${storedOrigin}: ${errorLine(error)}`) })

/** Returns the settings that the node would start with, if all its ports are free. */
export const usableOnDisk = (base: LoadedSettings): Effect.Effect<UsableSettings, StoreFailure> =>
  Effect.flatMap(latestOnDisk(base), (latest) => usableSettings(base, [latest], checkOnNode()))

/**
 * Writes a revision into the store of a node that does not run, in one commit with `records`. Returns the settings that
 * the node will have.
 */
export const storeSettings = Effect.fnUntraced(function* (
  engine: Engine,
  base: LoadedSettings,
  { author, records, ...change }: Change & { readonly author: string; readonly records: ReadonlyArray<RecordRow> }
): Effect.fn.Return<LoadedSettings, SettingsInvalid | StoreFailure> {
  const parent = yield* readLatestRevision(engine)
  const { values } = yield* Effect.mapError(Effect.fromResult(changeValues(catalog, parent.values, change)), invalid)
  const loaded = yield* Effect.mapError(Effect.fromResult(withStored(base, values)), invalid)
  const time = yield* Clock.currentTimeMillis
  const revision = revisionAfter(parent, { author, node: nodeNameOf(base.settings), time, settles: [], values })
  const record = { kind: revisionKindName, key: revision.id, value: recordOf(revision) }
  yield* engine.commit({ ...noChanges, records: [...records, record] }, engine.highest.committedAt)
  yield* writeApplied(base.settings.node.dataDir, revision.id, base.settings, loaded.settings)
  return loaded
})

const invalidKeys = (sources: ReadonlyArray<SettingsSource>): ReadonlyArray<string> =>
  Result.match(decodeSettings(sources), { onSuccess: () => [], onFailure: (all) => all.map(({ path }) => path) })

const canWait = (table: string): boolean =>
  /^http(?:$|_listeners\.)/.test(table) || (table.includes(".") && sectionOf(catalog, table)?.canWait === true)

const decodeWholeTables = (sources: ReadonlyArray<SettingsSource>) => {
  const incomplete = invalidKeys(sources).map((key) => tableOf(catalog, key))
  if (!incomplete.every(canWait)) return decodeSettings(sources)
  return Result.map(decodeSettings(sources, { isPart: true }), (settings) =>
    settingsBy(settings, (_, kind) => {
      const isWhole = ({ name }: Named<object>) => !incomplete.includes(`${kind}.${name}`)
      if (kind === "listeners") return settings.listeners.map((one) => isWhole(one) ? one : { ...one, enabled: false })
      if (kind === "http" && incomplete.includes(kind)) return { ...settings.http, enabled: false }
      const tables = settings[kind]
      return Array.isArray(tables) ? tables.filter(isWhole) : tables
    }))
}

/**
 * Loads a file, an environment or flags that set only some keys of a stored table, as `--set listeners.tls.port=8884`
 * does. Without the stored settings, such a listener stays closed, and any other such table does not exist.
 * Returns undefined unless the stored settings remove each error. Their own errors do not count here.
 */
export const loadOverStored = Effect.fnUntraced(
  function* (options: LoadOptions) {
    const base: LoadedSettings = { ...yield* loadSettings(options, decodeWholeTables), needsStored: true }
    const { values } = yield* latestOnDisk(base)
    const remaining = Result.match(withStored(base, values), { onSuccess: () => [], onFailure: (all) => all })
    const invalid = invalidKeys(base.sources)
    return remaining.some(({ key }) => invalid.includes(key)) ? undefined : base
  },
  Effect.catchTag("SettingsInvalid", () => Effect.undefined),
  Effect.catchTag(
    "StoreFailure",
    ({ message }) => Effect.as(Console.warn(`warning: the stored settings are left out: ${message}`), undefined)
  )
)
