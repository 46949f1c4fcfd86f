// Decides whether a numeric type of a database holds a value with all its digits. Each function returns the text to
// send, or throws Unfit. Pure.
import { scientificOf } from "../../platform/json/Json.ts"
import { type Numeric, numericOf } from "../sql/numbers.ts"
import type { Value } from "../sql/Value.ts"
import { Unfit } from "./writeFitting.ts"

export const asNumber = (value: Value): Numeric => {
  const number = numericOf(value)
  if (number === undefined) throw new Unfit("the value is not a number")
  return number
}

/** `scale` is the number of digits after the point. It is negative for a type that counts in tens or hundreds. */
export const withScale = (value: Value, scale: number): string => {
  const text = asNumber(value).toString()
  if (scale >= 0 && Number.isInteger(value)) return text
  const { digits, exponent } = scientificOf(text)
  if (digits === "" || digits.length - exponent <= scale) return text
  throw new Unfit(scale === 0 ? "the number is not an integer" : "the number would be rounded")
}

const areSame = (one: string, other: string): boolean => {
  const [a, b] = [scientificOf(one), scientificOf(other)]
  return a.digits === b.digits && a.exponent === b.exponent
}

/** A double has at most 17 digits. Devices print them all: 23.100000000000001 is the double 23.1. */
const doubleDigits = 17

export const asDouble = (value: Value): string => {
  const number = asNumber(value)
  const text = number.toString()
  if (typeof number === "number") return text
  const nearest = Number(text)
  const isPrinted = !Number.isInteger(nearest) && areSame(nearest.toPrecision(doubleDigits), text)
  if (Number.isFinite(nearest) && (isPrinted || areSame(String(nearest), text))) return String(nearest)
  throw new Unfit("the number has more digits than a float of 64 bits holds")
}

/**
 * The database shows the shortest text that means the same float, with at most `mostDigits` digits. A device may print
 * its float with the digits of a double: 23.100000381469727 is the float 23.1.
 */
export const asFloat = (value: Value, mostDigits: number): string => {
  const text = asDouble(value)
  const number = Number(text)
  const float = Math.fround(number)
  for (let digits = 1; digits <= mostDigits; digits++) {
    const shown = Number(float.toPrecision(digits))
    if (shown === number) return text
    if (Math.fround(shown) !== float) continue
    if (float === value && !Number.isInteger(float)) return text
    break
  }
  throw new Unfit("the number has more digits than a float of 32 bits holds")
}
