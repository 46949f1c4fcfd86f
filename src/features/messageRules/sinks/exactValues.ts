// Decides whether a type of a database holds a number, a text or a time completely. Each function returns the text to
// send, or throws Unfit. Pure.
import { scientificOf } from "../../../base/platform/json/Json.ts"
import { type Numeric, numericOf } from "../sql/numbers.ts"
import { bytesOf, textOf, type Value } from "../sql/Value.ts"
import { Unfit, wellFormed } from "./writeFitting.ts"

// --- numbers ---------------------------------------------------------------------------------------------------------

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
 * The database shows the shortest text that means the same float, with at most `maxDigits` digits. A device may print
 * its float with the digits of a double: 23.100000381469727 is the float 23.1.
 */
export const asFloat = (value: Value, maxDigits: number): string => {
  const text = asDouble(value)
  const number = Number(text)
  const float = Math.fround(number)
  for (let digits = 1; digits <= maxDigits; digits++) {
    const shown = Number(float.toPrecision(digits))
    if (shown === number) return text
    if (Math.fround(shown) !== float) continue
    if (float === value && !Number.isInteger(float)) return text
    break
  }
  throw new Unfit("the number has more digits than a float of 32 bits holds")
}

// --- texts -----------------------------------------------------------------------------------------------------------

export const asText = (value: Value): string => {
  if (value instanceof Uint8Array) throw new Unfit("the bytes are not UTF-8, so they need a binary column")
  return wellFormed(textOf(value))
}

export const asBytes = (value: Value): Buffer => bytesOf(typeof value === "string" ? wellFormed(value) : value)

/** SQL counts code points. */
export const charactersIn = (text: string): number => text.length - (text.match(/[\ud800-\udbff]/g)?.length ?? 0)

/** Databases cut spaces at the end of a long text without an error. */
export const withCharacters = (text: string, most: number): string => {
  if (text.length <= most || (text.length <= 2 * most && charactersIn(text) <= most)) return text
  throw new Unfit("the text is too long")
}

export const withBytes = (text: string, most: number): string => {
  if (text.length * 3 <= most || Buffer.byteLength(text) <= most) return text
  throw new Unfit("the text is too long")
}

export const withoutSpaceAtEnd = (text: string): string => {
  if (text.endsWith(" ")) throw new Unfit("the spaces at the end of the text would be lost")
  return text
}

// --- dates and times -------------------------------------------------------------------------------------------------
// Databases drop parts of a text without an error: a fraction of a second, a time zone, or the time of a day. The
// database itself checks the syntax.

interface TimeType {
  readonly hasDate: boolean
  readonly hasClock: boolean
  readonly hasZone: boolean
  /** Digits of a fraction of a second. */
  readonly precision: number
}

const longestTime = 100

/** 08:30, 08:30:15, or 083015 after a date. Then follow the fraction and the rest. */
const clockAndRest = /(\d+:\d+(?::\d+)?|(?<=\d{8}|\d[T ])\d{6}|(?<=\dT)\d{4})(?:[.,](\d+))?\s*(?:[ap]m\b)?\s*(.*)$/is

/** 2025-03-01, 01.03.2025 or 20250301. Databases would also read a date into other numbers, such as 250301. */
const dateInDigits =
  /^(?:\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?[-/.]\d\d?[-/.]\d{4}|(?:19|20)\d\d(?:0[1-9]|1[0-2])(?!00)[0-3]\d)[T ,_-]*$/i
const monthName = /jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec/i

/** After the clock may stand a year, as in "Sat Mar 1 08:00:00 2025". */
const meansUtc = /^(?:z|utc|gmt)?(?:[+-]0+(?::00)?)?\s*(?:\d{4})?$/i

export const checkFraction = (fraction: string, precision: number): void => {
  if (/[1-9]/.test(fraction.slice(precision))) throw new Unfit("the fraction of a second would be rounded")
}

export const asTime = (value: Value, { hasClock, hasDate, hasZone, precision }: TimeType): string => {
  const text = textOf(value).trim()
  if (/^-?infinity$/i.test(text)) return text
  // PostgreSQL reads "now" as its own time.
  if (text.length > longestTime || /now|today|tomorrow|yesterday|[^ -~]/i.test(text)) {
    throw new Unfit("the value is not the text of a date or a time")
  }
  const found = clockAndRest.exec(text)
  const [, clock = "", fraction = "", rest = ""] = found ?? []
  const date = text.slice(0, found?.index)
  const hasMonthName = monthName.test(date) && /\d{4}/.test(date + rest)
  if (hasDate && !hasMonthName && !dateInDigits.test(date)) throw new Unfit("the value has no complete date")
  if (!hasDate && (found === null || /\w/.test(date))) throw new Unfit("the value is not only a time of day")
  if (!hasClock && /[1-9]/.test(clock + fraction)) throw new Unfit("the time of day would be cut off")
  if (!hasZone && !meansUtc.test(rest)) throw new Unfit("the time zone would be ignored")
  if (/^\d+:\d+:60$/.test(clock)) throw new Unfit("a leap second would become the next minute")
  checkFraction(fraction, precision)
  return text
}
