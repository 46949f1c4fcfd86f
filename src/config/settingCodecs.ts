// The types of setting values. Each codec reads a value or its text from TOML, YAML, the environment or flags, and
// writes it as in a file. Used by the tables in `sections/`.
// Invariant: the error of a codec names the expected value with its range, and the actual value unless it is a secret.
import { Effect, Predicate, Redacted, Schema, SchemaIssue, SchemaTransformation } from "effect"
import { networkOf } from "./network.ts"
import { formatDuration, formatSize, parseDuration, parseSize } from "./Quantity.ts"
import { isSecret, type Secret, shownCommand, shownSecret } from "./Secret.ts"
import { hidden, shownAddress } from "./shownAddress.ts"
import { isTree } from "./SettingsSource.ts"
import { backslashAdvice } from "./syntaxAdvice.ts"

export type SettingCodec<A> = Schema.Codec<A, unknown>

const isAddress = (value: unknown): value is string => typeof value === "string" && value.includes("://")

/** Describes a wrong value in an error, never longer than a line. It leaves out the values of tables. */
export const describeValue = (value: unknown): string => {
  if (value === null || value === undefined) return "nothing"
  if (value instanceof Date) return "a date"
  if (Predicate.isObject(value) && !Array.isArray(value)) return "a table"
  const text = typeof value === "string" || Array.isArray(value)
    ? JSON.stringify(value, (_, one: unknown) => isAddress(one) ? shownAddress(one) : isTree(one) ? {} : one)
    : String(value)
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

/** Advice for a path such as "certs\new.pem", in which `\n` has become a line end. */
const adviceFor = (value: unknown): string =>
  typeof value === "string" && /[\b\f\n\r\t]/.test(value) ? ` (${backslashAdvice})` : ""

/** `expected` is the text for errors. `decode` returns undefined for an invalid value. */
export const codec = <A>(
  expected: string,
  is: (value: unknown) => value is A,
  decode: (input: unknown) => A | undefined,
  encode: (value: A) => unknown,
  isHidden = false
): SettingCodec<A> =>
  Schema.Unknown.pipe(Schema.decodeTo(
    Schema.declare(is),
    SchemaTransformation.transformEffect({
      decode: (input: unknown) => {
        const value = decode(input)
        return value === undefined
          ? Effect.fail(
            new SchemaIssue.InvalidValue({
              message: `expected ${expected}, got ${
                isHidden ? "something else" : describeValue(input) + adviceFor(input)
              }`
            })
          )
          : Effect.succeed(value)
      },
      encode: (value: A) => Effect.succeed(encode(value))
    })
  ))

const grouped = (value: number): string => String(value).replace(/\B(?=(\d{3})+$)/g, ",")
const within = (value: number | undefined, minimum: number, maximum: number): number | undefined =>
  value !== undefined && value >= minimum && value <= maximum ? value : undefined

export const integer = (minimum: number, maximum: number): SettingCodec<number> =>
  codec(
    `a whole number from ${grouped(minimum)} to ${grouped(maximum)}`,
    Predicate.isNumber,
    (input) => {
      const value = typeof input === "string" && /^\s*[+-]?\d[\d_]*\s*$/.test(input)
        ? Number(input.replaceAll("_", ""))
        : input
      return typeof value === "number" && Number.isInteger(value) ? within(value, minimum, maximum) : undefined
    },
    (value) => value
  )

export const decimal = (minimum: number, maximum: number): SettingCodec<number> =>
  codec(
    `a number from ${minimum} to ${maximum}`,
    Predicate.isNumber,
    (input) => {
      const value = typeof input === "string" && /^\s*\d+(?:\.\d+)?\s*$/.test(input) ? Number(input) : input
      return typeof value === "number" ? within(value, minimum, maximum) : undefined
    },
    (value) => value
  )

const TRUTH: ReadonlyMap<unknown, boolean> = new Map<unknown, boolean>([
  [true, true],
  [false, false],
  ["true", true],
  ["false", false]
])

export const truth: SettingCodec<boolean> = codec(
  "true or false",
  Predicate.isBoolean,
  (input) => TRUTH.get(typeof input === "string" ? input.trim().toLowerCase() : input),
  (value) => value
)

export const text = (
  expected: string,
  accepts: (value: string) => boolean
): SettingCodec<string> =>
  codec(
    expected,
    Predicate.isString,
    (input) => typeof input === "string" && accepts(input) ? input : undefined,
    (value) => value
  )

const choices = new Set<string>()

/** True if the word is one of the fixed choices of some setting, such as "drop_oldest". */
export const isChoice = (text: string): boolean => choices.has(text)

/** One of a few values. A number may be given as text. */
export const choice = <const A extends string | number>(
  values: ReadonlyArray<A>,
  note = ""
): SettingCodec<A> => {
  for (const value of values) choices.add(String(value))
  return codec(
    `${values.map((value) => JSON.stringify(value)).join(", ").replace(/, ([^,]*)$/, " or $1")}${note}`,
    (value): value is A => values.some((one) => one === value),
    (input) => values.find((one) => one === input || String(one) === input),
    (value) => value
  )
}

/** The path of a file or directory. "" is allowed unless `isNeeded` is true. */
export const filePath = (expected: string, isNeeded = false): SettingCodec<string> =>
  text(expected, (value) => !/\p{Cc}/u.test(value) && (value !== "" || !isNeeded))

export interface DurationRange {
  readonly minimum: string
  readonly maximum: string
  /** True if "never" (Infinity) is allowed besides the range. */
  readonly never?: true
  /** True if 0 is allowed although it is below the minimum. */
  readonly zero?: true
}

export const duration = ({ maximum, minimum, never, zero }: DurationRange): SettingCodec<number> => {
  const lowest = parseDuration(minimum) ?? 0
  const highest = parseDuration(maximum) ?? Infinity
  const range = `${zero ? `"0s", or ` : ""}a duration from "${minimum}" to "${maximum}"${never ? `, or "never"` : ""}`
  return codec(
    `${range} (a bare number is milliseconds)`,
    Predicate.isNumber,
    (input) => {
      const millis = typeof input === "number" && Number.isInteger(input)
        ? input
        : typeof input === "string"
        ? parseDuration(input)
        : undefined
      if (millis === Infinity) return never ? millis : undefined
      return zero && millis === 0 ? 0 : within(millis, lowest, highest)
    },
    formatDuration
  )
}

const sizeText = (bytes: number): string =>
  bytes > 0 && bytes % 1024 === 0 ? `"${formatSize(bytes)}"` : `${grouped(bytes)} bytes`

export const size = (minimum: number, maximum: number): SettingCodec<number> =>
  codec(
    `a size from ${sizeText(minimum)} to ${sizeText(maximum)} (a bare number is bytes)`,
    Predicate.isNumber,
    (input) =>
      within(
        typeof input === "number" && Number.isInteger(input)
          ? input
          : typeof input === "string"
          ? parseSize(input)
          : undefined,
        minimum,
        maximum
      ),
    formatSize
  )

const isTextList = (value: unknown): value is ReadonlyArray<string> =>
  Array.isArray(value) && value.every(Predicate.isString)

/** A list of texts. In the environment and in flags they are separated by commas. `shown` hides secrets in it. */
export const textList = (
  expected: string,
  accepts: (value: string) => boolean,
  shown?: (value: ReadonlyArray<string>) => ReadonlyArray<string>
): SettingCodec<ReadonlyArray<string>> =>
  codec(
    `a list of ${expected}`,
    isTextList,
    (input) => {
      const list = typeof input === "string"
        ? input.split(",").map((one) => one.trim()).filter((one) => one !== "")
        : input
      return isTextList(list) && list.every(accepts) ? list : undefined
    },
    shown ?? ((value) => value),
    shown !== undefined
  )

/** True if the text fits into an MQTT string. */
export const isMqttText = (value: string): boolean => Buffer.byteLength(value) <= 65_535 && !value.includes("\0")
export const isTopicFilter = (value: string): boolean => value !== "" && isMqttText(value)
export const mqttText = text("a text of at most 65,535 bytes", isMqttText)

export const cidrList = textList(
  "networks, as in 10.0.0.0/8, fd00::/8 or one address",
  (value) => networkOf(value) !== undefined
)

/** A text that is a secret or can contain one. Errors do not quote it, and output has only what `shown` returns. */
export const hiddenText = (
  expected: string,
  accepts: (value: string) => boolean,
  shown: (value: string) => string = () => hidden
): SettingCodec<string> =>
  codec(
    expected,
    Predicate.isString,
    (input) => typeof input === "string" && accepts(input) ? input : undefined,
    (value) => value === "" ? "" : shown(value),
    true
  )

/** An address can contain a password or a token. Use `shownAddress` wherever its value is shown. */
export const addressText = (expected: string, accepts: (value: string) => boolean): SettingCodec<string> =>
  hiddenText(expected, accepts, shownAddress)

export const addressList = (expected: string): SettingCodec<ReadonlyArray<string>> =>
  textList(expected, (value) => value !== "", (list) => list.map(shownAddress))

/** A program and its arguments. The arguments count as secrets. */
export const command: SettingCodec<ReadonlyArray<string>> = textList("texts", (value) => value !== "", shownCommand)

/**
 * A secret, or `file://PATH` for a file with it. Errors do not quote it; `config dump` and the log show ********. Call
 * `readSecret` (Secret.ts) to get its value.
 */
export const secret: SettingCodec<Secret> = codec(
  "a text or file://PATH",
  isSecret,
  (input) => typeof input === "string" && !input.includes("\0") ? Redacted.make(input) : undefined,
  shownSecret,
  true
)
