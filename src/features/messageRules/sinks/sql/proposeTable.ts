// Proposes a table for the results of a message rule, and the INSERT that fills it. Pure. A type also takes the values
// that will probably follow, such as 21.5 after 21. Keys come from payloads, so a name in a statement has only letters,
// digits and _, and stands in quotes.
import { plainLetters } from "../../../../base/platform/plainLetters.ts"
import type { ColumnKind, TableDialect } from "../../settings/sinkType.ts"
import { fieldsOf, type Kind } from "../../sql/fields.ts"
import { isNumeric } from "../../sql/numbers.ts"
import type { Statement } from "../../sql/Syntax.ts"
import { decodedName, isList, isMap, parseJson, type Step, type Value, type ValueMap } from "../../sql/Value.ts"
import { valueAt } from "../../template.ts"

/** The path of a value in the results. `field` is the field of the message that it repeats, if it is one. */
interface Source {
  readonly path: ReadonlyArray<Step>
  readonly field?: string | undefined
  /** The values, if they are known already. */
  readonly values?: ReadonlyArray<Value>
}

const maxColumns = 100
/** PostgreSQL cuts a name after 63 bytes, and a number may follow. */
const longestName = 59
/** MySQL has no characters beyond U+FFFF in names. */
const notInName = /(?:[^\p{L}\p{M}\p{Nd}_]|[\u{10000}-\u{10ffff}])+/gu

const shortName = (name: string): string =>
  name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(longestName)).read)

const sourcesOf = (
  { each, selections, sources }: Statement,
  results: ReadonlyArray<ValueMap>
): ReadonlyArray<Source> => {
  // Without DO the results are the elements of the list, which can have any keys.
  if (each?.selections.length === 0) return [...new Set(results.flatMap(Object.keys))].map((key) => ({ path: [key] }))
  return (each?.selections ?? selections).flatMap((one): ReadonlyArray<Source> =>
    one === "*"
      ? [...fieldsOf(sources.map(({ text }) => text)).keys()].map((field) => ({ path: [field], field }))
      : [{ path: one.path, field: one.expression.kind === "name" ? one.expression.name : undefined }]
  )
}

/** Longer payloads would hold up other clients, and deeper objects stay JSON. */
const longestSplit = 64 * 1024
const deepestSplit = 3

/** Returns the JSON fields of the payloads at `path`, sorted by name, so that the order of messages does not matter. */
const jsonFieldsOf = (path: ReadonlyArray<Step>, results: ReadonlyArray<ValueMap>): ReadonlyArray<Source> => {
  const payloads = [...new Set(results.map((result) => result[decodedName(path.join("."))] ?? valueAt(result, path)))]
    .map((one) => typeof one !== "string" ? one : one.length > longestSplit ? null : parseJson(one) ?? null)
  let left = maxColumns
  const below = (at: ReadonlyArray<Step>, maps: ReadonlyArray<ValueMap>): ReadonlyArray<Source> =>
    [...new Set(maps.flatMap((map) => Object.keys(map).slice(0, maxColumns)))].sort().flatMap((key) => {
      if (key === "" || left <= 0) return []
      const values = maps.map((map) => Object.hasOwn(map, key) ? map[key] ?? null : null).filter((one) => one !== null)
      const goesDeeper = values.length > 0 && values.every(isMap) && at.length - path.length + 1 < deepestSplit
      const inner = goesDeeper ? below([...at, key], values) : []
      if (inner.length > 0) return inner
      left--
      return [{ path: [...at, key], values }]
    })
  return below(path, payloads.filter(isMap))
}

const kindOfValue = (value: Value): ColumnKind => {
  if (typeof value === "boolean") return "boolean"
  if (isNumeric(value)) return typeof value === "number" ? "float" : "exact"
  return isList(value) || isMap(value) ? "json" : "text"
}

const kindsOfFields: { readonly [Field in Kind]?: ColumnKind } = {
  number: "float",
  text: "text",
  boolean: "boolean",
  list: "json",
  map: "json"
}

/** A text column takes every value. Undefined: nothing is known about the values. */
const kindOf = (field: Kind | undefined, values: ReadonlyArray<Value>): ColumnKind | undefined => {
  const kinds = new Set(values.filter((value) => value !== null).map(kindOfValue))
  if (kinds.has("exact")) kinds.delete("float")
  return kinds.size > 1 ? "text" : [...kinds][0] ?? kindsOfFields[field ?? "any"]
}

/** Undefined if no placeholder can name the path. */
const placeholderOf = (path: ReadonlyArray<Step>): string | undefined => {
  if (path.some((step) => /["'`{}\\\p{Cc}]/u.test(String(step)))) return undefined
  const steps = path.map((step) =>
    typeof step === "number" ? `[${step}]` : /^\w+$/.test(step) ? `.${step}` : `."${step}"`
  )
  return `\${${steps.join("").slice(1)}}`
}

/** `payload.temp` becomes "temp". */
const nameOf = (path: ReadonlyArray<Step>, taken: ReadonlySet<string>): string => {
  const words = plainLetters((path.length > 1 && path[0] === "payload" ? path.slice(1) : path).join("_"))
  const stem = shortName(words.replace(notInName, "_").replace(/^_+|_+$/g, "")) || "value"
  let name = stem
  for (let number = 2; taken.has(name); number++) name = `${stem}_${number}`
  return name
}

export const isTableName = (table: string): boolean => /^(?:[\w-]{1,63}\.)?[\w-]{1,63}$/.test(table)

interface Column {
  readonly name: string
  readonly type: string
}

const quotedIn = ({ quote }: TableDialect, name: string): string =>
  name.split(".").map((part) => quote + part + quote).join(".")

/** Returns the reason if these columns could not be a proposal. Then they must not get into a statement. */
export const columnsError = (dialect: TableDialect, columns: ReadonlyArray<Column>): string | undefined => {
  const types = Object.values(dialect.types)
  if (columns.length === 0 || columns.length > maxColumns) return `expected 1 to ${maxColumns} columns`
  if (columns.some(({ name }) => name === "" || Buffer.byteLength(name) > 63 || name.search(notInName) >= 0)) {
    return "expected names of up to 63 bytes with letters, digits and _"
  }
  return columns.every((one) => types.includes(one.type))
    ? undefined
    : `expected one of the types ${[...new Set(types)].join("; ")}`
}

/** `table` has passed `isTableName`, and `columns` have no `columnsError`. */
export const createTableSql = (dialect: TableDialect, table: string, columns: ReadonlyArray<Column>): string => {
  const lines = columns.map((one) => `  ${quotedIn(dialect, one.name)} ${one.type}`)
  return `CREATE TABLE ${quotedIn(dialect, table)} (\n${lines.join(",\n")}\n);`
}

interface Wish {
  readonly dialect: TableDialect
  /** It has passed `isTableName`. */
  readonly table: string
  /** Adds a column for each JSON field. The payload keeps its own column, so a field that comes later is not lost. */
  readonly splitsPayload?: boolean | undefined
}

/** Returns undefined if the rule and its results give no column. */
export const proposeTable = (
  { dialect, splitsPayload, table }: Wish,
  statement: Statement,
  results: ReadonlyArray<ValueMap>
) => {
  const { time, types } = dialect
  const fields = fieldsOf(statement.sources.map(({ text }) => text))
  const names = new Set<string>()
  const selected = sourcesOf(statement, results)
  const payload = splitsPayload ? selected.find(({ field }) => field === "payload") : undefined
  const sources = [...selected, ...payload === undefined ? [] : jsonFieldsOf(payload.path, results)]
  const columns = sources.slice(0, maxColumns).flatMap(({ field = "", path, values }) => {
    const placeholder = placeholderOf(path)
    if (placeholder === undefined) return []
    const name = nameOf(path, names)
    names.add(name)
    const isTime = fields.has(field) && (field === "timestamp" || field.endsWith("_at"))
    const kind = isTime ? "time" : kindOf(fields.get(field), values ?? results.map((result) => valueAt(result, path)))
    return [{
      name,
      type: types[kind ?? "text"],
      guessed: kind === undefined,
      value: isTime ? time(placeholder) : placeholder
    }]
  })
  if (columns.length === 0) return undefined
  const listed = columns.map(({ name }) => quotedIn(dialect, name)).join(", ")
  return {
    createTable: createTableSql(dialect, table, columns),
    template: `INSERT INTO ${quotedIn(dialect, table)} (${listed}) VALUES (${
      columns.map(({ value }) => value).join(", ")
    })`,
    columns: columns.map(({ guessed, name, type }) => ({ name, type, guessed }))
  }
}
