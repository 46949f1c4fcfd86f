// The operators of the SQL of message rules. Undefined stands for a missing value. Pure. Invariant: a calculation with
// integers is exact or throws RuleLimit.
import { matches } from "../../mqtt/Topic.ts"
import { type Budget, jsonSteps, RuleLimit } from "./Budget.ts"
import { concatenated } from "./functions/conversions.ts"
import { doubleOf, integerValue, type Numeric, numericOf } from "./numbers.ts"
import type { Arithmetic, Comparison } from "./Syntax.ts"
import { areEqual, compare, isList, isSequence, sizeOf, textOf, type Value } from "./Value.ts"

/** The budget is made when it is first needed. */
interface Paying {
  readonly budget: Budget
}

type Test = (a: Value, b: Value, paying: Paying) => boolean

/** Most conditions compare two numbers, or a text with a short one. They need no budget. */
export const isEqual: Test = (a, b, paying) =>
  (typeof a === "number" && typeof b === "number") ||
    (typeof a === "string" && typeof b === "string" && b.length < 256)
    ? a === b
    : areEqual(a, b, paying.budget)

const order = (a: Value, b: Value, paying: Paying): number =>
  typeof a === "number" && typeof b === "number" ? a - b : compare(a, b, paying.budget) ?? NaN

const tests: { readonly [Sign in Comparison]: Test } = {
  "=": isEqual,
  "!=": (a, b, paying) => !isEqual(a, b, paying),
  "<": (a, b, paying) => order(a, b, paying) < 0,
  "<=": (a, b, paying) => order(a, b, paying) <= 0,
  ">": (a, b, paying) => order(a, b, paying) > 0,
  ">=": (a, b, paying) => order(a, b, paying) >= 0,
  "=~": (a, b, paying) => a !== null && b !== null && matches(paidText(b, paying.budget), paidText(a, paying.budget))
}

/** As in EMQX, no comparison with one missing value holds, not even `!=`. Two missing values are equal. */
export const comparing = (sign: Comparison) => {
  const test = tests[sign]
  const holdsForEqual = sign === "=" || sign === "<=" || sign === ">="
  return (a: Value | undefined, b: Value | undefined, paying: Paying): boolean =>
    a === undefined || b === undefined ? a === b && holdsForEqual : test(a, b, paying)
}

const paidText = (value: Value, budget: Budget): string => {
  const text = textOf(value)
  budget.spend(text.length * (typeof value === "string" ? 1 : jsonSteps))
  return text
}

const ofDoubles: { readonly [Sign in Arithmetic]: (a: number, b: number) => number } = {
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
  div: (a, b) => Math.trunc(a / b),
  mod: (a, b) => a % b
}

const ofIntegers: { readonly [Sign in Arithmetic]: (a: bigint, b: bigint) => Numeric } = {
  "+": (a, b) => integerValue(a + b),
  "-": (a, b) => integerValue(a - b),
  "*": (a, b) => integerValue(a * b),
  "/": (a, b) => a % b === 0n ? integerValue(a / b) : doubleOf(a) / doubleOf(b),
  div: (a, b) => integerValue(a / b),
  mod: (a, b) => integerValue(a % b)
}

const isInteger = (value: Numeric): value is number | bigint => typeof value === "bigint" || Number.isSafeInteger(value)

const calculated = (sign: Arithmetic, a: Numeric, b: Numeric): Numeric | undefined => {
  if (b === 0 && (sign === "/" || sign === "div" || sign === "mod")) return undefined
  if (typeof a === "number" && typeof b === "number") {
    const result = ofDoubles[sign](a, b)
    if (Math.abs(result) <= Number.MAX_SAFE_INTEGER) return result
  }
  if (isInteger(a) && isInteger(b)) return ofIntegers[sign](BigInt(a), BigInt(b))
  const result = ofDoubles[sign](doubleOf(a), doubleOf(b))
  if (!Number.isFinite(result)) throw new RuleLimit("the result of a calculation is too large")
  return result
}

/** `+` joins texts and bytes. The result is missing if a value has the wrong type, and for a division by 0. */
export const calculating =
  (sign: Arithmetic) => (a: Value | undefined, b: Value | undefined, paying: Paying): Value | undefined => {
    if (typeof a === "number" && typeof b === "number") return calculated(sign, a, b)
    if (a === undefined || b === undefined || a === null || b === null) return undefined
    const { budget } = paying
    if (sign === "+" && (isSequence(a) || isSequence(b))) return concatenated([a, b], budget)
    budget.spend(sizeOf(a) + sizeOf(b))
    const [left, right] = [numericOf(a), numericOf(b)]
    return left === undefined || right === undefined ? undefined : calculated(sign, left, right)
  }

/** `list[2..4]`. Both ends belong to the range, and negative ones count from the end of the list. */
export const rangeOf = (list: Value | undefined, first: number, last: number, budget: Budget): Value | undefined => {
  if (!isList(list) || first === 0 || last === 0) return undefined
  const range = list.slice(first > 0 ? first - 1 : first, last > 0 ? last : Math.max(0, list.length + last + 1))
  budget.spend(range.length)
  return range
}
