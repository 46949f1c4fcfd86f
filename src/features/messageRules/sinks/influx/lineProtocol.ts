// Reads and fills a template of InfluxDB's line protocol: `temps,client=${clientid} value=${temp} ${time}`. Each value
// is escaped for its position, so commas, spaces and quotes of a user stay a part of the value. Numbers become floats
// unless the template says `i`, because a series that begins with 20 refuses 20.5 later. A value that the protocol
// cannot carry unchanged is refused. Pure.
import { Result } from "effect"
import { bigintOf, isNumeric, numericOf } from "../../sql/numbers.ts"
import type { Value, ValueMap } from "../../sql/Value.ts"
import { filled, invalidTemplate, type Parsed, parseTemplate, type Template, valueAt } from "../../template.ts"
import { asDouble, asNumber } from "../exactValues.ts"
import { exactText, isOnlyValue } from "../filledRaw.ts"
import { Unfit } from "../writeFitting.ts"

// --- the template ----------------------------------------------------------------------------------------------------

interface Pair {
  readonly key: Template
  readonly value: Template
  /** For fields. */
  readonly form: "text" | "integer" | "unsigned" | "value"
}

interface LineTemplate {
  readonly measurement: Template
  readonly tags: ReadonlyArray<Pair>
  readonly fields: ReadonlyArray<Pair>
  readonly time: Template | undefined
}

/** Splits at `separator`, but not within a placeholder, quotes, or after a backslash. */
const split = (text: string, separator: string): ReadonlyArray<string> => {
  const parts = [""]
  let isQuoted = false
  for (const [piece] of text.matchAll(/\$\{[^}]*\}?|\\?[^]/g)) {
    if (piece === `"`) isQuoted = !isQuoted
    if (piece === separator && !isQuoted) parts.push("")
    else parts[parts.length - 1] += piece
  }
  return parts
}

const example = "expected a line as in temps,client=${clientid} value=${temp}"

const pairOf = (text: string, isField: boolean): Parsed<Pair> => {
  const [key = "", ...rest] = split(text, "=")
  const value = rest.join("=")
  if (key === "" || value === "") return invalidTemplate(`${JSON.stringify(text)} is not a pair: ${example}`)
  const isText = isField && /^".*"$/s.test(value)
  const isInteger = isField && /^\$\{[^{}]*\}[iu]$/.test(value)
  const form: Pair["form"] = isText ? "text" : !isInteger ? "value" : value.endsWith("i") ? "integer" : "unsigned"
  const inner = isText ? value.slice(1, -1) : isInteger ? value.slice(0, -1) : value
  return Result.all({ key: parseTemplate(key), value: parseTemplate(inner), form: Result.succeed(form) })
}

export const parseLine = (template: string): Parsed<LineTemplate> => {
  const [head = "", fieldPart = "", time, ...more] = split(template.trim(), " ").filter((part) => part !== "")
  const [name = "", ...tagParts] = split(head, ",")
  if (name === "" || fieldPart === "" || more.length > 0) return invalidTemplate(example)
  return Result.all({
    measurement: parseTemplate(name),
    time: time === undefined ? Result.succeed(undefined) : parseTemplate(time),
    tags: Result.all(tagParts.map((part) => pairOf(part, false))),
    fields: Result.all(split(fieldPart, ",").map((part) => pairOf(part, true)))
  })
}

// --- the point -------------------------------------------------------------------------------------------------------

export interface Point {
  /** The measurement and the tags. */
  readonly series: string
  readonly fields: ReadonlyMap<string, string>
  /** Undefined: the result has none. */
  readonly time: bigint | undefined
}

/** The protocol has no escape for a line break, and some receivers end the line there even within quotes. */
const inLine = (value: Value): string => {
  if (value instanceof Uint8Array) throw new Unfit("InfluxDB cannot store bytes that are not UTF-8")
  const text = exactText(value)
  if (/[\r\n]/.test(text)) throw new Unfit("a line of InfluxDB cannot have a line break")
  return text
}

/** Receivers disagree about a backslash before a separator, a quote or another backslash. */
const inName = (value: Value): string => {
  const text = inLine(value)
  if (/\\(?:[,= "\\]|$)/.test(text)) throw new Unfit("a tag or name has a backslash that InfluxDB would misread")
  return text.replace(/[,= ]/g, "\\$&")
}

/** InfluxDB skips white space before a name, and drops a field named "time". */
const nameOf = (template: Template, result: ValueMap): string => {
  const name = filled(template, result, inName)
  if (/^(?:[\t\0]|$)/.test(name)) throw new Unfit("the name of a measurement, tag or field is missing")
  return name
}

const integerOf = (value: Value, isSigned: boolean): string => {
  const integer = bigintOf(asNumber(value))
  if (integer === undefined || integer !== (isSigned ? BigInt.asIntN(64, integer) : BigInt.asUintN(64, integer))) {
    throw new Unfit("the number is not an integer of 64 bits")
  }
  return `${integer}${isSigned ? "i" : "u"}`
}

const onlyValue = (template: Template, result: ValueMap): Value | undefined =>
  isOnlyValue(template) ? valueAt(result, template.paths[0] ?? []) : undefined

/** Undefined: the value is null, so the field is left out. */
const fieldValue = ({ form, value }: Pair, result: ValueMap): string | undefined => {
  if (form !== "text" && value.paths.length === 0) return value.texts[0]
  const found = form === "text" ? undefined : onlyValue(value, result)
  if (found === null) return undefined
  if (found !== undefined && form !== "value") return integerOf(found, form === "integer")
  if (typeof found === "boolean") return String(found)
  if (isNumeric(found)) return asDouble(found)
  return `"${filled(value, result, (one) => inLine(one).replace(/[\\"]/g, "\\$&"))}"`
}

const pairsOf = (pairs: ReadonlyArray<Pair>, result: ValueMap, valueOf: (pair: Pair) => string | undefined) => {
  const found = new Map<string, string>()
  for (const pair of pairs) {
    let value: string | undefined
    try {
      value = valueOf(pair)
    } catch (error) {
      throw error instanceof Unfit
        ? new Unfit(`${pair.key.texts.join("*")} cannot take a value: ${error.message}`)
        : error
    }
    if (value === undefined || value === "") continue
    const key = nameOf(pair.key, result)
    if (key === "time" || found.has(key)) throw new Unfit(`a tag or field is named "time", or has the name of another`)
    found.set(key, value)
  }
  return found
}

const timeOf = (time: Template | undefined, result: ValueMap, precision: Precision): bigint | undefined => {
  if (time === undefined || time.paths.some((path) => (valueAt(result, path) ?? "") === "")) return undefined
  return pointTime(onlyValue(time, result) ?? filled(time, result, inLine), precision)
}

/** Throws Unfit. */
export const pointFor = (line: LineTemplate, result: ValueMap, precision: Precision): Point => {
  const name = nameOf(line.measurement, result)
  if (name.startsWith("#")) throw new Unfit("a measurement that begins with # would make the line a comment")
  const tags = pairsOf(line.tags, result, ({ value }) => filled(value, result, inName))
  const fields = pairsOf(line.fields, result, (pair) => fieldValue(pair, result))
  if (fields.size === 0) throw new Unfit("the line has no field with a value")
  const series = [name, ...[...tags].map((tag) => tag.join("="))].join()
  return { series, fields, time: timeOf(line.time, result, precision) }
}

export const lineOf = ({ fields, series, time }: Point): string =>
  `${series} ${[...fields].map((field) => field.join("=")).join()} ${time}`

// --- the time --------------------------------------------------------------------------------------------------------
// The time of a point, in the unit that `precision` in the address names.

const second = 1_000_000_000n

/** The names of all versions. The first one is that of version 1, which reads any other as nanoseconds. */
const units: ReadonlyArray<readonly [nanoseconds: bigint, ...names: ReadonlyArray<string>]> = [
  [1n, "n", "", "ns", "nanosecond", "auto"],
  [1_000n, "u", "us", "µ", "microsecond"],
  [1_000_000n, "ms", "millisecond"],
  [second, "s", "second"],
  [60n * second, "m"],
  [3_600n * second, "h"]
]

interface Precision {
  readonly nanoseconds: bigint
  /** True if the receiver may guess the unit of each time, as version 3 does. */
  readonly isGuessed: boolean
  /** The address, with the name for the unit that its receiver knows. */
  readonly url: string
}

const parameter = /(?<=[?&])precision=[^&]*/

/** Without `hasTime`, the sink gives the times, in nanoseconds. Undefined: the unit is unknown. */
export const precisionOf = (url: string, hasTime: boolean): Precision | undefined => {
  const { pathname, searchParams } = new URL(url)
  if (!hasTime) return { nanoseconds: 1n, isGuessed: false, url: url.replace(parameter, "precision=ns") }
  const name = searchParams.get("precision") ?? ""
  const [nanoseconds, oldName] = units.find((unit) => unit.includes(name)) ?? []
  if (nanoseconds === undefined) return undefined
  const isVersion1 = pathname.endsWith("/write") && !pathname.includes("/api/v")
  return {
    nanoseconds,
    isGuessed: name === "auto" || (name === "" && pathname.endsWith("/write_lp")),
    url: isVersion1 && nanoseconds > 1n ? url.replace(parameter, `precision=${oldName}`) : url
  }
}

const rfc3339 = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.(\d{1,9})0*)?(Z|[+-]\d\d:?\d\d)$/i

const nanosecondsOf = (text: string): bigint => {
  const [, date, clock, fraction = "", zone = ""] = rfc3339.exec(text) ?? []
  const local = new Date(`${date}T${clock}Z`)
  const millis = Date.parse(`${date}T${clock}${zone.toUpperCase().replace(/(?<=\d\d)(?=\d\d)/, ":")}`)
  // A date such as February 30 would become a day of March.
  if (Number.isNaN(millis) || local.toISOString().slice(0, 19) !== `${date}T${clock}`) {
    throw new Unfit("the time is neither a number nor a text with a zone, such as 2025-03-01T08:00:00Z")
  }
  return BigInt(millis) * 1_000_000n + BigInt(fraction.padEnd(9, "0"))
}

const latest = 2n ** 63n - 2n
const endOf1970 = 365n * 86_400n * second

/** Throws Unfit. */
export const pointTime = (value: Value, { isGuessed, nanoseconds: unit }: Precision): bigint => {
  const number = numericOf(value)
  const count = number === undefined ? undefined : bigintOf(number)
  const tooFine = "the time is finer than precision in url"
  if (number !== undefined && count === undefined) throw new Unfit(tooFine)
  const time = count === undefined ? nanosecondsOf(typeof value === "string" ? value : "") : count * unit
  if (time % unit !== 0n) throw new Unfit(tooFine)
  // A count of seconds or milliseconds that is read in a finer unit falls into 1970.
  const isMisread = count !== undefined && count >= second && time < endOf1970 && !isGuessed
  if (isMisread || time > latest || time < -latest) throw new Unfit("the time does not fit precision in url")
  return time / unit
}
