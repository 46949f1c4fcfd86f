// The types of setting values. Each codec reads a value or its text from TOML, YAML, the environment or flags, and
// writes it as in a file. Used by the tables in `sections/`.
// The error of a codec names the expected value with its range, and the actual value unless it is a secret.
import { Effect, Predicate, Redacted, Schema, SchemaIssue, SchemaTransformation } from "effect"
import { isLoopback } from "../base/platform/addresses.ts"
import { networkOf } from "../base/platform/network.ts"
import { formatDuration, formatSize, parseDuration, parseSize } from "../base/std/Quantity.ts"
import { namesFile, type Secret, shownCommand, shownSecret } from "./Secret.ts"
import { backslashAdvice } from "./SettingsScan.ts"
import { isTree } from "./SettingsSource.ts"
import { hidden, shownAddress } from "./shownAddress.ts"

/** Describes the values of a setting for a form. */
export type ValueShape =
  | { readonly kind: "boolean" | "text" | "path" | "other" }
  | { readonly kind: "choice"; readonly choices: ReadonlyArray<boolean | number | string> }
  /** A list of texts. Without `choices` they are free. In a form, a line end or `separator` ends an item. */
  | { readonly kind: "list"; readonly choices?: ReadonlyArray<string>; readonly separator?: "," | ", " }
  /** A list of tables. The setting has their `fields`. */
  | { readonly kind: "tables" }
  | NumberShape

interface NumberShape {
  readonly kind: "number"
  readonly unit: "count" | "factor" | "milliseconds" | "bytes"
  readonly minimum: number
  readonly maximum: number
  /** A value that is allowed although it is outside the range. */
  readonly also?: "0s" | "never" | undefined
}

/** The broker reads a "pem" or "schema" file, which can be an upload, or another "input" file. It writes an "output" file. */
export type FileUse = "pem" | "schema" | "input" | "output"

/** Says that a value makes the broker open a file, connect, listen or run a program. guard/ limits stored values by it. */
export type ValueUse<A> =
  | { readonly kind: "dial" | "listen" | "command" }
  | {
    readonly kind: FileUse
    /** Returns the value with each of its paths changed. */
    mapPaths(value: A, change: (path: string) => string): A
  }

export interface SettingCodec<A> {
  /** Makes the schema. A start with valid settings uses `read` instead, if the codec has it. */
  readonly schema: () => Schema.Codec<A, unknown>
  readonly read?: (input: unknown) => A | undefined
  readonly shape: ValueShape
  /** True if the value is a secret or can contain one. Errors do not quote it, and encoding hides the secret. */
  readonly isSecret: boolean
  readonly use?: ValueUse<A>
}

/** `A` is the value in the code, and `Written` the value in a file. */
export interface ValueCodec<A, Written = A> extends SettingCodec<A> {
  /** Returns undefined for an invalid value. */
  readonly read: (input: unknown) => A | undefined
  readonly write: (value: A) => Written
}

const isAddress = (value: unknown): value is string => typeof value === "string" && value.includes("://")

/** Describes a wrong value in an error, never longer than a line. It leaves out the values of tables. */
export const describeValue = (value: unknown): string => {
  if (value === null || value === undefined) return "nothing"
  if (value instanceof Date) return "a date"
  if (Predicate.isObject(value)) return "a table"
  const text = typeof value === "string" || Array.isArray(value)
    ? JSON.stringify(value, (_, one: unknown) => isAddress(one) ? shownAddress(one) : isTree(one) ? {} : one)
    : String(value)
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

/** Advice for a path such as "certs\new.pem", in which `\n` has become a line end. A last one has other causes. */
const adviceFor = (value: unknown): string =>
  typeof value === "string" && /[\b\f\n\r\t]/.test(value.replace(/\r?\n$|\r$/, "")) ? ` (${backslashAdvice})` : ""

/** `expected` is the text for errors, unless `errorOf` has a better one, which also begins with "expected". */
export const codec = <A, Written>(
  expected: string,
  parts: Omit<ValueCodec<A, Written>, "schema" | "isSecret"> & { readonly isSecret?: boolean },
  errorOf?: (input: unknown) => string | undefined
): ValueCodec<A, Written> => {
  const { isSecret = false, read, write } = parts
  const schema = () =>
    Schema.Unknown.pipe(Schema.decodeTo(
      Schema.declare((value): value is A => value !== undefined),
      SchemaTransformation.transformEffect({
        decode: (input: unknown) => {
          const value = read(input)
          if (value !== undefined) return Effect.succeed(value)
          const got = isSecret ? "something else" : describeValue(input) + adviceFor(input)
          const message = errorOf?.(input) ?? `expected ${expected}, got ${got}`
          return Effect.fail(new SchemaIssue.InvalidValue({ message }))
        },
        encode: (value: A) => Effect.succeed<unknown>(write(value))
      })
    ))
  return { ...parts, isSecret, schema }
}

/** The codec of a value that is written as it is. */
export const plain = <A>(expected: string, shape: ValueShape, read: (input: unknown) => A | undefined): ValueCodec<A> =>
  codec(expected, { shape, read, write: (value) => value })

export const grouped = (value: number): string => String(value).replace(/\B(?=(\d{3})+$)/g, ",")

/** Writes `"a", "b" or "c"`. */
export const quotedList = (values: ReadonlyArray<string | number>, last: "or" | "and"): string =>
  values.map((value) => JSON.stringify(value)).join(", ").replace(/, ([^,]*)$/, ` ${last} $1`)

const within = (value: unknown, minimum: number, maximum: number): number | undefined =>
  typeof value === "number" && value >= minimum && value <= maximum ? value : undefined

/** Returns a whole number as it is, and parses a text. */
const amountOf = (input: unknown, parse: (text: string) => number | undefined): unknown =>
  typeof input === "string" ? parse(input) : Number.isInteger(input) ? input : undefined

const parseInteger = (text: string) => /^\s*[+-]?\d[\d_]*\s*$/.test(text) ? Number(text.replaceAll("_", "")) : undefined

export const integer = (minimum: number, maximum: number): ValueCodec<number> =>
  plain(
    `a whole number from ${grouped(minimum)} to ${grouped(maximum)}`,
    { kind: "number", unit: "count", minimum, maximum },
    (input) => within(amountOf(input, parseInteger), minimum, maximum)
  )

export const decimal = (minimum: number, maximum: number): ValueCodec<number> =>
  plain(
    `a number from ${minimum} to ${maximum}`,
    { kind: "number", unit: "factor", minimum, maximum },
    (input) =>
      within(typeof input === "string" && /^\s*\d+(?:\.\d+)?\s*$/.test(input) ? Number(input) : input, minimum, maximum)
  )

export const isDuration = (shape: ValueShape): shape is NumberShape =>
  shape.kind === "number" && shape.unit === "milliseconds"

const unitNames = [["s", "seconds"], ["ms", "milliseconds"], ["m", "minutes"], ["h", "hours"], ["d", "days"]] as const

/** For a number without a unit: names the two likeliest spellings that the setting accepts. */
export const unitError = (read: (input: unknown) => unknown, input: unknown): string | undefined => {
  const number = typeof input === "number" || typeof input === "string" ? String(input).trim() : ""
  if (!/^\d{1,15}(?:\.\d{1,3})?$/.test(number) || Number(number) === 0) return undefined
  const spellings = unitNames
    .filter(([unit]) => read(number + unit) !== undefined && (unit !== "ms" || !number.includes(".")))
    .slice(0, 2).map(([unit, name]) => `"${number}${unit}" for ${name}`)
  return spellings.length === 0
    ? undefined
    : `expected a duration with a unit, got ${number}. Write ${spellings.join(", or ")}`
}

/** In the code a duration is milliseconds, and "never" is Infinity. `also` is allowed besides the range. */
export const duration = (least: string, most: string, also?: "0s" | "never"): ValueCodec<number, string> => {
  const [minimum, maximum] = [parseDuration(least) ?? NaN, parseDuration(most) ?? NaN]
  const special = also === "never" ? Infinity : also === "0s" ? 0 : NaN
  const [before, after] = [also === "0s" ? `"0s", or ` : "", also === "never" ? `, or "never"` : ""]
  const read = (input: unknown) => {
    const millis = typeof input === "string" ? parseDuration(input) : input === 0 ? 0 : undefined
    return millis === special ? special : within(millis, minimum, maximum)
  }
  return codec(
    `${before}a duration from "${least}" to "${most}"${after}`,
    { shape: { kind: "number", unit: "milliseconds", minimum, maximum, also }, read, write: formatDuration },
    (input) => unitError(read, input)
  )
}

export const durationOrAuto = (least: string, most: string): ValueCodec<number | "auto", string> => {
  const { read, shape } = duration(least, most)
  return codec<number | "auto", string>(
    `"auto", or a duration from "${least}" to "${most}"`,
    {
      shape,
      read: (input) => input === "auto" ? input : read(input),
      write: (value) => value === "auto" ? value : formatDuration(value)
    },
    (input) => unitError(read, input)
  )
}

const sizeText = (bytes: number): string =>
  bytes > 0 && bytes % 1024 === 0 ? `"${formatSize(bytes)}"` : `${grouped(bytes)} bytes`

/** In the code a size is bytes. */
export const size = (least: string, most: string): ValueCodec<number, string> => {
  const [minimum, maximum] = [parseSize(least) ?? NaN, parseSize(most) ?? NaN]
  return codec(`a size from ${sizeText(minimum)} to ${sizeText(maximum)} (a bare number is bytes)`, {
    shape: { kind: "number", unit: "bytes", minimum, maximum },
    read: (input) => within(amountOf(input, parseSize), minimum, maximum),
    write: formatSize
  })
}

export const trueOrFalse: ValueCodec<boolean> = plain("true or false", { kind: "boolean" }, (input) => {
  const word = typeof input === "string" ? input.trim().toLowerCase() : input
  return [true, false].find((one) => one === word || String(one) === word)
})

export const trueFalseOrAuto: ValueCodec<boolean | "auto"> = plain(
  `true, false or "auto"`,
  { kind: "choice", choices: ["auto", true, false] },
  (input) => ["auto" as const, true, false].find((one) => String(one) === String(input).trim().toLowerCase())
)

const choices = new Set<string>()

/** True if the word is one of the fixed choices of some setting, such as "drop_oldest". */
export const isChoice = (text: string): boolean => choices.has(text)

/** One of a few values. A number may be given as text. */
export const choice = <const A extends string | number>(values: ReadonlyArray<A>): ValueCodec<A> => {
  for (const value of values) choices.add(String(value))
  return plain(
    quotedList(values, "or"),
    { kind: "choice", choices: values },
    (input) => values.find((one) => one === input || String(one) === input)
  )
}

type Accepts = (value: string) => boolean

const hasNoNul: Accepts = (value) => !value.includes("\0")
const textIf = (accepts: Accepts) => (input: unknown) => typeof input === "string" && accepts(input) ? input : undefined

export const text = (expected: string, accepts = hasNoNul): ValueCodec<string> =>
  plain(expected, { kind: "text" }, textIf(accepts))

/** The path of a file or directory. "" is allowed unless `isNeeded` is true. */
export const filePath = (expected: string, kind: FileUse = "input", isNeeded = false): ValueCodec<string> => ({
  ...plain(expected, { kind: "path" }, textIf((value) => !/\p{Cc}/u.test(value) && (value !== "" || !isNeeded))),
  use: { kind, mapPaths: (path, change) => path === "" ? path : change(path) }
})

/** Certificates, keys or revocation lists. */
export const pemFile = filePath(`a PEM file, or "" for none`, "pem")

/** In the environment and in flags, commas separate the items of a list. */
export const listOf = (input: unknown): ReadonlyArray<unknown> | undefined =>
  typeof input === "string"
    ? input.split(",").map((one) => one.trim()).filter((one) => one !== "")
    : Array.isArray(input)
    ? input
    : undefined

/** A list of texts. `shown` hides secrets in it. */
export const textList = (
  expected: string,
  accepts: Accepts = (value) => value !== "",
  shown?: (value: ReadonlyArray<string>) => ReadonlyArray<string>
): ValueCodec<ReadonlyArray<string>> =>
  codec(`a list of ${expected}`, {
    shape: { kind: "list", separator: ", " },
    read: (input) => {
      const list = listOf(input)
      return list?.every(Predicate.isString) && list.every(accepts) ? list : undefined
    },
    write: shown ?? ((value) => value),
    isSecret: shown !== undefined
  })

/** A list whose items never have a comma. */
export const wordList: typeof textList = (...all) => ({ ...textList(...all), shape: { kind: "list", separator: "," } })

/** A list in which each of the values may stand once. `acceptsEmpty` gets an input without items. */
export const choiceList = <const A extends string>(
  values: ReadonlyArray<A>,
  acceptsEmpty: (input: unknown) => boolean,
  note = ""
) =>
  plain<ReadonlyArray<A>>(
    `a list of ${quotedList(values, "and")}, each once${note}`,
    { kind: "list", choices: values },
    (input) => {
      const list = listOf(input)
      if (list === undefined || new Set(list).size < list.length) return undefined
      const known = list.flatMap((one) => values.find((value) => value === one) ?? [])
      return known.length === list.length && (list.length > 0 || acceptsEmpty(input)) ? known : undefined
    }
  )

/** True if the text fits into an MQTT string. */
export const isMqttText = (value: string): boolean => Buffer.byteLength(value) <= 65_535 && !value.includes("\0")
export const isTopicFilter = (value: string): boolean => value !== "" && isMqttText(value)
export const mqttText = text("a text of at most 65,535 bytes", isMqttText)

export const cidrList = wordList(
  "networks, as in 10.0.0.0/8, fd00::/8 or one address",
  (value) => networkOf(value) !== undefined
)

/** A text that is a secret or can contain one. Output has only what `shown` returns. */
export const hiddenText = (
  expected: string,
  accepts = hasNoNul,
  shown: (value: string) => string = () => hidden
): ValueCodec<string> =>
  codec(expected, {
    shape: { kind: "text" },
    read: textIf(accepts),
    write: (value) => value === "" ? "" : shown(value),
    isSecret: true
  })

/** An address can contain a password or a token. Use `shownAddress` wherever its value is shown. */
export const addressText = (expected: string, accepts = hasNoNul): ValueCodec<string> => ({
  ...hiddenText(expected, accepts, shownAddress),
  use: { kind: "dial" }
})

const passwordError = (input: unknown): string | undefined =>
  typeof input === "string" && /^[^/]*\/\/[^/@:]*:.*@/s.test(input)
    ? `expected an address without a password. Take the password out, and put it into the setting "password"`
    : undefined

/** The address of a table that has the setting `password` too. */
export const addressWithoutPassword = (example: string, accepts = (_url: URL) => true): ValueCodec<string> => {
  const expected = `an address without a password, as in "${example}"`
  const isValid = (value: string) => {
    // PostgreSQL also allows several hosts, and a user without a host.
    const url = URL.parse(value) ??
      URL.parse(value.replace(/^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)(?:[^/?#@,]*,[^/?#@]*|:\d+)?(?=[/?]|$)/, "$1host"))
    return value === "" || (url?.password === "" && accepts(url))
  }
  return codec(expected, addressText(expected, isValid), passwordError)
}

/** An address whose whole path is a secret, as that of a webhook is, or `file://PATH` for a file with it. */
export const secretAddress = (schemes: ReadonlyArray<string>): ValueCodec<string> => ({
  ...hiddenText(
    `an address without a login that begins with ${quotedList(schemes.map((one) => `${one}://`), "or")}`,
    (value) => value === "" || namesFile(value) || isAddressOf(schemes, value),
    shownSecretAddress
  ),
  use: { kind: "dial" }
})

export const shownSecretAddress = (value: string): string =>
  namesFile(value) ? value : value.replace(/^(\w+:\/\/[^/?#]*)[/?#].+$/s, `$1/${hidden}`)

/** True for a URL with one of these schemes and a host, and without a login. */
export const isAddressOf = (schemes: ReadonlyArray<string>, value: string): boolean =>
  schemes.includes(/^(\w+):\/\/[^\s/?#@\\]+(?:[/?#]\S*)?$/.exec(value)?.[1] ?? "") && URL.canParse(value)

/** True for an http:// address on another machine. */
export const isUnencrypted = (address: string): boolean => {
  const url = URL.parse(address)
  return url?.protocol === "http:" && !isLoopback(url.hostname)
}

export const addressList = (expected: string): ValueCodec<ReadonlyArray<string>> => ({
  ...wordList(expected, undefined, (list) => list.map(shownAddress)),
  use: { kind: "dial" }
})

/** A program and its arguments. The arguments count as secrets. */
export const command: ValueCodec<ReadonlyArray<string>> = {
  ...textList("texts", undefined, shownCommand),
  shape: { kind: "list" },
  use: { kind: "command" }
}

/** A secret, or `file://PATH` for a file with it. Call `readSecret` (Secret.ts) to get its value. */
export const secret: ValueCodec<Secret, string> = codec("a text or file://PATH", {
  shape: { kind: "text" },
  read: (input) => typeof input === "string" && hasNoNul(input) ? Redacted.make(input) : undefined,
  write: shownSecret,
  isSecret: true
})

/** HTTP headers. The name of a header is shown, its value is hidden. */
export const secretHeaders = codec<ReadonlyArray<Secret>, ReadonlyArray<string>>(
  `a list of "name: value"`,
  {
    shape: { kind: "list" },
    read: (input) => {
      const list: ReadonlyArray<unknown> = Array.isArray(input) ? input : [input]
      return list.every(Predicate.isString) ? list.map((one) => Redacted.make(one)) : undefined
    },
    write: (value) =>
      value.map((one) => Redacted.value(one).replace(/^([^:]*:)?.*$/s, (_, name = "") => `${name} ${hidden}`.trim())),
    isSecret: true
  }
)
