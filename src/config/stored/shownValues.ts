// The form in which stored values leave the broker: in responses, in the history and in an export. Pure.
// A secret is hidden. So is each value whose key or form this release does not know.
import { Option, Schema } from "effect"
import type { Catalog } from "../Catalog.ts"
import { withoutPasswords } from "../renderSettings.ts"
import { hidden } from "../shownAddress.ts"
import type { Setting } from "../table.ts"
import { settingAt } from "./keys.ts"
import { changedKeys, type StoredValues } from "./Revision.ts"
import { withUnits } from "./withUnits.ts"

const isJson = Schema.is(Schema.Json)

/** Returns the value as `config dump` writes it, so without secrets. Undefined if the setting refuses the value. */
export const writtenValue = ({ codec }: Setting, value: unknown): Schema.Json | undefined => {
  const schema = codec.schema()
  const read = Schema.decodeUnknownOption(schema)(value)
  const written = Option.getOrUndefined(Option.flatMap(read, Schema.encodeUnknownOption(schema)))
  return isJson(written) ? written : undefined
}

export const shownValue = (catalog: Catalog, key: string, value: Schema.Json): Schema.Json => {
  const setting = settingAt(catalog, key)
  const shown = withoutPasswords(
    setting?.codec.isSecret === false ? withUnits(setting, value) : setting && writtenValue(setting, value)
  )
  return isJson(shown) ? shown : hidden
}

export const hasHiddenPart = (shown: Schema.Json): boolean => JSON.stringify(shown).includes(hidden)

/** Unlike `shownValue`, it leaves each value alone that cannot be a secret. */
export const withoutSecrets = (catalog: Catalog, values: StoredValues): StoredValues =>
  new Map([...values].map(([key, value]) => {
    const shown = settingAt(catalog, key)?.codec.isSecret === false ? value : shownValue(catalog, key, value)
    return [key, hasHiddenPart(shown) ? shown : value]
  }))

/** A changed secret is listed, although it looks the same on both sides. */
export const differenceOf = (catalog: Catalog, before: StoredValues, after: StoredValues) =>
  changedKeys(before, after).map((key) => {
    const [former, next] = [before.get(key), after.get(key)]
    return {
      key,
      ...(former !== undefined && { before: shownValue(catalog, key, former) }),
      ...(next !== undefined && { after: shownValue(catalog, key, next) })
    }
  })
