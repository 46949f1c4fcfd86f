// The schema between a tree of settings and `Settings`. A tree has tables with snake_case keys, from TOML, YAML, the
// environment or flags. Decoding adds the defaults and finds all errors. Encoding returns the tree, for
// `emqttd config dump`.
import { Record, Schema } from "effect"
import { sections, type Settings } from "./Settings.ts"
import { type Fields, withDefault } from "./table.ts"

// Each table has the schema from which its type in `Settings` is derived.
export const SettingsSchema = Schema.Struct(
  Record.map(sections, ({ defaults, schema }) => withDefault(schema, defaults))
) as Schema.Codec<Settings, unknown>

const keysOf = (table: string, fields: Fields): ReadonlyArray<readonly [string, ReadonlyArray<string>]> => {
  const all = Object.values(fields)
  const below = all.flatMap((one) => one.fields === undefined ? [] : keysOf(`${table}.${one.key}`, one.fields))
  return all.length === 0 ? [] : [[table, all.map(({ key }) => key)], ...below]
}

/** If a key stands in a wrong table, "did you mean" names the first table that has it. So the likely ones come first. */
const rankOf = (table: string): number =>
  table === "listeners" || table === "bridges" ? 0 : table.startsWith("http") || table === "kafka_sources" ? 2 : 1

/** The keys of each table; `listeners.*` stands for every listener. */
export const knownKeys: ReadonlyMap<string, ReadonlyArray<string>> = new Map(
  Object.entries(sections)
    .sort(([a], [b]) => rankOf(a) - rankOf(b))
    .flatMap(([name, { example, fields }]) => keysOf(example === undefined ? name : `${name}.*`, fields))
)
