// The numbers of message rules. Integers are exact. Other numbers pass through unchanged, and calculations use the
// nearest double. Pure.
import { Decimal, type JsonNumber, maxDigits, scientificOf } from "../../../base/platform/json/Json.ts"
import { numberInText } from "../../../base/platform/json/numberInText.ts"
import { RuleLimit } from "./Budget.ts"

export { Decimal }
export type Numeric = JsonNumber

export const isNumeric = (value: unknown): value is Numeric =>
  typeof value === "number" || typeof value === "bigint" || value instanceof Decimal

/** Keeps all digits. Undefined: the value is not a number, and not the text of one. */
export const numericOf = (value: unknown): Numeric | undefined => {
  if (typeof value !== "string") return isNumeric(value) ? value : undefined
  return numberInText(value)
}

/** Throws RuleLimit if the number is beyond the range of a double. */
export const doubleOf = (value: Numeric): number => {
  if (typeof value === "number") return value
  const nearest = Number(value instanceof Decimal ? value.text : value)
  if (!Number.isFinite(nearest)) throw new RuleLimit("a number is too large for a calculation")
  return nearest
}

/** Undefined: the number is not an integer. A float such as 1e20 counts as one. */
export const bigintOf = (value: Numeric): bigint | undefined => {
  if (typeof value === "bigint") return value
  if (typeof value === "number" && Number.isSafeInteger(value)) return BigInt(value)
  const { digits, exponent, isNegative } = scientificOf(value.toString())
  if (exponent < digits.length || exponent > maxDigits) return undefined
  return BigInt((isNegative ? "-" : "") + digits.padEnd(exponent, "0"))
}

const largestSafe = BigInt(Number.MAX_SAFE_INTEGER)
const tooLarge = 10n ** BigInt(maxDigits - 1)

/** Every bigint that becomes a value goes through here, so small integers are always a `number`. Throws RuleLimit. */
export const integerValue = (value: bigint): number | bigint => {
  if (value >= -largestSafe && value <= largestSafe) return Number(value)
  if (value >= tooLarge || value <= -tooLarge) throw new RuleLimit(`an integer has ${maxDigits} digits or more`)
  return value
}

const compareExactly = (a: Numeric, b: Numeric): number => {
  const left = scientificOf(a.toString())
  const right = scientificOf(b.toString())
  const sign = left.digits === "" ? 0 : left.isNegative ? -1 : 1
  const other = right.digits === "" ? 0 : right.isNegative ? -1 : 1
  if (sign !== other) return sign - other
  if (left.exponent !== right.exponent) return left.exponent < right.exponent ? -sign : sign
  return left.digits === right.digits ? 0 : left.digits < right.digits ? -sign : sign
}

const isFraction = (value: Numeric): boolean => typeof value === "number" && !Number.isInteger(value)

/**
 * Below 0, 0 or above 0. A fraction that a double holds is compared as a double, because devices print 23.1 as
 * 23.100000000000001.
 */
export const compareNumbers = (a: Numeric, b: Numeric): number => {
  if (typeof a === "number" && typeof b === "number") return a - b
  if (typeof a === "bigint" && typeof b === "bigint") return a < b ? -1 : a > b ? 1 : 0
  return isFraction(a) || isFraction(b) ? Number(a.toString()) - Number(b.toString()) : compareExactly(a, b)
}

export const negated = (value: Numeric): Numeric => {
  if (!(value instanceof Decimal)) return -value
  return new Decimal(value.text.startsWith("-") ? value.text.slice(1) : `-${value.text}`)
}
