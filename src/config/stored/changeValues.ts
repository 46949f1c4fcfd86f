// Applies `set` and `unset` to the stored values. It checks the keys, the size, and that durations have a unit.
// withStored.ts checks the values. Pure.
import { Result, Schema } from "effect"
import { isDeepStrictEqual } from "node:util"
import { JsonError, readJson } from "../../base/platform/json/readJson.ts"
import type { Catalog } from "../Catalog.ts"
import { suggestionFor } from "../decodeSettings.ts"
import type { KeyError } from "../guard/tablesOf.ts"
import { parseToml } from "../parseToml.ts"
import { unitError } from "../settingCodecs.ts"
import { isTree } from "../SettingsSource.ts"
import { isWithinTable, leavesOf, sectionOf, settingAt, tableOf } from "./keys.ts"
import type { StoredValues } from "./Revision.ts"
import { hasHiddenPart, shownValue, writtenValue } from "./shownValues.ts"
import { withoutUnit } from "./withUnits.ts"

export interface Change {
  /** Keys or whole tables. They are removed first. */
  readonly unset?: ReadonlyArray<string> | undefined
  readonly set?: Readonly<Record<string, unknown>> | undefined
}

export interface ChangedValues {
  readonly values: StoredValues
  /** The keys that the change sets. A secret that came back as ******** is not among them. */
  readonly setKeys: ReadonlyArray<string>
}

/** The limit for all values together, as JSON. A revision must fit into a request to another node. */
const maxBytes = 128 * 1024
const maxKeys = 4_000
const tooLarge: KeyError = {
  key: "",
  message: "the stored settings may have at most 128 KiB and 4,000 keys. Move some into the settings file"
}

export const isTooLarge = (values: StoredValues): boolean =>
  values.size > maxKeys || Buffer.byteLength(JSON.stringify([...values])) > maxBytes

const isJson = Schema.is(Schema.Json)

export const changeValues = (
  catalog: Catalog,
  former: StoredValues,
  { set = {}, unset = [] }: Change
): Result.Result<ChangedValues, ReadonlyArray<KeyError>> => {
  if (JSON.stringify([set, unset]).length > 2 * maxBytes) return Result.fail([tooLarge])
  const given = [
    ...leavesOf(Object.fromEntries(Object.entries(set).map(([key, one]) => [key, parsed(catalog, key, one)])))
  ]
  if (given.length + unset.length > maxKeys) return Result.fail([tooLarge])
  const formerKeys = [...former.keys()]
  // A stored key can always be removed, even if this release does not know it.
  const unknown = [
    ...given.map(([key]) => key).filter((key) => !isWellFormed(key) || settingAt(catalog, key) === undefined),
    ...unset.filter((key) => !isKnown(catalog, key) && !formerKeys.some((one) => isWithinTable(one, key)))
  ]
  if (unknown.length > 0) return Result.fail(unknown.slice(0, 20).map((key) => unknownKey(catalog, key)))
  // With a new secret and with ******** for the same key, the old secret would count as set again.
  const lastIndex = new Map(given.map(([key], index) => [key, index]))
  const repeated = given.find(([key], index) => lastIndex.get(key) !== index)
  if (repeated !== undefined) return Result.fail([{ key: repeated[0], message: "the change sets this key twice" }])

  const values = new Map([...former].filter(([key]) => !unset.some((table) => isWithinTable(key, table))))
  const setKeys: Array<string> = []
  for (const [key, value] of given) {
    const present = former.get(key)
    const isSentBack = present !== undefined && isJson(value) && hasHiddenPart(value) &&
      isDeepStrictEqual(value, shownValue(catalog, key, present))
    values.set(key, isSentBack ? present : normalized(catalog, key, parsed(catalog, key, value)))
    if (!isSentBack) setKeys.push(key)
  }
  if (isTooLarge(values)) return Result.fail([tooLarge])
  const errors = setKeys.flatMap((key) => unitErrors(catalog, key, values.get(key) ?? null))
  return errors.length > 0 ? Result.fail(errors) : Result.succeed({ values, setKeys })
}

const unitErrors = (catalog: Catalog, key: string, value: Schema.Json): ReadonlyArray<KeyError> =>
  withoutUnit(settingAt(catalog, key), key, value).map(({ key, number, setting: { codec } }) => ({
    key,
    message: unitError((input) => codec.read?.(input), number) ?? `expected a duration with a unit, got ${number}`
  }))

const isWellFormed = (key: string): boolean =>
  key.split(".").every((level) => /^[\w-]{1,64}$/.test(level) && level !== "__proto__")

/** True for a setting, a table, or a kind of tables such as "bridges". */
const isKnown = (catalog: Catalog, key: string): boolean =>
  isWellFormed(key) && sectionOf(catalog, key) !== undefined &&
  (key === tableOf(catalog, key) || settingAt(catalog, key) !== undefined)

const unknownKey = (catalog: Catalog, whole: string): KeyError => {
  const key = whole.length > 200 ? `${whole.slice(0, 200)}…` : whole
  if (!isWellFormed(key)) {
    return { key, message: "expected names of up to 64 letters a-z, digits, - and _, with dots between them" }
  }
  if (isKnown(catalog, key)) return { key, message: "this is a table; name one of its keys" }
  const suggestion = suggestionFor(catalog, key.split("."))
  return { key, message: suggestion === undefined ? "unknown key" : `unknown key; did you mean ${suggestion}?` }
}

/** A command line has only texts. So lists and tables may come as JSON or TOML in a text. */
const parsed = (catalog: Catalog, key: string, value: unknown): unknown => {
  const kind = settingAt(catalog, key)?.codec.shape.kind
  if (typeof value !== "string" || kind === "text" || kind === "path" || !/^\s*[[{]/.test(value)) return value
  const json = readJson(value, 8)
  if (isJson(json) && !(json instanceof JsonError)) return json
  return Result.getOrUndefined(parseToml(`value = ${value}`))?.tree["value"] ?? value
}

/** Turns "5" into 5, and "a, b" into a list. Secrets and invalid values stay as they are. */
const normalized = (catalog: Catalog, key: string, value: unknown): Schema.Json => {
  const setting = settingAt(catalog, key)
  const isList = setting?.codec.shape.kind === "tables"
  const written = setting?.codec.isSecret === false && !isList ? writtenValue(setting, value) : undefined
  // The tables of the TOML parser have no prototype, unlike those that come back from the store.
  const plain = readJson(JSON.stringify(written ?? (isList && isTree(value) ? [value] : value)))
  return isJson(plain) ? plain : null
}
