// Decides whether a column for dates or times keeps all that a text says. Databases drop the rest without an error: a
// fraction of a second, a time zone, or the time of a day. The database itself checks the syntax. Pure.
import { textOf, type Value } from "../../sql/Value.ts"
import { Unfit } from "../writeFitting.ts"

export interface TimeType {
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

/** Returns the text to send, or throws Unfit. */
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
