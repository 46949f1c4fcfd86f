// The entries of a form, and the change of the stored settings that they stand for. Pure. A change has only the keys
// whose entries differ from the store. So it never sends a hidden secret back.
import { tryOr } from "../../base/std/errors.ts"
import type { Config, SettingDeclaration, TableDeclaration } from "../../manage/config/api.ts"
import type { ListedSetting } from "../../manage/support/api.ts"

export type Value = ListedSetting["value"]

/** The settings as they were when the form opened. */
export interface Basis {
  readonly tables: ReadonlyArray<TableDeclaration>
  readonly config: Config
  readonly inForce: ReadonlyArray<ListedSetting>
}

/** One table in a list of tables. */
export type Row = Readonly<Record<string, string>>

/** The content of a field. A list has one item a line. An empty text means the default, and `""` an empty value. */
export type FieldContent = string | ReadonlyArray<Row>

/** One table of the settings in a form. */
export interface Draft {
  readonly table: TableDeclaration
  /** It is empty for a table without a name, such as `[queue]`. */
  readonly name: string
  readonly isNew: boolean
  readonly isTouched?: boolean
  /** The fields that the user has changed, by their keys within the table. */
  readonly entries: Readonly<Record<string, FieldContent>>
}

export interface Change {
  readonly set: Readonly<Record<string, Value>>
  readonly unset: ReadonlyArray<string>
}

/** The broker shows this in place of a secret. */
export const hidden = "********"

export const pathOf = ({ name, table }: Draft): string => table.named ? `${table.name}.${name}` : table.name

export const isWithin = (key: string, path: string): boolean =>
  key === path || key.startsWith(`${path}.`) || key.startsWith(`${path}[`)

/** The names of the tables `[kind.NAME]`. */
export const namesOf = ({ config, inForce }: Basis, kind: string): ReadonlyArray<string> => [
  ...new Set([...inForce, ...config.stored].flatMap(({ key }) => isWithin(key, kind) ? key.split(".")[1] ?? [] : []))
]

export const freeName = (basis: Basis, kind: string, wanted: string): string => {
  const taken = namesOf(basis, kind)
  let name = wanted
  for (let number = 2; taken.includes(name); number++) name = `${wanted}-${number}`
  return name
}

/** Finds the table and the declaration of a key such as "zones.plant.queue.capacity". */
export const findSetting = (tables: Basis["tables"], key: string) => {
  const [first, ...rest] = key.split(".")
  const table = tables.find(({ name }) => name === first)
  const name = table?.named ? rest.shift() ?? "" : ""
  const declaration = table?.settings.find((one) => one.key === rest.join("."))
  return table && declaration && { table, name, declaration }
}

/** Other secret settings, such as addresses, only may contain a secret. Users have to see what they type there. */
export const isPassword = ({ key, kind, secret }: SettingDeclaration): boolean =>
  secret && kind === "text" && /(?:password|secret|token|cookie|key)$/.test(key)

/** The quotes keep `itemsOf` from cutting the item. */
const itemText = (item: string): string => /[,\n]|^["[]/.test(item) ? JSON.stringify(item) : item

export const textOf = (value: Value): string => {
  if (typeof value === "string") return value === "" ? `""` : value
  const isPlainList = Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === "string")
  return isPlainList ? value.map(itemText).join("\n") : JSON.stringify(value)
}

const rowOf = (table: Value): Row =>
  Object.fromEntries(Object.entries(table ?? {}).map(([key, value]) => [key, textOf(value)]))

const entryOf = ({ kind }: SettingDeclaration, value: Value | undefined): FieldContent => {
  if (kind === "tables") return Array.isArray(value) ? value.map(rowOf) : []
  return value === undefined ? "" : textOf(value)
}

export const isBlank = (entry: FieldContent): boolean =>
  typeof entry === "string" ? entry === "" : entry.every((row) => Object.values(row).every(isBlank))

export const isEmpty = (value: Value): boolean => value === "" || (Array.isArray(value) && value.length === 0)

export const linesOf = (text: string): ReadonlyArray<string> =>
  text.split("\n").map((line) => line.trim()).filter((line) => line !== "")

/** With ", " an item may have a comma, as a topic may. A topic filter always ends at #. */
const itemPatterns = {
  ",": /\s*(?:("(?:[^"\\]|\\.)*")\s*(?:,|$)|([^,]*),?)/g,
  ", ": /\s*(?:("(?:[^"\\]|\\.)*")\s*(?:,|$)|(.*?)(?:,\s|(?<=#),|,?$))/g,
  none: /^(?:("(?:[^"\\]|\\.)*")|(.*))$/g
}

/** Splits the text of a list. An item in quotes stays whole. */
const itemsOf = (text: string, separator: SettingDeclaration["separator"]): ReadonlyArray<string> =>
  linesOf(text).flatMap((line) => [...line.matchAll(itemPatterns[separator ?? "none"])])
    .map(([, quoted, plain = ""]) => quoted ? tryOr((): string => JSON.parse(quoted), quoted) : plain.trim())
    .filter((item) => item !== "")

/** A text that does not fit its kind stays a text, and the broker says what it expects. */
export const valueOf = ({ choices, fields = [], kind, separator }: SettingDeclaration, entry: FieldContent): Value => {
  if (typeof entry !== "string") {
    return entry.map((row) =>
      Object.fromEntries(fields.flatMap((field) => {
        const text = row[field.key]
        return text ? [[field.key, valueOf(field, text)]] : []
      }))
    )
  }
  if (kind === "text" || kind === "path") return entry === `""` ? "" : entry
  if (kind === "choice") return choices?.find((one) => textOf(one) === entry) ?? entry
  // Explanations write values as in the file, so users may type "30s" with its quotes, or a list with brackets.
  const value = tryOr((): Value => JSON.parse(entry), undefined)
  if (kind === "list") return Array.isArray(value) ? value : itemsOf(entry, separator)
  if (kind === "other" && value === undefined && entry.includes("\n")) return linesOf(entry)
  return value ?? entry.trim()
}

const storedEntry = ({ config }: Basis, draft: Draft, declaration: SettingDeclaration): FieldContent => {
  const key = `${pathOf(draft)}.${declaration.key}`
  return entryOf(declaration, draft.isNew ? undefined : config.stored.find((one) => one.key === key)?.value)
}

export const fieldOf = (basis: Basis, draft: Draft, declaration: SettingDeclaration) => {
  const key = `${pathOf(draft)}.${declaration.key}`
  const find = <A extends { readonly key: string }>(list: ReadonlyArray<A>) =>
    draft.isNew ? undefined : list.find((one) => one.key === key)
  const [fixed, inForce] = [find(basis.config.fixed), find(basis.inForce)]
  const entry = fixed
    ? entryOf(declaration, fixed.value)
    : draft.entries[declaration.key] ?? storedEntry(basis, draft, declaration)
  // Some defaults depend on other settings, such as the port of a listener on its type.
  return {
    key,
    declaration,
    entry,
    /** The file, the environment or a flag sets the key, so a form cannot. */
    fixed,
    /** The value that applies if the field is empty. */
    fallback: inForce?.origin === "default" ? inForce.value : declaration.default
  }
}

/** The value that a field stands for, as a text. */
export const textIn = (basis: Basis, draft: Draft, key: string): string => {
  const declaration = draft.table.settings.find((one) => one.key === key)
  if (declaration === undefined) return ""
  const { entry, fallback } = fieldOf(basis, draft, declaration)
  const value = entry !== "" ? valueOf(declaration, entry) : declaration.required ? "" : fallback
  return typeof value === "string" ? value : textOf(value)
}

/** False for a field that does not concern the chosen type. A field with a content stays, so that it can be emptied. */
export const matters = (basis: Basis, draft: Draft, declaration: SettingDeclaration): boolean =>
  !isBlank(fieldOf(basis, draft, declaration).entry) ||
  (declaration.only_if ?? []).every(({ key, values }) => values.includes(textIn(basis, draft, key)))

export const changeOf = (basis: Basis, drafts: ReadonlyArray<Draft>): Change => {
  const set: Record<string, Value> = {}
  const unset: Array<string> = []
  for (const draft of drafts) {
    for (const declaration of draft.table.settings) {
      const [entry, stored] = [draft.entries[declaration.key], storedEntry(basis, draft, declaration)]
      if (entry === undefined || JSON.stringify(entry) === JSON.stringify(stored)) continue
      const key = `${pathOf(draft)}.${declaration.key}`
      if (!draft.isNew && basis.config.fixed.some((one) => one.key === key)) continue
      if (entry.length === 0) unset.push(key)
      else set[key] = valueOf(declaration, entry)
    }
  }
  return { set, unset }
}
