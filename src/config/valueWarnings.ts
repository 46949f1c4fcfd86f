// Warns of values that are valid, but probably not what their author meant. Pure. The values keep their meaning.
// No warning quotes a text, because it may be a secret.
import { formatDuration } from "../base/std/Quantity.ts"
import type { Catalog } from "./Catalog.ts"
import { spaceAround } from "./Secret.ts"
import { isDuration } from "./settingCodecs.ts"
import type { SettingsSource, Tree } from "./SettingsSource.ts"
import { leavesOf, settingAt } from "./stored/keys.ts"
import type { StoredValues } from "./stored/Revision.ts"
import { withoutUnit } from "./stored/withUnits.ts"
import type { Setting } from "./table.ts"

/** True if the author of this duration without a unit has probably meant seconds. */
const looksLikeSeconds = ({ codec: { shape }, default: standard }: Setting, number: number): boolean => {
  if (!isDuration(shape) || typeof standard !== "number") return false
  // A default of 0 means "off", so it says nothing about usual values.
  const usual = standard || 30_000
  const isRoundInMillis = number % (usual > 3_600_000 ? 60_000 : 1_000) === 0
  const isRoundInSeconds = number > 1_000 && number % 600 === 0 && number * 1_000 <= shape.maximum
  return !isRoundInMillis && (number < usual / 30 || isRoundInSeconds)
}

/** Only stored values can lack their unit (stored/withUnits.ts). */
export const durationWarnings = (catalog: Catalog, values: StoredValues): ReadonlyArray<string> =>
  [...values].flatMap(([key, value]) => withoutUnit(settingAt(catalog, key), key, value))
    .filter(({ number, setting }) => looksLikeSeconds(setting, number))
    .map(({ key, number }) =>
      `stored: ${key}: ${number} was stored without a unit, so it means ${number / 1_000} seconds. ` +
      `Set "${formatDuration(number * 1_000)}" for ${number} seconds, or "${number}ms" to keep it`
    )

/** Files and stored settings keep white space too. `leftoversOf` finds it in the environment and the flags. */
export const secretWarnings = (catalog: Catalog, { originOf, tree }: SettingsSource): ReadonlyArray<string> =>
  [...leavesOf(tree)].flatMap(([key, value]) => {
    const { codec } = settingAt(catalog, key) ?? {}
    // An invitation is trimmed.
    const isSecret = codec?.isSecret === true && codec.shape.kind === "text" && key !== "cluster.token"
    const space = isSecret && typeof value === "string" ? spaceAround(value) : undefined
    return space === undefined ? [] : `${originOf(key.split("."))}: ${key} ${space}`
  })

/** Env files, Compose files and units leave these in a value. A shell would have removed or replaced them. */
const leftovers: ReadonlyArray<readonly [pattern: RegExp, cause: string]> = [
  [/^[^\n]*\r$/, "ends with a carriage return. Save the env file with LF line ends"],
  [/^[^\n]*\n$/, "ends with a line break. Remove it, as with echo -n"],
  [/^["'“‘][^\n]*["'”’]\s*$/, "is in quotes, and they are part of it. Remove them"],
  [/^\$[{(][A-Z_][A-Z\d_]*[})]$/, "is the name of a variable, which was not expanded. Write the value itself"],
  [/^[^\n]*[ \t]# ?\w[^\n]*$/, "has a # comment, which is part of it. Put the comment on its own line"]
]

/** Says what is odd about the text of a variable or flag, as in "its value ends with …". */
export const leftoverIn = (text: string, isList = false): string | undefined => {
  const cause = isList && /^\[\s*["'\]]/.test(text)
    ? "is in brackets, and they are part of it. Write the items alone, with commas between them"
    : leftovers.find(([pattern]) => pattern.test(text))?.[1] ??
      (text.trim() === text || text.includes("\n") ? undefined : "begins or ends with a blank. Remove it")
  return cause && `its value ${cause}`
}

/** The key and what is odd about its value, for each text of the environment or the flags. */
export const leftoversOf = (catalog: Catalog, tree: Tree): ReadonlyMap<string, string> =>
  new Map([...leavesOf(tree)].flatMap(([key, value]) => {
    const shape = settingAt(catalog, key)?.codec.shape ?? { kind: "text" }
    // Quotes, blanks and line ends are usual in these.
    if (typeof value !== "string" || /\.(?:sql|template|\w*query)$/.test(key)) return []
    const isTrimmed = shape.kind === "list"
      ? (shape.separator ?? shape.choices) !== undefined
      : ["number", "boolean", "tables"].includes(shape.kind)
    const cause = leftoverIn(isTrimmed ? value.trim() : value, shape.kind === "list")
    return cause === undefined ? [] : [[key, cause] as const]
  }))
