// The values that the SQL of message rules works with: those of JSON with exact numbers, and bytes. Pure. No name that
// a user chooses can change a prototype.
import { isUtf8 } from "node:buffer"
import { lazyOf } from "../../../base/platform/json/LazyJson.ts"
import { deepestJson, JsonError, readJson, readLazily } from "../../../base/platform/json/readJson.ts"
import { bytesAsText, writeJson } from "../../../base/platform/json/writeJson.ts"
import { type Budget, jsonSteps, partSteps, RuleLimit } from "./Budget.ts"
import { compareNumbers, Decimal, isNumeric, type Numeric, numericOf } from "./numbers.ts"

/** Bytes that are UTF-8 are a text, because `Buffer.from` gives the same bytes back. See `textOrBytes`. */
export type Value = null | boolean | Numeric | string | Uint8Array | ReadonlyArray<Value> | ValueMap

export interface ValueMap {
  readonly [name: string]: Value
}

export const isList = (value: Value | undefined): value is ReadonlyArray<Value> => Array.isArray(value)

export const isMap = (value: Value | undefined): value is ValueMap =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array) &&
  !(value instanceof Decimal)

/** A map without a prototype, so "__proto__" is a name like any other. */
export const newMap = (from?: ValueMap): { [name: string]: Value } => {
  const map = Object.create(null) as { [name: string]: Value }
  return from === undefined ? map : Object.assign(map, from)
}

/** Up to this length, it is fastest to read all of a text. */
const longestEager = 4096

export const readValue = (text: string): Value | JsonError =>
  text.length > longestEager ? readLazily(text) : readJson(text)

const orUndefined = (value: Value | JsonError): Value | undefined => value instanceof JsonError ? undefined : value

/** Undefined: the text is not JSON, or it is nested too deeply. */
export const parseJson = (text: string): Value | undefined => orUndefined(readValue(text))

/** Keeps a byte order mark. Undefined: the bytes are not UTF-8. */
export const textOfBytes = (bytes: Uint8Array): string | undefined =>
  isUtf8(bytes) ? bytesOf(bytes).toString("utf8") : undefined

export const textOrBytes = (bytes: Uint8Array): string | Uint8Array => textOfBytes(bytes) ?? bytes

/** For contexts that hold only text. Lists and maps become JSON, null becomes "", and bytes become base64. */
export const textOf = (value: Value): string => {
  if (typeof value === "string") return value
  if (value === null) return ""
  if (value instanceof Uint8Array) return bytesAsText(value)
  return typeof value === "object" ? jsonOf(value) : String(value)
}

/** For contexts that hold bytes. Bytes stay as they are, and other values become their text in UTF-8. */
export const bytesOf = (value: Value): Buffer => {
  if (value instanceof Buffer) return value
  return value instanceof Uint8Array
    ? Buffer.from(value.buffer, value.byteOffset, value.length)
    : Buffer.from(textOf(value))
}

/** Numbers keep all digits, and bytes become base64. */
export const jsonOf: (value: Value) => string = writeJson

/** The nearest double, so use it for counts and positions only. Undefined: not a number, and not the text of one. */
export const numberOf = (value: Value): number | undefined => {
  if (typeof value === "number") return value
  const number = Number(numericOf(value)?.toString())
  return Number.isFinite(number) ? number : undefined
}

/** The work to read a value that has no parts, in steps of a Budget. */
export const sizeOf = (value: Value | undefined): number =>
  typeof value === "string" || value instanceof Uint8Array
    ? value.length
    : value instanceof Decimal
    ? value.text.length
    : typeof value === "bigint"
    ? 4 * partSteps
    : 1

/** Steps from one value into a part of it. A number counts from 1, or from the end if it is negative. */
export type Step = string | number

/** The field of a result in which templates find the parts of the binary payload in the field `name`. */
export const decodedName = (name: Step): string => `${name} (decoded)`

/** Does not read the elements of a lazy list. */
export const lengthOf = (list: ReadonlyArray<Value>): number => (lazyOf(list) ?? list).length

/** Undefined: there is no such part. */
export const partOf = (value: Value | undefined, step: Step): Value | undefined => {
  if (typeof value !== "object" || value === null) return undefined
  const lazy = lazyOf(value)
  if (typeof step === "string") {
    return lazy !== undefined ? lazy.part(step) : isMap(value) && Object.hasOwn(value, step) ? value[step] : undefined
  }
  if (!isList(value) || step === 0 || !Number.isInteger(step)) return undefined
  const index = step > 0 ? step - 1 : lengthOf(value) + step
  return lazy === undefined ? value[index] : lazy.part(index)
}

/** As in EMQX, the index 0 puts a new element before the list, and -0 puts one after it. */
const withElement = (list: ReadonlyArray<Value>, index: number, element: Value): Value => {
  if (index === 0) return Object.is(index, -0) ? [...list, element] : [element, ...list]
  return partOf(list, index) === undefined ? list : list.with(index > 0 ? index - 1 : index, element)
}

/** Returns a copy of `whole` with this part. A text along the path is read as JSON. Throws RuleLimit. */
export const withPart = (whole: Value | undefined, path: ReadonlyArray<Step>, part: Value, budget?: Budget): Value => {
  const [step] = path
  if (step === undefined) return part
  if (path.length > deepestJson) throw new RuleLimit(`a path has more than ${deepestJson} names`)
  if (typeof whole === "string") budget?.spend(whole.length * jsonSteps)
  const known = typeof whole === "string" ? parseJson(whole) : whole
  const inner = withPart(partOf(known, step), path.slice(1), part, budget)
  if (typeof step === "number") {
    budget?.spend(isList(known) ? known.length : 1)
    return isList(known) ? withElement(known, step, inner) : [inner]
  }
  budget?.spend(isMap(known) ? Object.keys(known).length * partSteps : 1)
  const copy = newMap(isMap(known) ? known : undefined)
  copy[step] = inner
  return copy
}

/** Sets a part of a map that the caller owns. Maps along the path are copied. Throws RuleLimit. */
export const setPart = (
  target: { [name: string]: Value },
  path: ReadonlyArray<Step>,
  value: Value,
  budget?: Budget
): void => {
  const name = String(path[0])
  target[name] = path.length === 1 ? value : withPart(partOf(target, name), path.slice(1), value, budget)
}

/** True if both have the same type and the same content. The order of keys does not count. */
const areSame = (a: Value | undefined, b: Value | undefined, budget: Budget | undefined): boolean => {
  budget?.spend(partSteps + Math.min(sizeOf(a), sizeOf(b)))
  if (a === b) return true
  if (isNumeric(a)) return isNumeric(b) && compare(a, b, budget) === 0
  if (a instanceof Uint8Array || b instanceof Uint8Array) {
    return isSequence(a) && isSequence(b) && compare(a, b, budget) === 0
  }
  if (isList(a)) return isList(b) && a.length === b.length && a.every((one, index) => areSame(one, b[index], budget))
  if (!isMap(a) || !isMap(b)) return false
  const [names, others] = [Object.keys(a), Object.keys(b)]
  budget?.spend((names.length + others.length) * partSteps)
  return names.length === others.length && names.every((name) => areSame(a[name], partOf(b, name), budget))
}

export const isSequence = (value: Value | undefined): value is string | Uint8Array =>
  typeof value === "string" || value instanceof Uint8Array

/** True if both are the same. A number equals its text, and so do true, false and null. */
export const areEqual = (a: Value, b: Value, budget?: Budget): boolean =>
  (typeof a === "string") === (typeof b === "string") ? areSame(a, b, budget) : compare(a, b, budget) === 0

/** The order of their bytes in UTF-8. It differs from that of JavaScript for characters above U+FFFF. */
const compareTexts = (a: string, b: string): number => {
  let at = 0
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at++
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1)
}

const wordOf = (value: Value): string | undefined =>
  typeof value === "string" ? value : typeof value === "boolean" ? String(value) : undefined

/** Below 0, 0 or above 0. Undefined: the two have no order. */
export const compare = (a: Value, b: Value, budget?: Budget): number | undefined => {
  if (a === null || b === null) return a === "null" || b === "null" ? 0 : undefined
  const [first, second] = [wordOf(a), wordOf(b)]
  if (first !== undefined && second !== undefined) {
    budget?.spend(Math.min(first.length, second.length))
    return compareTexts(first, second)
  }
  budget?.spend(sizeOf(a) + sizeOf(b))
  if (isSequence(a) && isSequence(b)) return Buffer.compare(bytesOf(a), bytesOf(b))
  const [left, right] = [numericOf(a), numericOf(b)]
  return left === undefined || right === undefined ? undefined : compareNumbers(left, right)
}
