// Decodes settings as a node does if some of their keys are stored.
import { Result } from "effect"
import { decodeSettings } from "../../src/app/settings/catalog.ts"
import { confineStored } from "../../src/config/guard/confineStored.ts"
import { assignmentSource } from "../../src/config/SettingsSource.ts"

export type Values = Readonly<Record<string, unknown>>

/** `fixed` are the values of the settings file. Throws if the values cannot be decoded. */
export const confined = (stored: Values, fixed: Values = {}) => {
  const all = Object.entries({ ...stored, ...fixed }).map(([key, value]) => ({
    path: key.split("."),
    value,
    origin: key
  }))
  const decoded = Result.getOrThrowWith(
    decodeSettings([assignmentSource(all)], { storedKeys: Object.keys(stored) }),
    (errors) => new Error(JSON.stringify(errors))
  )
  return confineStored(decoded, Object.keys(stored))
}

export const confinedSettings = (stored: Values, fixed: Values = {}) =>
  Result.getOrThrowWith(confined(stored, fixed), (errors) => new Error(JSON.stringify(errors)))
