// Writes numbers, sizes and times for people, in the format and the time zone of the browser.
import { replaceUtcTimes } from "../../base/std/replaceUtcTimes.ts"

const whole = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 })
const fine = new Intl.NumberFormat(undefined, { maximumFractionDigits: 1 })
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" })
const calendar = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

export const numberText = (value: number): string => (Math.abs(value) < 10 ? fine : whole).format(value)

/** More digits would show the errors of binary fractions, as in 0.30000000000000004. */
const digits = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 15 })

/** For the numbers of a chart. */
export const valueText = (value: number): string =>
  value === 0 || (Math.abs(value) >= 1e-6 && Math.abs(value) < 1e15) ? digits.format(value) : value.toExponential()

export const counted = (count: number, thing: string): string =>
  `${numberText(count)} ${thing}${count === 1 ? "" : "s"}`

export const bytesText = (bytes: number): string => {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${numberText(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB"][power]}`
}

export const spanText = (seconds: number): string => {
  if (seconds < 120) return `${Math.max(0, Math.round(seconds))} s`
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`
}

/** A time of today has no date. */
export const timeText = (millis: number): string =>
  (new Date(millis).toDateString() === new Date().toDateString() ? clock : calendar).format(millis)

export const withLocalTimes = (message: string): string => replaceUtcTimes(message, timeText)

export const protocolText = (level: number): string => level === 3 ? "3.1" : level === 4 ? "3.1.1" : String(level)
