// Writes a time for people, in the time zone of the operator (`alerts.time_zone`). "" is the zone of the machine.

/** A formatter is slow to make, and a broker has one zone at a time. */
let last: { readonly zone: string; readonly format: Intl.DateTimeFormat } | undefined

const formatIn = (zone: string): Intl.DateTimeFormat => {
  if (last?.zone === zone) return last.format
  const format = new Intl.DateTimeFormat("en-GB", {
    ...zone !== "" && { timeZone: zone },
    year: "numeric",
    month: "2-digit",
    day: "2-digit",
    hour: "2-digit",
    minute: "2-digit",
    hourCycle: "h23",
    timeZoneName: "short"
  })
  last = { zone, format }
  return format
}

export const isTimeZone = (zone: string): boolean => {
  try {
    return zone === "" || formatIn(zone) !== undefined
  } catch (error) {
    if (error instanceof RangeError) return false
    throw error
  }
}

const partsOf = (time: number, zone: string) => {
  const parts = formatIn(zone).formatToParts(time)
  const part = (name: Intl.DateTimeFormatPartTypes) => parts.find(({ type }) => type === name)?.value
  return {
    day: `${part("year")}-${part("month")}-${part("day")}`,
    clock: `${part("hour")}:${part("minute")} ${part("timeZoneName")}`
  }
}

/** As in "2027-01-03 02:14 CET". A time on the same day as `now` has no date. */
export const zonedTime = (time: number, zone: string, now?: number): string => {
  if (Number.isNaN(new Date(time).getTime())) return "an unknown time"
  const { clock, day } = partsOf(time, zone)
  return now !== undefined && partsOf(now, zone).day === day ? clock : `${day} ${clock}`
}
