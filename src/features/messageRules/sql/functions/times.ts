// The functions of message rules for times. A time in any unit keeps all its digits.
import { type Budget, partSteps } from "../Budget.ts"
import { bigintOf, doubleOf, integerValue, type Numeric } from "../numbers.ts"
import { byteString } from "./binary.ts"
import {
  floorDivided,
  formatDate,
  formatWarning,
  type Offset,
  offsetAt,
  parseDate,
  parseOffset,
  parseRfc3339,
  second
} from "./dates.ts"
import {
  define,
  type Functions,
  type Literals,
  type MaybeValue,
  optional,
  overloaded,
  type Parameter,
  volatile
} from "./define.ts"
import { numeric, oneOf, text } from "./parameters.ts"

const units = {
  second: { nanos: second, fraction: "" },
  millisecond: { nanos: 1_000_000n, fraction: ".%3N" },
  microsecond: { nanos: 1000n, fraction: ".%6N" },
  nanosecond: { nanos: 1n, fraction: ".%N" }
}

type Unit = keyof typeof units

const unit = oneOf("second", "millisecond", "microsecond", "nanosecond")
const unitOrSeconds = optional(unit, "second")

const offset: Parameter<Offset> = {
  wanted: "an offset such as '+02:00', 'Z', 'local' or a number of seconds",
  isOption: true,
  read: (value = 0) => {
    if (typeof value === "string") return value === "local" ? value : parseOffset(value)
    return typeof value === "number" && Number.isInteger(value) && Math.abs(value) < 86_400 ? value : undefined
  }
}

const dateSteps = 400

let lastMillis = 0
let callsInMillisecond = 0

/** The clock has milliseconds. The nanoseconds count the calls, so that points in a time series do not share a time. */
const now = (): bigint => {
  const millis = Date.now()
  callsInMillisecond = millis === lastMillis ? callsInMillisecond + 1 : 0
  lastMillis = millis
  return BigInt(millis) * units.millisecond.nanos + BigInt(callsInMillisecond)
}

/** A time that no date has. */
const outOfRange = second ** 3n

const timeOf = (value: Numeric, name: Unit): bigint => {
  const { nanos } = units[name]
  const exact = bigintOf(value)
  if (exact !== undefined) return exact * nanos
  // The text of the fraction has the digits that the device wrote.
  const [whole = "", fraction = ""] = (/e/i.test(String(value)) ? doubleOf(value).toFixed(9) : String(value)).split(".")
  if (!/^-?\d{1,30}$/.test(whole)) return outOfRange
  return BigInt(whole + fraction.padEnd(9, "0").slice(0, 9)) * nanos / second
}

const inUnit = (time: bigint, name: Unit): MaybeValue => integerValue(floorDivided(time, units[name].nanos))

const written = (time: bigint, zone: Offset, format: string, budget: Budget): MaybeValue => {
  budget.spend(dateSteps + format.length * partSteps)
  return formatDate(time, offsetAt(zone, time), format)
}

const rfc3339 = (time: bigint, name: Unit, budget: Budget): MaybeValue => {
  // RFC 3339 has no seconds in an offset, but old local times have.
  const zone = Math.trunc(offsetAt("local", time) / 60) * 60
  return written(time, zone, `%Y-%m-%dT%H:%M:%S${units[name].fraction}%:z`, budget)
}

/** As in EMQX, `zone` counts in addition to an offset in the text. */
const read = (name: Unit, zone: Offset, [format, date]: readonly [string, string], budget: Budget): MaybeValue => {
  budget.spend(dateSteps + format.length * partSteps * 2)
  const shown = parseDate(byteString(date), byteString(format))
  if (shown === undefined) return undefined
  const roughly = shown - BigInt(offsetAt(zone, shown)) * second
  return inUnit(shown - BigInt(offsetAt(zone, roughly)) * second, name)
}

const formatAt = (index: number, use: "read" | "write") => ({
  warning: (literals: Literals) => {
    const format = literals[index]
    return typeof format === "string" ? formatWarning(format, use) : undefined
  }
})

const offsetSeconds = define([offset], ([zone]) => offsetAt(zone, now()))

export const timeFunctions: Functions = {
  now_timestamp: define([unitOrSeconds], ([name]) => inUnit(now(), name), volatile),
  now_rfc3339: define([unitOrSeconds], ([name], { budget }) => rfc3339(now(), name, budget), volatile),
  unix_ts_to_rfc3339: define(
    [numeric, unitOrSeconds],
    ([value, name], { budget }) => rfc3339(timeOf(value, name), name, budget)
  ),
  rfc3339_to_unix_ts: define([text, unitOrSeconds], ([date, name], { budget }) => {
    budget.spend(dateSteps)
    const parsed = parseRfc3339(date)
    if (parsed === undefined) return undefined
    // EMQX cuts the fraction off for seconds, and rounds it for the other units.
    const { nanos } = units[name]
    const fraction = name === "second" ? 0 : Math.round(parsed.fraction * Number(second / nanos))
    return inUnit(parsed.time + BigInt(fraction) * nanos, name)
  }),
  format_date: define(
    [unit, offset, text, optional(numeric, null)],
    ([name, zone, format, value], { budget }) => {
      const time = value === null ? now() / units[name].nanos * units[name].nanos : timeOf(value, name)
      return written(time, zone, format, budget)
    },
    { ...formatAt(2, "write"), ...volatile }
  ),
  date_to_unix_ts: overloaded(
    define([unit, text, text], ([name, ...texts], { budget }) => read(name, 0, texts, budget), formatAt(1, "read")),
    define(
      [unit, offset, text, text],
      ([name, zone, ...texts], { budget }) => read(name, zone, texts, budget),
      formatAt(2, "read")
    )
  ),
  timezone_to_offset_seconds: offsetSeconds,
  timezone_to_second: offsetSeconds
}
