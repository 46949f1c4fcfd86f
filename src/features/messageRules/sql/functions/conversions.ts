// The functions of message rules that test and change the type of a value, and that replace missing values.
import { type Budget, partSteps } from "../Budget.ts"
import { Decimal, doubleOf, isNumeric } from "../numbers.ts"
import { isList, isMap, textOrBytes, type Value } from "../Value.ts"
import { asStrings, type Binary, jsonText } from "./binary.ts"
import { define, type Functions, lookup, type MaybeValue, ofAny, optional, overloaded } from "./define.ts"
import { compactText, fixedText } from "./floatText.ts"
import { wholeBy } from "./math.ts"
import { anything, binary, count, double, list, map, numeric } from "./parameters.ts"

export const isInteger = (value: MaybeValue): boolean =>
  Number.isSafeInteger(value) || typeof value === "bigint" || (value instanceof Decimal && /^-?\d+$/.test(value.text))

/** Writing a double with a fixed number of decimals takes about this many steps, and more for many digits. */
const floatSteps = (value: number, decimals: number): number => decimals > 18 || Math.abs(value) > 2 ** 53 ? 6000 : 300

/** The text that EMQX makes of a value. */
export const stringOf = (value: MaybeValue, budget: Budget): Binary => {
  if (typeof value === "string" || value instanceof Uint8Array) return value
  if (isList(value) || isMap(value)) return jsonText(value, budget)
  if (!isNumeric(value) || isInteger(value)) return String(value)
  const number = doubleOf(value)
  // The usual reading of a sensor has the same digits in the runtime, which is faster.
  const usual = String(number)
  budget.spend(partSteps * 4)
  if (usual.length <= 12 && Math.abs(number) < 100_000 && !usual.includes("e") && usual.includes(".")) return usual
  budget.spend(floatSteps(number, 10))
  return compactText(number, 10)
}

/** Joins the texts of values. Bytes stay bytes. */
export const concatenated = (values: ReadonlyArray<MaybeValue>, budget: Budget, separator: Binary = ""): Binary => {
  budget.spend(values.length * (partSteps * 2 + separator.length))
  const parts = values.map((value) => {
    const part = stringOf(value, budget)
    budget.spend(part.length)
    return part
  })
  if (typeof separator === "string" && parts.every((part) => typeof part === "string")) return parts.join(separator)
  const { back, strings: [between, ...strings] } = asStrings([separator, ...parts], budget)
  return back(strings.join(between))
}

const is = (test: (value: MaybeValue) => boolean) => ({ ...ofAny(1, 1, ([value]) => test(value)), ...lookup })

/** A list holds null for a missing value. */
const firstThat = (isPresent: (value: MaybeValue) => boolean) => ({
  ...ofAny(1, 64, (values, { budget }) => {
    const [only] = values
    if (values.length > 1 || !isList(only)) return values.find(isPresent)
    budget.spend(only.length)
    return only.find((value) => value !== null && isPresent(value))
  }),
  ...lookup
})

const booleans = new Map<Value, boolean>(
  [[true, true], ["true", true], [1, true], [false, false], ["false", false], [0, false]]
)

const decimals = count(0, 253)

export const conversionFunctions: Functions = {
  int: ofAny(1, 1, ([value]) => {
    const number = typeof value === "boolean" ? Number(value) : numeric.read(value)
    return number === undefined ? undefined : wholeBy(Math.floor, number)
  }),
  float: define([double, optional(decimals, null)], ([value, digits], { budget }) => {
    if (digits === null) return value
    budget.spend(floatSteps(value, digits))
    return Number(fixedText(value, digits))
  }),
  float2str: define([double, decimals], ([value, digits], { budget }) => {
    budget.spend(floatSteps(value, digits))
    return compactText(value, digits)
  }),
  bool: define([anything], ([value]) => booleans.get(value)),
  str: ofAny(1, 1, ([value], { budget }) => stringOf(value, budget)),
  str_utf8: ofAny(1, 1, ([value], { budget }) => value instanceof Uint8Array ? undefined : stringOf(value, budget)),
  str_utf16_le: ofAny(1, 1, ([value], { budget }) => {
    const string = stringOf(value, budget)
    return typeof string === "string" ? textOrBytes(Buffer.from(string, "utf16le")) : undefined
  }),
  map: define([map], ([value]) => value, lookup),
  concat: ofAny(1, 64, (values, { budget }) => {
    const [only] = values
    if (values.length === 1 && isList(only)) return concatenated(only, budget)
    // EMQX has no form with more than two values.
    return concatenated(values.length > 2 ? values.map((value) => value ?? "") : values, budget)
  }),
  join_to_string: overloaded(
    define([list], ([values], { budget }) => concatenated(values, budget, ", ")),
    define([binary, list], ([separator, values], { budget }) => concatenated(values, budget, separator))
  ),
  null: define([], () => undefined),
  is_null: is((value) => value === undefined),
  is_not_null: is((value) => value !== undefined),
  is_null_var: is((value) => value === undefined || value === null),
  is_not_null_var: is((value) => value !== undefined && value !== null),
  is_str: is((value) => typeof value === "string" || value instanceof Uint8Array),
  is_bool: is((value) => typeof value === "boolean"),
  is_int: ofAny(1, 1, ([value]) => isInteger(value)),
  is_float: ofAny(1, 1, ([value]) => isNumeric(value) && !isInteger(value)),
  is_num: is(isNumeric),
  is_map: is(isMap),
  is_array: is(isList),
  is_empty: define([anything], ([value], { budget }) => {
    if (typeof value === "string") return value === "" || /^\s*(?:\{\s*\}|\[\s*\])\s*$/.test(value)
    if (!isMap(value)) return value === null || (isList(value) && value.length === 0)
    const { length } = Object.keys(value)
    budget.spend(length * partSteps)
    return length === 0
  }),
  coalesce: firstThat((value) => value !== undefined),
  coalesce_ne: firstThat((value) => value !== undefined && value !== "" && !(isList(value) && value.length === 0))
}
