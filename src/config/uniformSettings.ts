// The settings that should be the same on all nodes of a cluster. If they differ, a client gets other rights, limits or
// messages when it connects to another node. Pure.
// Invariant: secrets, paths and addresses are not among them.
import { Record, Schema } from "effect"
import { sections, type Settings } from "./Settings.ts"
import { valueAt } from "./SettingsSource.ts"

/** Values as texts, by keys such as "queue.capacity". Nodes of earlier releases get them too, so keep their form. */
export const uniformSettings = (settings: Settings): ReadonlyMap<string, string> => {
  const values: Array<readonly [key: string, value: string]> = []
  const names: typeof values = []
  for (const [table, { fields, hasUniformNames }] of Record.toEntries(sections)) {
    for (const [name, { codec, key, marks }] of Object.entries(fields)) {
      if (!marks.includes("uniform")) continue
      values.push([`${table}.${key}`, String(Schema.encodeSync(codec.schema())(valueAt(settings, [table, name])))])
    }
    const tables = settings[table]
    if (hasUniformNames && Array.isArray(tables)) names.push([table, tables.map(({ name }) => name).sort().join()])
  }
  return new Map([values, names].flatMap((list) => list.sort(([a], [b]) => a < b ? -1 : 1)))
}

export interface DifferentSetting {
  readonly key: string
  readonly values: ReadonlyArray<{ readonly value: string; readonly nodes: ReadonlyArray<string> }>
}

/**
 * Compares the uniform settings of nodes. If the release of a node does not know a key, that node is left out for this
 * key.
 */
export const differentSettings = (
  byNode: ReadonlyMap<string, ReadonlyMap<string, string>>
): ReadonlyArray<DifferentSetting> => {
  const rows = [...byNode].flatMap(([node, uniform]) => [...uniform].map(([key, value]) => ({ node, key, value })))
  return [...Map.groupBy(rows, ({ key }) => key)]
    .map(([key, ofKey]) => ({
      key,
      values: [...Map.groupBy(ofKey, ({ value }) => value)]
        .map(([value, same]) => ({ value, nodes: same.map(({ node }) => node).sort() }))
    }))
    .filter(({ values }) => values.length > 1)
}
