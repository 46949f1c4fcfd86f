// Writes times for MySQL and MariaDB. Pure. Invariant: no column gets a text with a time zone. Both servers refuse "Z",
// MariaDB refuses an offset, and MySQL converts it to the zone of the session, even for a DATETIME.
import { Unfit } from "../writeFitting.ts"

/** A time with a zone, for a TIMESTAMP. Its text depends on the zone of the session. */
export interface Instant {
  readonly kind: "instant"
  /** In UTC, without the zone. */
  readonly value: string
}

/** A time without a zone, for a TIMESTAMP. It counts in the zone of the server. */
export interface LocalTime {
  readonly kind: "local"
  readonly value: string
}

const withZone =
  /^(\d{4})-?(\d\d)-?(\d\d)[T ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)? ?(?:z|utc|gmt|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)$/i

/** `time` is as "2025-03-01T08:00:00.123456". */
export const addMinutes = (time: string, minutes: number): string =>
  new Date(Date.parse(`${time.slice(0, 19)}Z`) + minutes * 60_000).toISOString().slice(0, -5) + time.slice(19)

/** Converts a time of ISO 8601 with a zone. Returns undefined for any other text. */
export const inUtc = (text: string): string | undefined => {
  const [, year, month, day, hour, minute, second = "00", fraction = "0", sign, hours = 0, minutes = 0] =
    withZone.exec(text) ?? []
  if (year === undefined) return undefined
  const time = `${year}-${month}-${day}T${hour}:${minute}:${second}`
  // JavaScript reads 30 February as a day in March.
  if (Number.isNaN(Date.parse(`${time}Z`)) || addMinutes(time, 0) !== time) throw new Unfit("the time does not exist")
  const offset = (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes))
  return addMinutes(`${time}.${fraction.slice(0, 9)}`, -offset)
}

/** For a text that has passed `asTime`, and that `inUtc` does not know. */
export const withoutZone = (text: string): string => {
  if (/^\d{4}[\d/.T ,_-]*(?::[\d:.]+)?$/i.test(text)) return text
  throw new Unfit("the time is not written like 2025-03-01 08:00:00 or 2025-03-01T08:00:00Z")
}

/** For a text that has passed `asTime`, so its zone can only be UTC. */
export const asClock = (text: string): string => {
  const [, clock] = /^(-?\d[\d:.]+) ?(?:z|utc|gmt|[+-][0:]+)?$/i.exec(text) ?? []
  if (clock === undefined) throw new Unfit("the time is not written like 08:00:00")
  return clock
}
