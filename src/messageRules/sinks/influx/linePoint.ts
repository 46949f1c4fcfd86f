// Fills a line of InfluxDB. Each value is escaped for its position, so commas, spaces and quotes of a user stay a part
// of the value. Numbers become floats unless the template says `i`, because a series that begins with 20 refuses 20.5
// later. Pure. Invariant: a value that the protocol cannot carry unchanged is refused.
import { bigintOf, isNumeric } from "../../sql/numbers.ts"
import type { Value, ValueMap } from "../../sql/Value.ts"
import { filled, type Template, valueAt } from "../../template.ts"
import { asDouble, asNumber } from "../exactNumbers.ts"
import { exactText, isOnlyValue } from "../formats/filledRaw.ts"
import { Unfit } from "../writeFitting.ts"
import type { LineTemplate, Pair } from "./parseLine.ts"
import { pointTime, type Precision } from "./pointTime.ts"

export interface Point {
  /** The measurement and the tags. */
  readonly series: string
  /** The values by their keys. */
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
