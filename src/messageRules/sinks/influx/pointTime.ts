// The time of a point, in the unit that `precision` in the address names. Pure.
import { bigintOf, numericOf } from "../../sql/numbers.ts"
import type { Value } from "../../sql/Value.ts"
import { Unfit } from "../writeFitting.ts"

const second = 1_000_000_000n

/** The names of all versions. The first one is that of version 1, which reads any other as nanoseconds. */
const units: ReadonlyArray<readonly [nanoseconds: bigint, ...names: ReadonlyArray<string>]> = [
  [1n, "n", "", "ns", "nanosecond", "auto"],
  [1_000n, "u", "us", "µ", "microsecond"],
  [1_000_000n, "ms", "millisecond"],
  [second, "s", "second"],
  [60n * second, "m"],
  [3_600n * second, "h"]
]

export interface Precision {
  readonly nanoseconds: bigint
  /** True if the receiver may guess the unit of each time, as version 3 does. */
  readonly isGuessed: boolean
  /** The address, with the name for the unit that its receiver knows. */
  readonly url: string
}

const parameter = /(?<=[?&])precision=[^&]*/

/** Without `hasTime`, the sink gives the times, in nanoseconds. Undefined: the unit is unknown. */
export const precisionOf = (url: string, hasTime: boolean): Precision | undefined => {
  const { pathname, searchParams } = new URL(url)
  if (!hasTime) return { nanoseconds: 1n, isGuessed: false, url: url.replace(parameter, "precision=ns") }
  const name = searchParams.get("precision") ?? ""
  const [nanoseconds, oldName] = units.find((unit) => unit.includes(name)) ?? []
  if (nanoseconds === undefined) return undefined
  const isVersion1 = pathname.endsWith("/write") && !pathname.includes("/api/v")
  return {
    nanoseconds,
    isGuessed: name === "auto" || (name === "" && pathname.endsWith("/write_lp")),
    url: isVersion1 && nanoseconds > 1n ? url.replace(parameter, `precision=${oldName}`) : url
  }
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
