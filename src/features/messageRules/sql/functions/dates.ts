// Reads and writes dates for the functions of message rules. A time is a number of nanoseconds since 1970, and an
// offset a number of seconds. Years go from 0 to 9999. Pure, except for the local time zone.

export const second = 1_000_000_000n

export const floorDivided = (a: bigint, b: bigint): bigint => a / b - (a % b < 0n ? 1n : 0n)

/** "local" is the offset that the system's time zone has at the time in question. */
export type Offset = number | "local"

export const offsetAt = (offset: Offset, time: bigint): number =>
  offset === "local" ? Math.round(-new Date(Number(time / 1_000_000n)).getTimezoneOffset() * 60) + 0 : offset

/** Reads "Z", "+02", "-0130" and "+02:00:30". Undefined: not an offset. */
export const parseOffset = (text: string): number | undefined => {
  if (/^z?$/i.test(text)) return 0
  const parts = /^([+-])(\d\d)(?::?(\d\d)(?::?(\d\d))?)?$/.exec(text) ??
    /^([+-])(\d\d?):(\d\d?)(?::(\d\d?))?$/.exec(text)
  if (parts === null) return undefined
  const [hours = 0, minutes = 0, seconds = 0] = parts.slice(2).map((part) => Number(part ?? 0))
  if (hours > 23 || minutes > 59 || seconds > 59) return undefined
  return (parts[1] === "-" ? -1 : 1) * (hours * 3600 + minutes * 60 + seconds) + 0
}

const two = (value: number): string => String(Math.floor(value)).padStart(2, "0")

const offsetText = (offset: number): string => {
  const size = Math.abs(offset)
  return `${offset < 0 ? "-" : "+"}${two(size / 3600)}:${two(size / 60 % 60)}:${two(size % 60)}`
}

/** The placeholders of EMQX, with the number of characters that each stands for. */
const widths: ReadonlyMap<string, number> = new Map(Object.entries(
  { Y: 4, m: 2, d: 2, H: 2, M: 2, S: 2, N: 9, "3N": 3, "6N": 6, z: 5, ":z": 6, "::z": 9 }
))

const written = /%([36]N|:{0,2}z|[YmdHMSNys%])/g
const readable = /%([36]N|:{0,2}z|[YmdHMSN])/g

/** Undefined: the year is out of range. */
export const formatDate = (time: bigint, offset: number, format: string): string | undefined => {
  const seconds = floorDivided(time, second)
  const date = new Date((Number(seconds) + offset) * 1000)
  if (!(date.getUTCFullYear() >= 0 && date.getUTCFullYear() <= 9999)) return undefined
  const iso = date.toISOString()
  const nanos = String(time - seconds * second).padStart(9, "0")
  const zone = offsetText(offset)
  const parts: Readonly<Record<string, string>> = {
    Y: iso.slice(0, 4),
    y: iso.slice(2, 4),
    m: iso.slice(5, 7),
    d: iso.slice(8, 10),
    H: iso.slice(11, 13),
    M: iso.slice(14, 16),
    S: iso.slice(17, 19),
    N: nanos,
    "3N": nanos.slice(0, 3),
    "6N": nanos.slice(0, 6),
    z: zone.slice(0, 3) + zone.slice(4, 6),
    ":z": zone.slice(0, 6),
    "::z": zone,
    s: String(seconds),
    "%": "%"
  }
  return format.replace(written, (all, sign: string) => parts[sign] ?? all)
}

const required = ["Y", "m", "d", "H", "M", "S"]

/** Takes the year, month, day, hour, minute and second. Undefined: there is no such day or time. */
const timeOf = ([year = NaN, month = NaN, day = NaN, hour = NaN, minute = NaN, seconds = NaN]: Array<number>) => {
  const date = new Date(0)
  date.setUTCFullYear(year, month - 1, day)
  if (date.getUTCMonth() !== month - 1 || !(hour <= 24 && minute <= 59 && seconds <= 60)) return undefined
  return BigInt(date.getTime() / 1000 + hour * 3600 + minute * 60 + seconds) * second
}

/**
 * As in EMQX, each placeholder takes a fixed number of characters, and other characters of the format only skip one.
 * The text may end before the format does.
 */
export const parseDate = (text: string, format: string): bigint | undefined => {
  const found = new Map<string, number>()
  let at = 0
  for (const [index, piece] of format.split(readable).entries()) {
    if (at === text.length) break
    const width = index % 2 === 0 ? piece.length : widths.get(piece) ?? 0
    const part = text.slice(at, at += width)
    if (part.length < width) return undefined
    if (index % 2 === 0) continue
    const number = piece.endsWith("z") ? parseOffset(part) : /^\d+$/.test(part) ? Number(part) : undefined
    if (number === undefined) return undefined
    found.set(piece.endsWith("z") ? "z" : piece, number)
  }
  const time = timeOf(required.map((sign) => found.get(sign) ?? NaN))
  const nanos = (found.get("3N") ?? 0) * 1e6 + (found.get("6N") ?? 0) * 1e3 + (found.get("N") ?? 0)
  return time === undefined ? undefined : time + BigInt(nanos) - BigInt(found.get("z") ?? 0) * second
}

/** Returns the whole seconds as a time, and the fraction of a second. */
export const parseRfc3339 = (text: string): { readonly time: bigint; readonly fraction: number } | undefined => {
  const parts = /^(\d{4})-(\d\d)-(\d\d).(\d\d):(\d\d):(\d\d)(\.\d+)?([Zz]|[+-]\d\d(?::?\d\d)?)$/.exec(text)
  if (parts === null) return undefined
  const time = timeOf(parts.slice(1, 7).map(Number))
  const offset = parseOffset(parts[8] ?? "")
  if (time === undefined || offset === undefined) return undefined
  return { time: time - BigInt(offset) * second, fraction: Number(parts[7] ?? 0) }
}

/** Returns a text if the format can never do what its writer meant. */
export const formatWarning = (format: string, use: "read" | "write"): string | undefined => {
  const known = use === "read" ? readable : written
  const unknown = /%[-:\d]*[A-Za-z]/.exec(format.replace(known, " "))?.[0]
  const all = [...widths.keys()].map((sign) => `%${sign}`).join(" ")
  if (unknown !== undefined) return `the format has ${unknown}, which is none of ${all}`
  const signs = Array.from(format.matchAll(known), ([, sign]) => sign)
  if (signs.length === 0) return `the format has none of ${all}`
  const missing = use === "read" ? required.find((sign) => !signs.includes(sign)) : undefined
  return missing && `the format needs the date and the time, but lacks %${missing}`
}
