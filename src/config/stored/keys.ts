// Finds the declaration and the table of a key such as "bridges.cloud.addresses". Pure.
import type { Catalog } from "../Catalog.ts"
import { zoneTables } from "../sections/zone.ts"
import { coreSections } from "../Settings.ts"
import { isTree, type Path, type Tree } from "../SettingsSource.ts"
import type { Section, Setting } from "../table.ts"

/** The settings of a table. Those of a zone have keys with two levels, such as "queue.capacity". */
export const settingsOf = (section: Section): ReadonlyArray<Setting> =>
  section === coreSections.zones
    ? Object.entries(zoneTables).flatMap(([table, fields]) =>
      Object.values<Setting>(fields).map((one) => ({ ...one, key: `${table}.${one.key}`, marks: [] }))
    )
    : Object.values(section.fields)

export const sectionOf = (catalog: Catalog, key: string): Section | undefined => {
  const [name = ""] = key.split(".", 1)
  return catalog.has(name) ? catalog.sections[name] : undefined
}

/** Returns "bridges.cloud" for "bridges.cloud.addresses", and "limits" for "limits.max_connections". */
export const tableOf = (catalog: Catalog, key: string): string =>
  key.split(".", sectionOf(catalog, key)?.example === undefined ? 1 : 2).join(".")

/** Returns undefined for a table or an unknown key. */
export const settingAt = (catalog: Catalog, key: string): Setting | undefined => {
  const section = sectionOf(catalog, key)
  const inTable = key.slice(tableOf(catalog, key).length + 1)
  return section && settingsOf(section).find((one) => one.key === inTable)
}

/** True if `key` is `table` itself or lies below it. */
export const isWithinTable = (key: string, table: string): boolean => key === table || key.startsWith(`${table}.`)

/** Returns the values of a tree with their whole keys. A list is one value. */
export function* leavesOf(tree: Tree, path: Path = []): Iterable<readonly [key: string, value: unknown]> {
  for (const [key, value] of Object.entries(tree)) {
    if (isTree(value)) yield* leavesOf(value, [...path, key])
    else yield [[...path, key].join("."), value]
  }
}
