// A stored duration without a unit means milliseconds. A change cannot set one, but each revision inherits those of its
// parent. They get their unit where they are read, because only the catalog of settings knows the durations. Pure.
import type { Schema } from "effect"
import { isDuration } from "../settingCodecs.ts"
import { isTree } from "../SettingsSource.ts"
import type { Setting } from "../table.ts"

type Json = Schema.Json

/** Changes the durations in the value of a setting, also those in a list of tables. `key` is that of the value. */
const mapDurations = (
  setting: Setting | undefined,
  key: string,
  value: Json,
  change: (duration: Json, setting: Setting, key: string) => Json
): Json => {
  if (setting === undefined) return value
  if (isDuration(setting.codec.shape)) return change(value, setting, key)
  if (setting.fields === undefined || !Array.isArray(value)) return value
  const fields = Object.values(setting.fields)
  return value.map((table: Json, index) =>
    !isTree(table) ? table : Object.fromEntries(
      Object.entries<Json>(table as Schema.JsonObject).map(([name, one]) => [
        name,
        mapDurations(fields.find((field) => field.key === name), `${key}.${index}.${name}`, one, change)
      ])
    )
  )
}

const lacksUnit = (value: Json): boolean =>
  (typeof value === "number" || typeof value === "string") && /^\s*\d+\s*$/.test(String(value)) && Number(value) > 0

export const withUnits = (setting: Setting | undefined, value: Json): Json =>
  mapDurations(setting, "", value, (one) => lacksUnit(one) ? `${Number(one)}ms` : one)

/** Finds the durations that `withUnits` would change. */
export const withoutUnit = (setting: Setting | undefined, key: string, value: Json) => {
  const found: Array<{ readonly key: string; readonly setting: Setting; readonly number: number }> = []
  mapDurations(setting, key, value, (one, field, at) => {
    if (lacksUnit(one)) found.push({ key: at, setting: field, number: Number(one) })
    return one
  })
  return found
}
