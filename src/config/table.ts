// Declares settings. Each file of `sections/` declares a table of the settings file with these functions, and
// Catalog.ts holds all tables. Types, defaults, decoding, a reload, the comparison of nodes, the files in etc/ and
// docs/reference/settings.md all follow from the declarations. A declaration is data, so a form can read it too.
import { Effect, Record, Schema, SchemaIssue, SchemaTransformation } from "effect"
import { formatDuration, formatSize } from "../base/std/Quantity.ts"
import { describeValue, grouped, type SettingCodec, type ValueCodec, type ValueShape } from "./settingCodecs.ts"
import { isTree } from "./SettingsSource.ts"

/**
 * - "live": a reload applies the setting, although it does not apply the rest of the table.
 * - "restart": a reload does not apply the setting, although it applies the rest of the table.
 * - "uniform": all nodes of a cluster must agree. They send each other the value, so it must not be a secret.
 * - "required": the operator has to write the setting. Its default is only an example.
 * - "fileOnly": only the file, the environment or a flag can set it. It cannot be stored.
 * - "trust": like the address, it decides which server gets the secrets of its table. A switch is safe if it is true.
 *   A PEM file needs no such mark.
 * - "dials": its value can stand for a default address, so a stored value gives its table the limits of `[outbound]`.
 * - "local": this secret or PEM file has no part in the connections to the address of its table.
 */
export type Mark = "live" | "restart" | "uniform" | "required" | "fileOnly" | "trust" | "dials" | "local"

export interface Setting<A = unknown> {
  /** The key in the file. */
  readonly key: string
  /** The name in a form. */
  readonly label: string
  readonly codec: SettingCodec<A>
  readonly default: A
  readonly marks: ReadonlyArray<Mark>
  /** The text as it stands in the source. Read it with `paragraphsOf` or `summaryOf`. */
  readonly explanation: string
  /** For a list of tables: the settings of each table. */
  readonly fields?: Fields
}

/** Settings by the names of their properties in the code. */
export type Fields = { readonly [name: string]: Setting }
export type ValuesOf<F extends Fields> = { readonly [Name in keyof F]: F[Name]["default"] }

const explained =
  <A>(declared: Omit<Setting<A>, "explanation">) =>
  (parts: TemplateStringsArray, ...values: ReadonlyArray<string>): Setting<A> => ({
    ...declared,
    explanation: parts.reduce((text, part, index) => text + values[index - 1] + part)
  })

/**
 * Declares a setting. The default is written as in the file. The explanation follows as a template, in which `{range}`
 * stands for the limits of the codec. Forms show its beginning (`summaryOf`), and etc/emqttd.toml shows the first
 * paragraph of a common setting:
 *
 *     heartbeatMillis: setting("heartbeat", "Heartbeat interval", duration("1s", "1h"), "1s")`
 *       Time between two messages with the uptime, {range}.`
 */
export const setting = <A, Written>(
  key: string,
  label: string,
  codec: ValueCodec<A, Written>,
  written: NoInfer<Written>,
  ...marks: ReadonlyArray<Mark>
) => {
  const value = codec.read(written)
  if (value === undefined) throw new Error(`The codec of the setting ${key} refuses its default.`)
  return explained<A>({ key, label, codec, default: value, marks })
}

/** Declares a list of tables with the same keys, as `[[bridges.cloud.topics]]`. `expected` is the text for errors. */
export const tableList = <F extends Fields>(
  key: string,
  label: string,
  expected: string,
  fields: F,
  ...marks: Setting["marks"]
) => {
  const schema = () =>
    Schema.Unknown.pipe(Schema.decodeTo(
      Schema.Array(tableSchema(fields, defaultsOf(fields))),
      SchemaTransformation.transformEffect({
        decode: (input: unknown) =>
          Array.isArray(input) ? Effect.succeed<ReadonlyArray<unknown>>(input) : Effect.fail(
            new SchemaIssue.InvalidValue({ message: `expected ${expected}, got ${describeValue(input)}` })
          ),
        encode: (list: ReadonlyArray<unknown>) => Effect.succeed<unknown>(list)
      })
    ))
  const codec = { schema, shape: { kind: "tables" }, isSecret: false } as const
  return explained<ReadonlyArray<ValuesOf<F>>>({ key, label, codec, default: [], marks, fields })
}

/** The `settings` of a table matter only while its setting `on` has one of the `values`. Otherwise forms hide them. */
interface Condition {
  readonly on: Setting
  readonly values: ReadonlyArray<string>
  readonly settings: ReadonlyArray<Setting>
}

export const onlyIf = <A extends string>(
  on: Setting<A>,
  values: ReadonlyArray<NoInfer<A>>,
  ...settings: ReadonlyArray<Setting>
): Condition => ({ on, values, settings })

interface Table<F extends Fields> {
  /** True if a reload applies the table. Otherwise a change needs a restart. */
  readonly isLive?: true
  readonly isFileOnly?: true
  readonly explanation?: string
  readonly conditions?: ReadonlyArray<Condition>
  /** For a key in a wrong table, "did you mean" names the first table that has it. This moves a table in that order. */
  readonly suggested?: "first" | "last"
  readonly fields: F
}

interface NamedTables extends Table<Fields> {
  /** The name of the table that etc/all-settings.toml shows. */
  readonly example: string
  /** True if all nodes of a cluster must have tables of the same names. */
  readonly hasUniformNames?: true
  /** True if the tables should be equal on all nodes. They compare digests, without secrets and paths. */
  readonly hasUniformTables?: true
  /** True if the node opens its store without these tables. So stored settings may complete one of the file. */
  readonly canWait?: true
  /** True if each table may keep small files in the data directory, even if the store has none. */
  readonly keepsFiles?: true
}

interface TableCodec<Value> {
  /** Makes the schema, which finds all errors and encodes. */
  readonly schema: () => Schema.Codec<Value, unknown>
  /** Returns what the schema would decode, without the cost of building it. Undefined: the schema has to decide. */
  readonly read?: (input: unknown) => Value | undefined
}

/** A table of the file, or several with names that the operator chooses. `Value` is its part of `Settings`. */
export interface Section<Value = unknown>
  extends Table<Fields>, TableCodec<Value>, Partial<Omit<NamedTables, "fields">> {
  readonly defaults: Value
}

/** Declares a table such as `[store]`. */
export const section = <F extends Fields>(table: Table<F>): Omit<Section<ValuesOf<F>>, "fields"> & Table<F> => {
  const defaults = defaultsOf(table.fields)
  return { ...table, defaults, ...tableCodec(table.fields, defaults) }
}

/** The dashboard groups the tables by task. */
export type Category =
  | "Clients and sessions"
  | "Messages"
  | "Network"
  | "Authentication"
  | "Access rules"
  | "Limits"
  | "Data flow"
  | "Operation"

export const inCategory = <S extends Section>(category: Category, section: S) => ({ ...section, category })

export type Named<A> = { readonly name: string } & A

/** Declares tables such as `[sinks.NAME]`. In `Settings` they are a list. `one` is the codec of one table. */
export const namedSection = <A>(
  tables: NamedTables & { readonly defaults?: ReadonlyArray<Named<NoInfer<A>>> },
  one: TableCodec<A>
): Section<ReadonlyArray<Named<A>>> => ({
  defaults: [],
  ...tables,
  read: (input) => {
    if (!isTree(input)) return undefined
    const list: Array<Named<A>> = []
    for (const [name, given] of Object.entries(input)) {
      const table = one.read?.(given)
      if (table === undefined) return undefined
      list.push({ name, ...table })
    }
    return list
  },
  schema: () =>
    Schema.Record(Schema.String, one.schema()).pipe(Schema.decodeTo(
      Schema.declare((value): value is ReadonlyArray<Named<A>> => Array.isArray(value)),
      SchemaTransformation.transform({
        decode: (tree): ReadonlyArray<Named<A>> => Object.entries(tree).map(([name, table]) => ({ name, ...table })),
        encode: (list: ReadonlyArray<Named<A>>) =>
          Object.fromEntries(list.map(({ name, ...table }) => [name, table as A])) // The type A has no field `name`.
      })
    ))
})

export const isLive = (table: Table<Fields>, { marks }: Setting): boolean =>
  table.isLive ? !marks.includes("restart") : marks.includes("live")

export const isFileOnly = (table: Table<Fields>, { codec, marks }: Setting): boolean =>
  table.isFileOnly ?? (marks.includes("fileOnly") || codec.use?.kind === "command")

export const defaultsOf = <F extends Fields>(fields: F) =>
  Record.map<string, Setting, unknown>(fields, (one) => one.default) as ValuesOf<F>

export const withDefault = <A>(schema: Schema.Codec<A, unknown>, value: A) =>
  schema.pipe(Schema.withDecodingDefaultType(Effect.succeed(value)))

type Values = { readonly [name: string]: unknown }

/** Converts between the keys of the file and the properties of the code. Missing keys get their value from `absent`. */
export const tableCodec = <S extends Values>(fields: Fields, absent: S): TableCodec<S> => ({
  schema: () => tableSchema(fields, absent),
  read: (input) => {
    if (!isTree(input)) return undefined
    const values = Object.entries(fields).filter(([, { key }]) => Object.hasOwn(input, key))
      .map(([name, { codec, key }]) => [name, codec.read?.(input[key])] as const)
    const isValid = values.length === Object.keys(input).length && values.every(([, value]) => value !== undefined)
    return isValid ? { ...absent, ...Object.fromEntries(values) } : undefined
  }
})

const tableSchema = <S extends Values>(fields: Fields, absent: S): Schema.Codec<S, unknown> => {
  const entries = Object.entries(fields)
  const keys = () => Object.fromEntries(entries.map(([, { codec, key }]) => [key, Schema.optionalKey(codec.schema())]))
  return Schema.suspend(() => Schema.Struct(keys())).pipe(Schema.decodeTo(
    Schema.declare((value): value is S => typeof value === "object"),
    SchemaTransformation.transform({
      decode: (tree: Values): S => ({
        ...absent,
        ...Object.fromEntries(entries.filter(([, { key }]) => key in tree).map(([name, { key }]) => [name, tree[key]]))
      }),
      encode: (value: S): Values =>
        Object.fromEntries(entries.filter(([name]) => name in value).map(([name, { key }]) => [key, value[name]]))
    })
  ))
}

/** The schema of a table that may be missing, and in which a missing key stays missing. */
export const partialTableSchema = <F extends Fields>(fields: F) =>
  withDefault(tableSchema<Partial<ValuesOf<F>>>(fields, {}), {})

const sizeText = (bytes: number): string => bytes % 1024 === 0 ? `"${formatSize(bytes)}"` : `${grouped(bytes)} bytes`
const durationText = (millis: number): string => `"${formatDuration(millis)}"`

const rangeOf = (shape: ValueShape | undefined): string => {
  if (shape?.kind !== "number") throw new Error("Only the explanation of a number can have a {range}.")
  const write = shape.unit === "bytes" ? sizeText : shape.unit === "milliseconds" ? durationText : grouped
  return `${write(shape.minimum)} to ${write(shape.maximum)}`
}

/**
 * Returns the paragraphs, each on one line. An empty line in the source gives "". A line that is indented more than the
 * first one is an example: it stays on its own line and keeps the additional blanks.
 */
export const paragraphsOf = (explanation: string, shape?: ValueShape): ReadonlyArray<string> => {
  const indent = /^\n( *)/.exec(explanation)?.[1] ?? ""
  return explanation.replaceAll(`\n${indent}`, "\n").trim()
    .replace(/(?<=^\S.*)\n(?=\S)/gm, " ")
    .replace("{range}", () => rangeOf(shape))
    .split("\n")
}

/**
 * Returns the sentence for a form: the explanation up to its first full stop, colon, semicolon or {range}. Examples lose
 * the quotes and brackets of TOML. test/config/forms.test.ts checks that the result is a plain sentence.
 */
export const summaryOf = (explanation: string): string => {
  const [start = ""] =
    /^(?:"[^"]*"|\([^)]*\)|(?![.:;](?: |$)|, \{range\}).)*/.exec(explanation.trim().replace(/\s+/g, " ")) ?? []
  return `${start.replace(/(?<=, (?:as in|such as) ).*/, (example) => example.replace(/["[\]]/g, ""))}.`
}
