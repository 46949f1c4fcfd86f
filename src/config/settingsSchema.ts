// The schema between a tree of settings and `Settings`. A tree has tables with snake_case keys, from TOML, YAML, the
// environment or flags. Decoding adds the defaults and finds all errors. Encoding returns the tree, for
// `emqttd config dump`.
import { Record, Schema } from "effect"
import type { Catalog } from "./Catalog.ts"
import type { Settings } from "./Settings.ts"
import { type Section, withDefault } from "./table.ts"

const schemas = new WeakMap<Section, Schema.Codec<unknown, unknown>>()

const schemaOf = (section: Section) => {
  const schema = schemas.get(section) ?? withDefault(section.schema(), section.defaults)
  schemas.set(section, schema)
  return schema
}

/** Has only the tables that `given` has. Building the others would cost each start time and memory. */
export const settingsSchema = ({ sections }: Catalog, given: object) =>
  // Each table has the schema from which its type in `Settings` is derived.
  Schema.Struct(Record.map(Record.filter(sections, (_, name) => name in given), schemaOf)) as Schema.Codec<
    Partial<Settings>,
    unknown
  >
