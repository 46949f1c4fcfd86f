// Writes settings as a configuration file. Reading that file gives the same settings, except that secrets become
// ********. Used by `emqttd config dump` and `emqttd import`. Pure.
import { Record, Schema } from "effect"
import { catalogOf } from "./Catalog.ts"
import { withoutPassword } from "./Secret.ts"
import type { Settings } from "./Settings.ts"
import { settingsSchema } from "./settingsSchema.ts"
import { isTree, type Tree } from "./SettingsSource.ts"

export const withoutPasswords = (value: unknown): unknown =>
  typeof value === "string"
    ? withoutPassword(value)
    : Array.isArray(value)
    ? value.map(withoutPasswords)
    : isTree(value)
    ? Record.map(value, withoutPasswords)
    : value

/**
 * All tables and keys of the file, with durations and sizes as texts. The type of each setting hides its secrets. An
 * address within any other text, such as a template, loses its password here.
 */
export const settingsTree = (settings: Settings): Tree => {
  const tree = withoutPasswords(Schema.encodeUnknownSync(settingsSchema(catalogOf(settings), settings))(settings))
  return isTree(tree) ? tree : {}
}

export const renderToml = (settings: Settings): string => treeToToml(settingsTree(settings))

export const treeToToml = (tree: Tree): string => {
  const lines: Array<string> = []
  const render = (name: string, table: Tree, brackets: readonly [string, string] = ["[", "]"]) => {
    const entries = Object.entries(table)
    const lists = entries.filter(([, value]) => isLongList(value)).map(([key]) => key)
    const values = entries.filter(([key, value]) => !isTree(value) && !lists.includes(key))
    if (values.length > 0) {
      lines.push(...(lines.length === 0 ? [] : [""]), brackets.join(name))
      for (const [key, value] of values) lines.push(`${tomlKey(key)} = ${tomlValue(value)}`)
    }
    for (const [key, value] of entries) {
      const below = `${name}.${tomlKey(key)}`
      if (isTree(value)) render(below, value)
      else if (lists.includes(key) && Array.isArray(value)) {
        for (const one of value) if (isTree(one)) render(below, one, ["[[", "]]"])
      }
    }
  }
  for (const [name, table] of Object.entries(tree)) if (isTree(table)) render(name, table)
  return lines.join("\n") + "\n"
}

/** True for tables that do not fit into one line. Each gets a header of its own, such as `[[bridges.cloud.topics]]`. */
const isLongList = (value: unknown): boolean =>
  Array.isArray(value) && value.every((one) => isTree(one) && Object.keys(one).length > 0) &&
  tomlValue(value).length > 80

export const renderJson = (settings: Settings): string => JSON.stringify(settingsTree(settings), null, 2) + "\n"

const tomlKey = (key: string): string => /^[A-Za-z0-9_-]+$/.test(key) ? key : JSON.stringify(key)
export const tomlValue = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(tomlValue).join(", ")}]`
    : isTree(value)
    ? `{ ${Object.entries(value).map(([key, below]) => `${tomlKey(key)} = ${tomlValue(below)}`).join(", ")} }`
    // JSON and TOML have the same escapes, except that TOML must escape DEL and JSON does not.
    : JSON.stringify(value).replaceAll("\u007f", "\\u007f")
