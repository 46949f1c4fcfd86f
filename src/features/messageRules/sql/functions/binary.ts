// EMQX has one type for texts and bytes. These tools let a function of message rules work on both. Pure.
import { type Budget, partSteps } from "../Budget.ts"
import { Decimal } from "../numbers.ts"
import { bytesOf, isList, isMap, jsonOf, textOrBytes, type Value } from "../Value.ts"

export type Binary = string | Uint8Array

/** Returns a string with one character for each byte. */
export const byteString = (value: Binary): string => bytesOf(value).toString("latin1")

export const fromByteString = (text: string): Binary => textOrBytes(Buffer.from(text, "latin1"))

export interface Strings<T> {
  readonly strings: { readonly [K in keyof T]: string }
  /** Makes a value of a string that was cut or joined from `strings`. */
  readonly back: (text: string) => Binary
}

const same = (text: string): string => text

/** Converting between bytes and a string takes about this many steps, however short they are. */
const conversionSteps = 500

/** Texts stay as they are. If one of the values is not a text, all become strings of bytes. */
export const asStrings = <const T extends ReadonlyArray<Binary>>(values: T, budget: Budget): Strings<T> => {
  if (values.every((value) => typeof value === "string")) {
    return { strings: values as Strings<T>["strings"], back: same }
  }
  budget.spend(values.length * conversionSteps)
  return {
    strings: values.map(byteString) as Strings<T>["strings"],
    back: (text) => {
      budget.spend(conversionSteps)
      return fromByteString(text)
    }
  }
}

/** Call this before making a result that can be larger than the arguments. The caller of a function charges its result. */
export const ensureRoom = (length: number, budget: Budget): void => {
  if (length > budget.left) budget.spend(length)
}

/** Charges for going through a value with all its parts. */
export const chargeWhole = (value: Value, budget: Budget): void => {
  if (typeof value === "string" || value instanceof Uint8Array) budget.spend(partSteps + value.length)
  else if (typeof value === "bigint" || value instanceof Decimal) budget.spend(partSteps * 4 + value.toString().length)
  else budget.spend(partSteps)
  if (isList(value)) { for (const element of value) chargeWhole(element, budget) }
  else if (isMap(value)) {
    for (const name in value) {
      budget.spend(partSteps * 6 + name.length)
      chargeWhole(value[name] ?? null, budget)
    }
  }
}

export const jsonText = (value: Value, budget: Budget): string => {
  chargeWhole(value, budget)
  return jsonOf(value)
}
