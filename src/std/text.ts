// Formats amounts and characters for people. Pure.

/** As in "1 session" and "2 sessions". */
export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`

/** As in "1.5 MiB". */
export const bytesText = (count: number): string => {
  const units = [Math.round(count) === 1 ? "byte" : "bytes", "KiB", "MiB", "GiB", "TiB"]
  const power = Math.min(units.length - 1, count < 1 ? 0 : Math.floor(Math.log2(count) / 10))
  const value = count / 1024 ** power
  return `${power > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${units[power] ?? ""}`
}

/** The escape of JSON for one UTF-16 code unit, as in `\u001b`. */
export const unicodeEscape = (character: string): string =>
  `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`
