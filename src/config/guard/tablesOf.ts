// Walks through the tables of the settings, and gives each value its key and its declaration. Pure.
import { Predicate, Redacted, Schema } from "effect"
import { isDeepStrictEqual } from "node:util"
import { sectionsOf } from "../Catalog.ts"
import { namesFile } from "../Secret.ts"
import type { Settings } from "../Settings.ts"
import type { KeyError } from "../SettingsDeclaration.ts"
import { valueAt } from "../SettingsSource.ts"
import { hidden } from "../shownAddress.ts"
import type { Section, Setting } from "../table.ts"

export type { KeyError }

export interface TableEntry {
  /** As in "bridges.cloud.password". */
  readonly key: string
  /** The name of the property in the code. */
  readonly property: string
  readonly setting: Setting
  readonly value: unknown
}

/** The values of one table. `table` is `settings[name]`, or one of its named tables. */
export const entriesOf = (
  name: string,
  { example, fields }: Pick<Section, "example" | "fields">,
  table: unknown
): ReadonlyArray<TableEntry> => {
  const prefix = example === undefined ? name : `${name}.${String(valueAt(table, ["name"]))}`
  return Object.entries(fields)
    .map(([property, setting]) => ({
      key: `${prefix}.${setting.key}`,
      property,
      setting,
      value: valueAt(table, [property])
    }))
    .filter(({ value }) => value !== undefined)
}

export const tablesOf = (settings: Settings): ReadonlyArray<ReadonlyArray<TableEntry>> =>
  sectionsOf(settings).flatMap(([name, section]) =>
    [settings[name]].flat().map((table) => entriesOf(name, section, table))
  )

/** The texts of a value that is a text or a list of them, without the empty ones. */
export const textsOf = (value: unknown): ReadonlyArray<string> =>
  [value].flat().filter(Predicate.isString).filter((text) => text !== "")

export const revealed = (value: unknown): unknown => Redacted.isRedacted(value) ? Redacted.value(value) : value

export const pathsOf = ({ setting: { codec: { use } }, value }: TableEntry): ReadonlyArray<string> => {
  const found: Array<string> = []
  if (use !== undefined && "mapPaths" in use) use.mapPaths(value, (path) => (found.push(path), path))
  return found
}

export const isAddress = ({ setting }: TableEntry): boolean => setting.codec.use?.kind === "dial"

/** Each PEM file beside an address counts as a CA, unless it is the broker's own certificate or has the mark "local". */
const isCa = ({ codec, key, marks }: Setting, table: ReadonlyArray<TableEntry>): boolean =>
  codec.use?.kind === "pem" && key !== "certificate" && key !== "key" && !marks.includes("local") &&
  table.some(isAddress)

/** True if this value of a setting such as `tls_verify` or `ca` can lead to another server at the same address. */
export const decidesTrust = ({ setting, value }: TableEntry, table: ReadonlyArray<TableEntry>): boolean =>
  isCa(setting, table) || (setting.marks.includes("trust") && value !== true)

/** True for a secret that may be sent to a server. An address or a user name has one if its output hides something. */
const hasSecret = ({ setting: { codec, default: none, marks }, value }: TableEntry): boolean => {
  if (marks.includes("local")) return false
  if (Redacted.isRedacted(value)) return Redacted.value(value) !== ""
  if (codec.use?.kind === "command") return !isDeepStrictEqual(value, none)
  return codec.isSecret &&
    textsOf(Schema.encodeSync(codec.schema())(value)).some((text) => text.includes(hidden) || namesFile(text))
}

/** The secrets of a table that another value of `cause` would send elsewhere. One within an address goes only there. */
export const secretsBehind = (cause: TableEntry, table: ReadonlyArray<TableEntry>): ReadonlyArray<TableEntry> =>
  table.filter((entry) => hasSecret(entry) && !(isAddress(cause) && isAddress(entry)))
