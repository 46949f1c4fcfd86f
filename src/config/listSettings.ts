// Lists the settings in force and where each is set, for `emqttd ctl settings`. Pure.
// No value is a secret, as in `emqttd config dump`.
import { Schema } from "effect"
import type { LoadedSettings } from "./loadSettings.ts"
import { settingsTree } from "./renderSettings.ts"
import type { Settings } from "./Settings.ts"
import { isTree, type Path, type Tree, valueAt } from "./SettingsSource.ts"

export interface ListedSetting {
  /** As in the file, such as "listeners.tcp.port". */
  readonly key: string
  /** As in the file: durations and sizes are texts. A secret is "********". */
  readonly value: Schema.Json
  /** "emqttd.toml:12", "EMQTTD_NODE__NAME", "--port" or "default". */
  readonly origin: string
}

export type SettingsWithOrigin = Pick<LoadedSettings, "settings" | "originOf">

const isJson = Schema.is(Schema.Json)

function* leavesOf(tree: Tree, path: Path = []): Iterable<readonly [Path, Schema.Json]> {
  for (const [key, value] of Object.entries(tree)) {
    if (isTree(value)) yield* leavesOf(value, [...path, key])
    // Only the values of a plugin can be something else, such as a date.
    else yield [[...path, key], isJson(value) ? value : JSON.parse(JSON.stringify(value))]
  }
}

/**
 * `loaded` are the settings as they were read: those of the last reload first, then those of the start. A setting that
 * needs a restart still has the value of the start.
 */
export const listSettings = (
  current: Settings,
  loaded: ReadonlyArray<SettingsWithOrigin>
): ReadonlyArray<ListedSetting> => {
  const sources = loaded.map(({ originOf, settings }) => ({ originOf, tree: settingsTree(settings) }))
  return [...leavesOf(settingsTree(current))].map(([path, value]) => {
    const text = JSON.stringify(value)
    const source = sources.find(({ tree }) => JSON.stringify(valueAt(tree, path)) === text)
    const origin = source === undefined ? "set by the broker" : source.originOf(path) ?? "default"
    return { key: path.join("."), value, origin }
  })
}
