// Describes a table of the configuration file: the key of each field and the codec of its value. Each file of
// `sections/` has such a table.
// Invariant: `Fields<S>` has every field of `S`. The compiler reports a missing one.
import { Effect, Predicate, Schema, SchemaIssue, SchemaTransformation } from "effect"
import { describeValue, type SettingCodec } from "./settingCodecs.ts"

export type Fields<S> = { readonly [Name in keyof S]-?: readonly [key: string, codec: SettingCodec<S[Name]>] }

export const keysOf = <S>(fields: Fields<S>): ReadonlyArray<string> => namesOf(fields).map((name) => fields[name][0])
const namesOf = <S>(fields: Fields<S>): ReadonlyArray<keyof S> => Object.keys(fields) as Array<keyof S & string>

/** Converts between the keys of the file and the fields of `S`. A field without a default is required. */
export const table = <S extends object>(fields: Fields<S>, defaults: Partial<S>): Schema.Codec<S, unknown> => {
  const schemas: Record<string, Schema.Codec<unknown, unknown>> = {}
  for (const name of namesOf(fields)) {
    const [key, codec] = fields[name]
    const value = defaults[name]
    schemas[key] = value === undefined ? codec : codec.pipe(Schema.withDecodingDefaultType(Effect.succeed(value)))
  }
  return Schema.Struct(schemas).pipe(Schema.decodeTo(
    Schema.declare((value): value is S => Predicate.isObject(value)),
    SchemaTransformation.transform({
      decode: (tree: { readonly [key: string]: unknown }): S => {
        const value: unknown = Object.fromEntries(namesOf(fields).map((name) => [name, tree[fields[name][0]]]))
        return value as S // each field was decoded by the codec in `Fields<S>`
      },
      encode: (value: S): { readonly [key: string]: unknown } =>
        Object.fromEntries(namesOf(fields).map((name) => [fields[name][0], value[name]]))
    })
  ))
}

export const optionalTable = <S extends object>(fields: Fields<S>, defaults: S) =>
  table(fields, defaults).pipe(Schema.withDecodingDefaultType(Effect.succeed(defaults)))

/** The same keys, but all are optional, and missing ones get no default. */
export const partialTable = <S extends object>(fields: Fields<S>): Schema.Codec<Partial<S>, unknown> => {
  const schemas = Object.fromEntries(
    namesOf(fields).map((
      name
    ) => [fields[name][0], Schema.optionalKey<Schema.Codec<unknown, unknown>>(fields[name][1])])
  )
  return Schema.Struct(schemas).pipe(Schema.decodeTo(
    Schema.declare((value): value is Partial<S> => Predicate.isObject(value)),
    SchemaTransformation.transform({
      decode: (tree: { readonly [key: string]: unknown }): Partial<S> => {
        const given = namesOf(fields).filter((name) => fields[name][0] in tree)
        const value: unknown = Object.fromEntries(given.map((name) => [name, tree[fields[name][0]]]))
        return value as Partial<S> // as above
      },
      encode: (value: Partial<S>): { readonly [key: string]: unknown } =>
        Object.fromEntries(
          namesOf(fields).filter((name) => name in value).map((name) => [fields[name][0], value[name]])
        )
    })
  ))
}

/** A list of tables with the same keys, as `[[bridges.cloud.topics]]`. `expected` is the text for errors. */
export const tableList = <S extends object>(
  expected: string,
  fields: Fields<S>,
  defaults: S
): Schema.Codec<ReadonlyArray<S>, unknown> =>
  Schema.Unknown.pipe(Schema.decodeTo(
    Schema.Array(table(fields, defaults)),
    SchemaTransformation.transformEffect({
      decode: (input: unknown) =>
        Array.isArray(input) ? Effect.succeed<ReadonlyArray<unknown>>(input) : Effect.fail(
          new SchemaIssue.InvalidValue({ message: `expected ${expected}, got ${describeValue(input)}` })
        ),
      encode: (list: ReadonlyArray<unknown>) => Effect.succeed<unknown>(list)
    })
  ))
