// The functions of message rules that calculate. Integers stay exact, and other numbers are doubles.
import { RuleLimit } from "../Budget.ts"
import { bigintOf, Decimal, doubleOf, integerValue, type Numeric } from "../numbers.ts"
import { define, type Functions, type MaybeValue, optional, volatile } from "./define.ts"
import { count, double, integer, numeric } from "./parameters.ts"

/** Adding 0 turns -0 into 0. */
const finite = (result: number): MaybeValue => Number.isFinite(result) ? result + 0 : undefined

const ofDouble = (calculate: (x: number) => number) => define([double], ([x]) => finite(calculate(x)))

/** Turns a number into an integer with all its digits. */
export const wholeBy = (round: (x: number) => number, value: Numeric): Numeric => {
  const exact = typeof value === "number" ? undefined : bigintOf(value)
  if (exact !== undefined) return integerValue(exact)
  const long = value instanceof Decimal ? /^(-?)(\d{16,300})\.(\d{1,14})/.exec(value.text) : null
  if (long !== null && !/e/i.test(value.toString())) {
    // A double would lose digits before the point. The 1 keeps a very small fraction from becoming 0.
    const [, sign, digits, fraction] = long
    return integerValue(BigInt(`${sign}${digits}`) + BigInt(round(Number(`${sign}0.${fraction}1`))))
  }
  const whole = round(doubleOf(value)) + 0
  return Number.isSafeInteger(whole) ? whole : integerValue(BigInt(whole))
}

const halfAwayFromZero = (x: number): number => Math.sign(x) * Math.round(Math.abs(x))

/** Moves the decimal point in the text of a number, because 1.005 * 100 is less than 100.5. */
const shifted = (value: number, digits: number): number => {
  const [mantissa, exponent = "0"] = String(value).split("e")
  return Number(`${mantissa}e${Number(exponent) + digits}`)
}

const rounded = (value: Numeric, digits: number): MaybeValue => {
  if (digits === 0) return wholeBy(halfAwayFromZero, value)
  if (typeof value === "bigint") {
    const unit = 10n ** BigInt(Math.max(0, -digits))
    return integerValue((value + (value < 0n ? -unit : unit) / 2n) / unit * unit)
  }
  const moved = shifted(doubleOf(value), digits)
  return Number.isFinite(moved) ? finite(shifted(halfAwayFromZero(moved), -digits)) : value
}

const absolute = (value: Numeric): Numeric => {
  if (value instanceof Decimal) return new Decimal(value.text.replace(/^-/, ""))
  return typeof value === "number" ? Math.abs(value) : value < 0n ? -value : value
}

const dividing = (exactly: (a: bigint, b: bigint) => bigint, roughly: (a: number, b: number) => number) =>
  define([numeric, numeric], ([a, b]) => {
    const [left, right] = [bigintOf(a), bigintOf(b)]
    if (left === undefined || right === undefined) return finite(roughly(doubleOf(a), doubleOf(b)))
    return right === 0n ? undefined : integerValue(exactly(left, right))
  })

/** No integer of the rules has this many bits. */
const longestShift = 2048n

const shiftedLeft = (value: bigint, bits: bigint): MaybeValue => {
  if (value === 0n) return 0
  if (bits > longestShift) throw new RuleLimit(`a shift has more than ${longestShift} bits`)
  return integerValue(value << (bits < -longestShift ? -longestShift : bits))
}

const ofIntegers = (calculate: (a: bigint, b: bigint) => bigint) =>
  define([integer, integer], ([a, b]) => integerValue(calculate(a, b)))

export const mathFunctions: Functions = {
  acos: ofDouble(Math.acos),
  acosh: ofDouble(Math.acosh),
  asin: ofDouble(Math.asin),
  asinh: ofDouble(Math.asinh),
  atan: ofDouble(Math.atan),
  atanh: ofDouble(Math.atanh),
  cos: ofDouble(Math.cos),
  cosh: ofDouble(Math.cosh),
  exp: ofDouble(Math.exp),
  log: ofDouble(Math.log),
  log10: ofDouble(Math.log10),
  log2: ofDouble(Math.log2),
  sin: ofDouble(Math.sin),
  sinh: ofDouble(Math.sinh),
  sqrt: ofDouble(Math.sqrt),
  tan: ofDouble(Math.tan),
  tanh: ofDouble(Math.tanh),
  power: define([double, double], ([x, y]) => finite(x ** y)),
  fmod: define([double, double], ([x, y]) => finite(x % y)),
  mod: dividing((a, b) => a % b, (a, b) => a % b),
  div: dividing((a, b) => a / b, (a, b) => Math.trunc(a / b)),
  abs: define([numeric], ([value]) => absolute(value)),
  ceil: define([numeric], ([value]) => wholeBy(Math.ceil, value)),
  floor: define([numeric], ([value]) => wholeBy(Math.floor, value)),
  round: define([numeric, optional(count(-308, 308), 0)], ([value, digits]) => rounded(value, digits)),
  random: define([], () => Math.random(), volatile),
  bitnot: define([integer], ([value]) => integerValue(~value)),
  bitand: ofIntegers((a, b) => a & b),
  bitor: ofIntegers((a, b) => a | b),
  bitxor: ofIntegers((a, b) => a ^ b),
  bitsl: define([integer, integer], ([value, bits]) => shiftedLeft(value, bits)),
  bitsr: define([integer, integer], ([value, bits]) => shiftedLeft(value, -bits))
}
