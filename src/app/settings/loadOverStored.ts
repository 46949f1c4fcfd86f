// Loads a file, an environment or flags that set only some keys of a stored table, as `--set listeners.tls.port=8884` does.
// Invariant: without the stored settings, such a listener stays closed, and any other such table does not exist.
import { Console, Effect, Result } from "effect"
import { decodeSettings } from "../../config/decodeSettings.ts"
import { type LoadedSettings, type LoadOptions, loadSettings } from "../../config/loadSettings.ts"
import type { SettingsSource } from "../../config/SettingsSource.ts"
import { tableOf } from "../../config/stored/keys.ts"
import { withStored } from "../../config/stored/withStored.ts"
import type { Named } from "../../config/table.ts"
import { latestOnDisk } from "./storedOnDisk.ts"

const invalidKeys = (sources: ReadonlyArray<SettingsSource>): ReadonlyArray<string> =>
  Result.match(decodeSettings(sources), { onSuccess: () => [], onFailure: (all) => all.map(({ path }) => path) })

/** The node needs all other tables before it has opened its store. */
const canWait = (table: string): boolean => /^(?:listeners|bridges|sinks|message_rules|streams)\./.test(table)

const decodeWholeTables = (sources: ReadonlyArray<SettingsSource>) => {
  const incomplete = invalidKeys(sources).map(tableOf)
  if (!incomplete.every(canWait)) return decodeSettings(sources)
  const isWhole = (kind: string) => ({ name }: Named<object>) => !incomplete.includes(`${kind}.${name}`)
  return Result.map(decodeSettings(sources, { isPart: true }), (settings) => ({
    ...settings,
    listeners: settings.listeners.map((one) => isWhole("listeners")(one) ? one : { ...one, enabled: false }),
    bridges: settings.bridges.filter(isWhole("bridges")),
    sinks: settings.sinks.filter(isWhole("sinks")),
    message_rules: settings.message_rules.filter(isWhole("message_rules")),
    streams: settings.streams.filter(isWhole("streams"))
  }))
}

/** Returns undefined unless the stored settings remove each error. Their own errors do not count here. */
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
    ({ message }) => Effect.as(Console.error(`warning: the stored settings are left out: ${message}`), undefined)
  )
)
