// Finds the stored settings that 0.5.0 cannot read. Such a node applies no revision that has one. A new key needs no
// entry here, because formerSettings.json lists the old ones (scripts/release/formerSettings.ts). Pure.
import type { Catalog } from "../../config/Catalog.ts"
import { sectionOf, tableOf } from "../../config/stored/keys.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"
import keysByTable from "./formerSettings.json" with { type: "json" }

/** The values that old settings have gained. */
const newValues: Readonly<Record<string, ReadonlyArray<unknown>>> = {
  "auth_http.response_format": ["status", "go_auth"],
  "plugins.on_failure": ["auto"],
  "plugins.on_timeout": ["auto"],
  "plugins.time_limit": ["auto"]
}

const known = new Set(
  Object.entries(keysByTable).flatMap(([table, keys]) => keys.split(" ").map((key) => `${table}.${key}`))
)

/** Returns "bridges.NAME.addresses" for "bridges.cloud.addresses". A zone has the keys of the general tables. */
const generalKey = (catalog: Catalog, key: string): string => {
  const [table = ""] = key.split(".", 1)
  if (sectionOf(catalog, key)?.example === undefined) return key
  const inTable = key.slice(tableOf(catalog, key).length + 1)
  return table === "zones" ? inTable : `${table}.NAME.${inTable}`
}

export const unknownSettings = (catalog: Catalog, values: StoredValues): ReadonlyArray<string> =>
  [...values].filter(([key, value]) => {
    const general = generalKey(catalog, key)
    return !known.has(general) || newValues[general]?.includes(value) === true
  }).map(([key]) => key)
