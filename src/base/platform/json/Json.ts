// The values of JSON with exact numbers. Pure. A number that is read and written again has the same value.

/**
 * A number that neither a double nor a bigint holds, such as 0.12345678901234567890123 or 1e400. It keeps its text, so
 * it passes through unchanged.
 */
export class Decimal {
  /** A number in the syntax of JSON. */
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toString(): string {
    return this.text
  }
}

/** An integer is a `number` up to 2^53 and a `bigint` above. A `number` above 2^53 was written as a float, as in 1e20. */
export type JsonNumber = number | bigint | Decimal

export type Json = null | boolean | JsonNumber | string | ReadonlyArray<Json> | JsonObject

export interface JsonObject {
  readonly [name: string]: Json
}

/** A longer integer stays a Decimal, because the time to read and write a bigint grows faster than its length. */
export const maxDigits = 400

/** A double holds every number with this many digits. */
export const safeDigits = 15

/** The value is 0.`digits` × 10^`exponent`. The digits have no zero at either end, so 0 has none. */
export interface Scientific {
  readonly isNegative: boolean
  readonly digits: string
  readonly exponent: number
}

/** `text` is a number in the syntax of JSON. */
export const scientificOf = (text: string): Scientific => {
  const isNegative = text.startsWith("-")
  const mark = Math.max(text.indexOf("e"), text.indexOf("E"))
  const mantissa = text.slice(isNegative ? 1 : 0, mark < 0 ? undefined : mark)
  const point = mantissa.indexOf(".")
  const all = point < 0 ? mantissa : mantissa.slice(0, point) + mantissa.slice(point + 1)
  let first = 0
  let end = all.length
  while (first < end && all[first] === "0") first++
  while (end > first && all[end - 1] === "0") end--
  if (first === end) return { isNegative: false, digits: "", exponent: 0 }
  const exponent = (point < 0 ? all.length : point) - first + (mark < 0 ? 0 : Number(text.slice(mark + 1)))
  return { isNegative, digits: all.slice(first, end), exponent }
}

/** Returns the simplest type that holds the number. `text` is a number in the syntax of JSON. */
export const exactNumber = (text: string): JsonNumber => {
  const nearest = Number(text)
  const size = Math.abs(nearest)
  if (text.length <= safeDigits && size > 1e-300 && size < Infinity) return nearest
  if (!/[.eE]/.test(text)) {
    return size <= Number.MAX_SAFE_INTEGER ? nearest : text.length <= maxDigits ? BigInt(text) : new Decimal(text)
  }
  if (size === Infinity) return new Decimal(text)
  const printed = String(nearest)
  if (printed === text) return nearest
  const given = scientificOf(text)
  const held = scientificOf(printed)
  return given.digits === held.digits && given.exponent === held.exponent ? nearest : new Decimal(text)
}
