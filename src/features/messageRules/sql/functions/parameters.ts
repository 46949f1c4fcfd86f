// The kinds of arguments that functions of message rules take. A number counts as its text, and the text of a number as
// that number. Pure.
import { bigintOf, doubleOf, type Numeric, numericOf } from "../numbers.ts"
import { bytesOf, isList, isMap, numberOf, parseJson, sizeOf, textOf, type Value } from "../Value.ts"
import { type Binary, jsonText } from "./binary.ts"
import type { MaybeValue, Parameter } from "./define.ts"

/** A missing value is null. */
export const anything: Parameter<Value> = { wanted: "a value", read: (value) => value ?? null }

export const numeric: Parameter<Numeric> = { wanted: "a number", read: (value) => numericOf(value ?? null) }

export const double: Parameter<number> = {
  wanted: "a number",
  read: (value, scope) => {
    const number = numericOf(value ?? null)
    if (number === undefined) return undefined
    return scope === undefined ? Number(number.toString()) : doubleOf(number)
  }
}

export const integer: Parameter<bigint> = {
  wanted: "an integer",
  read: (value) => {
    const number = numericOf(value ?? null)
    return number === undefined ? undefined : bigintOf(number)
  }
}

const wholeNumber = (wanted: string, fits: (number: number) => boolean): Parameter<number> => ({
  wanted,
  isOption: true,
  read: (value, scope) => {
    if (typeof value !== "number") scope?.budget.spend(sizeOf(value))
    const number = numberOf(value ?? null)
    return number !== undefined && Number.isInteger(number) && fits(number) ? number : undefined
  }
})

export const count = (least: number, most = Infinity): Parameter<number> =>
  wholeNumber(
    `an integer from ${least}${most === Infinity ? " on" : ` to ${most}`}`,
    (number) => number >= least && number <= most
  )

/** A negative position counts from the end. */
export const position = wholeNumber("a position, which counts from 1", (number) => number !== 0)

export const text: Parameter<string> = {
  wanted: "a text",
  read: (value) => {
    if (typeof value === "string") return value
    if (value === undefined || value === null) return undefined
    return value instanceof Uint8Array || isList(value) || isMap(value) ? undefined : textOf(value)
  }
}

export const binary: Parameter<Binary> = {
  wanted: "a text",
  read: (value) => value instanceof Uint8Array ? value : text.read(value)
}

/** A list or a map counts as its JSON. */
export const bytes: Parameter<Buffer> = {
  wanted: "a text or bytes",
  read: (value, scope) => {
    if (value === undefined || value === null) return undefined
    return bytesOf(scope !== undefined && (isList(value) || isMap(value)) ? jsonText(value, scope.budget) : value)
  }
}

/** A text, such as the payload, is read as JSON. */
const structured = <T extends Value>(wanted: string, fits: (value: MaybeValue) => value is T): Parameter<T> => ({
  wanted,
  read: (value = null, scope) => {
    const found = scope !== undefined ? scope.structured(value) : typeof value === "string" ? parseJson(value) : value
    return fits(found) ? found : undefined
  }
})

export const list = structured("a list", isList)
export const map = structured("a map", isMap)

export const oneOf = <const W extends string>(...words: ReadonlyArray<W>): Parameter<W> => ({
  wanted: words.map((word) => `'${word}'`).join(", ").replace(/, (?=[^,]*$)/, " or "),
  isOption: true,
  read: (value) => words.find((word) => word === value)
})
