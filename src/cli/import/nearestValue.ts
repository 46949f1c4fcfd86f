// Fits a limit of another broker into the range that our setting declares. Plain code without I/O.
import { formatDuration, parseDuration, parseSize } from "../../config/Quantity.ts"
import { sections } from "../../config/Settings.ts"

/** Infinity means "no limit". Returns the value itself if it fits or is no amount. */
export const nearestValue = (path: string, value: unknown): unknown => {
  const keys = path.replace(/^zones\.[^.]+\./, "").split(".")
  const fields = Object.entries(sections).find(([name]) => name === keys[0])?.[1].fields ?? {}
  const codec = Object.values(fields).find(({ key }) => key === keys.at(-1))?.codec
  if (codec?.shape.kind !== "number") return value
  const { also, maximum, minimum, unit } = codec.shape
  const parse = unit === "milliseconds" ? parseDuration : unit === "bytes" ? parseSize : Number
  const amount = typeof value === "number" ? value : parse(String(value)) ?? Number.NaN
  const written = (bound: number) => unit === "milliseconds" ? formatDuration(bound) : bound
  if (amount > maximum) return also === "never" ? also : written(maximum)
  return amount < minimum && !(amount === 0 && also === "0s") ? written(minimum) : value
}
