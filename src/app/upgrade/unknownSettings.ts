// Finds the stored settings that 0.5.0 cannot read. Such a node applies no revision that has one. A new key needs no
// entry here, because formerSettings.ts lists the old ones. Pure.
import type { Catalog } from "../../config/Catalog.ts"
import { settingAt } from "../../config/stored/keys.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"
import { formerSettings } from "./formerSettings.ts"

/** The values that old settings have gained. */
const newValues: Readonly<Record<string, ReadonlyArray<unknown>>> = {
  "auth_http.response_format": ["status", "go_auth"],
  "authorization.when_revoked": ["withhold"],
  "sinks.max_files": [0]
}

const known = new Set(
  formerSettings.split("\n").flatMap((line) => {
    const [table, ...keys] = line.split(" ")
    return keys.map((key) => `${table}.${key}`)
  })
)

export const unknownSettings = (catalog: Catalog, values: StoredValues): ReadonlyArray<string> =>
  [...values].filter(([key, value]) => {
    // Such as "bridges.addresses" for "bridges.cloud.addresses".
    const general = `${key.split(".", 1)[0]}.${settingAt(catalog, key)?.key}`
    return !known.has(general) || newValues[general]?.includes(value) === true
  }).map(([key]) => key)
