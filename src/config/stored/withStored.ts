// Puts stored values beneath the file, the environment and the flags, and checks them together like a file.
// A key of the file, the environment or a flag always wins over a stored one.
import { Result } from "effect"
import { type Catalog, catalogOf } from "../Catalog.ts"
import { decodeSettings, namesListeners } from "../decodeSettings.ts"
import { confineStored } from "../guard/confineStored.ts"
import type { KeyError } from "../guard/tablesOf.ts"
import type { LoadedSettings } from "../loadSettings.ts"
import { defaultWebSocketListener, type Settings } from "../Settings.ts"
import { assignmentSource, fileSource, type SettingsSource } from "../SettingsSource.ts"
import { settingsWarnings } from "../settingsWarnings.ts"
import { durationWarnings, secretWarnings } from "../valueWarnings.ts"
import { workerSettings } from "../workerSettings.ts"
import { isWithinTable, settingAt } from "./keys.ts"
import type { StoredValues } from "./Revision.ts"
import { withUnits } from "./withUnits.ts"

/** The origin of a stored value, as `emqttd ctl settings` shows it. */
export const storedOrigin = "stored"

/** A broker that lacks the sources of its settings, such as a recovery broker, only keeps and passes on revisions. */
export const storedSettingsMode = ({ settings, sources }: LoadedSettings): Settings["admin"]["storedSettings"] =>
  sources.length === 0 ? "off" : settings.admin.storedSettings

/** Returns the location in the file, the environment or the flags that sets this key. */
export const fixedAt = (base: LoadedSettings, key: string): string | undefined => base.originOf(key.split("."))

/** Returns the values whose keys are set nowhere else. */
export const valuesInEffect = (base: LoadedSettings, values: StoredValues): StoredValues =>
  new Map([...values].filter(([key]) => fixedAt(base, key) === undefined))

export const storedSource = (values: StoredValues): SettingsSource => {
  const { tree } = assignmentSource([...values].map(([key, value]) => ({ path: key.split("."), value, origin: "" })))
  return fileSource(storedOrigin, tree, new Map())
}

const sourceWithUnits = (catalog: Catalog, values: StoredValues): SettingsSource =>
  storedSource(new Map([...values].map(([key, value]) => [key, withUnits(settingAt(catalog, key), value)])))

/** True if the default WebSocket listener exists, although stored values name listeners. In a file they would close it. */
export const keepsWebSocket = (base: LoadedSettings, values: StoredValues): boolean =>
  [...values.keys()].some((key) => isWithinTable(key, "listeners")) &&
  !base.sources.some(({ tree }) => namesListeners(tree))

const webSocketSource: SettingsSource = { tree: { listeners: { ws: {} } }, originOf: () => undefined }

/**
 * `base` has the file, the environment and the flags. A worker gets its own settings. With `isPart`, each value is
 * checked only by itself.
 */
export const withStored = (
  base: LoadedSettings,
  all: StoredValues,
  { isPart = false } = {}
): Result.Result<LoadedSettings, ReadonlyArray<KeyError>> => {
  const values = valuesInEffect(base, all)
  if (values.size === 0 && base.needsStored === undefined) return Result.succeed(base)
  const catalog = catalogOf(base.settings)
  const stored = sourceWithUnits(catalog, values)
  const sources = [...(keepsWebSocket(base, values) ? [webSocketSource] : []), stored, ...base.sources]
  const originOf: LoadedSettings["originOf"] = (path) => base.originOf(path) ?? stored.originOf(path)
  return decodeSettings(catalog, sources, { isPart, storedKeys: [...values.keys()] }).pipe(
    Result.mapError((errors) => errors.map(({ message, path }): KeyError => ({ key: path, message }))),
    Result.flatMap((decoded) => confineStored(decoded, values.keys())),
    Result.map((confined) => {
      const settings = workerSettings(originOf(["listeners", "ws"]) === undefined ? withUnasked(confined) : confined)
      // The stored values may have removed their cause.
      const outdated = new Set(settingsWarnings(base.settings))
      const warnings = [
        ...new Set([
          ...base.warnings.filter((warning) => !outdated.has(warning)),
          ...durationWarnings(catalog, values),
          ...secretWarnings(catalog, stored),
          ...settingsWarnings(settings)
        ])
      ]
      return { ...base, settings, originOf, warnings }
    })
  )
}

/** Listeners.ts knows the default WebSocket listener by this object, and goes on without it if its port is in use. */
const withUnasked = (settings: Settings): Settings => ({
  ...settings,
  listeners: settings.listeners.map((one) => one.name === "ws" ? defaultWebSocketListener : one)
})

/** One line, such as "listeners.tls.port: expected …". */
export const errorLine = ({ key, message }: KeyError): string => key === "" ? message : `${key}: ${message}`
