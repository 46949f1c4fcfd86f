// The functions of message rules that read and write times. Pure.

export const unitMillis: ReadonlyMap<string, number> = new Map([
  ["second", 1000],
  ["millisecond", 1],
  ["microsecond", 1 / 1000],
  ["nanosecond", 1 / 1_000_000]
])

const two = (value: number): string => String(Math.abs(value)).padStart(2, "0")

/** Minutes for "Z", "z", "local", "+02:00" and "-0130". Undefined: not an offset. */
export const offsetMinutes = (offset: string, at: Date): number | undefined => {
  if (/^z?$/i.test(offset)) return 0
  if (offset === "local") return -at.getTimezoneOffset()
  const parts = /^([+-])(\d{2}):?(\d{2})(?::?\d{2})?$/.exec(offset)
  if (parts === null) return undefined
  const minutes = Number(parts[2]) * 60 + Number(parts[3])
  return parts[1] === "-" ? -minutes : minutes
}

const offsetText = (minutes: number, separator: string): string =>
  `${minutes < 0 ? "-" : "+"}${two(Math.trunc(minutes / 60))}${separator}${two(minutes % 60)}`

/** `digits` are those after the second: 0, 3, 6 or 9. */
export const rfc3339 = (millis: number, digits: number, offset = 0): string => {
  const moved = new Date(millis + offset * 60_000)
  if (Number.isNaN(moved.getTime())) return ""
  const nanos = Math.round((millis - Math.floor(millis / 1000) * 1000) * 1_000_000)
  const fraction = digits === 0 ? "" : `.${String(nanos).padStart(9, "0").slice(0, digits)}`
  return moved.toISOString().slice(0, 19) + fraction + (offset === 0 ? "Z" : offsetText(offset, ":"))
}

/** The placeholders of strftime that EMQX knows, and a few more. */
export const formatDate = (millis: number, offset: number, format: string): string => {
  const date = new Date(millis + offset * 60_000)
  if (Number.isNaN(date.getTime())) return ""
  const nanos = Math.round((millis - Math.floor(millis / 1000) * 1000) * 1_000_000)
  const parts: { readonly [sign: string]: () => string } = {
    Y: () => String(date.getUTCFullYear()).padStart(4, "0"),
    y: () => two(date.getUTCFullYear() % 100),
    m: () => two(date.getUTCMonth() + 1),
    d: () => two(date.getUTCDate()),
    H: () => two(date.getUTCHours()),
    M: () => two(date.getUTCMinutes()),
    S: () => two(date.getUTCSeconds()),
    N: () => String(nanos).padStart(9, "0"),
    "3N": () => String(nanos).padStart(9, "0").slice(0, 3),
    "6N": () => String(nanos).padStart(9, "0").slice(0, 6),
    z: () => offsetText(offset, ""),
    ":z": () => offsetText(offset, ":"),
    s: () => String(Math.floor(millis / 1000)),
    "%": () => "%"
  }
  return format.replace(/%(3N|6N|:z|[YymdHMSNzs%])/g, (all, sign: string) => parts[sign]?.() ?? all)
}
