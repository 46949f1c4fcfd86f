// The time of a point, in the unit that `precision` in the address names. Pure.
import { bigintOf, numericOf } from "../../sql/numbers.ts"
import type { Value } from "../../sql/Value.ts"
import { Unfit } from "../writeFitting.ts"

const second = 1_000_000_000n

/** The names of all versions. Version 1 reads an unknown name, and also "us", as nanoseconds. */
const units: ReadonlyMap<string, bigint> = new Map([
  ...["", "n", "ns", "nanosecond", "auto"].map((name) => [name, 1n] as const),
  ...["u", "us", "microsecond"].map((name) => [name, 1_000n] as const),
  ...["ms", "millisecond"].map((name) => [name, 1_000_000n] as const),
  ...["s", "second"].map((name) => [name, second] as const),
  ["m", 60n * second],
  ["h", 3_600n * second]
])

export interface Precision {
  readonly nanoseconds: bigint
  /** True if the receiver may guess the unit of each time, as version 3 does. */
  readonly isGuessed: boolean
}

/** Returns an error text if the receiver would misread the times. */
export const precisionOf = ({ pathname, searchParams }: URL): Precision | string => {
  const name = searchParams.get("precision") ?? ""
  const nanoseconds = units.get(name)
  const isVersion1 = pathname.endsWith("/write") && !pathname.includes("/api/v")
  if (nanoseconds === undefined || (isVersion1 && /^us$|second$/.test(name))) {
    return `precision in url must be ns, ${isVersion1 ? "u" : "us"}, ms or s`
  }
  return { nanoseconds, isGuessed: name === "auto" || (name === "" && pathname.endsWith("/write_lp")) }
}

const rfc3339 = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.(\d{1,9})0*)?(Z|[+-]\d\d:?\d\d)$/i

const nanosecondsOf = (text: string): bigint => {
  const [, date, clock, fraction = "", zone = ""] = rfc3339.exec(text) ?? []
  const local = new Date(`${date}T${clock}Z`)
  const millis = Date.parse(`${date}T${clock}${zone.toUpperCase().replace(/(?<=\d\d)(?=\d\d)/, ":")}`)
  // A date such as February 30 would become a day of March.
  if (Number.isNaN(millis) || local.toISOString().slice(0, 19) !== `${date}T${clock}`) {
    throw new Unfit("the time is neither a number nor a text with a zone, such as 2025-03-01T08:00:00Z")
  }
  return BigInt(millis) * 1_000_000n + BigInt(fraction.padEnd(9, "0"))
}

const latest = 2n ** 63n - 2n
const endOf1970 = 365n * 86_400n * second

/** Throws Unfit. */
export const pointTime = (value: Value, { isGuessed, nanoseconds: unit }: Precision): bigint => {
  const number = numericOf(value)
  const count = number === undefined ? undefined : bigintOf(number)
  const tooFine = "the time is finer than precision in url"
  if (number !== undefined && count === undefined) throw new Unfit(tooFine)
  const time = count === undefined ? nanosecondsOf(typeof value === "string" ? value : "") : count * unit
  if (time % unit !== 0n) throw new Unfit(tooFine)
  // A count of seconds or milliseconds that is read in a finer unit falls into 1970.
  const isMisread = count !== undefined && count >= second && time < endOf1970 && !isGuessed
  if (isMisread || time > latest || time < -latest) throw new Unfit("the time does not fit precision in url")
  return time / unit
}
