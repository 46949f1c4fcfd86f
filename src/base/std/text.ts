// Formats amounts and texts, and matches globs. Pure.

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

/** Keeps `length` code units. It makes a copy, because a slice would keep the whole text in memory. */
export const truncated = (text: string, length: number): string =>
  text.length <= length ? text : [...text.slice(0, length).toWellFormed(), "…"].join("")

/** Names the first five, as in "a, b, c, d, e and 2 more". */
export const someOf = (names: ReadonlyArray<string>): string =>
  names.slice(0, 5).join(", ") + (names.length > 5 ? ` and ${names.length - 5} more` : "")

/** Many parsers refuse a whole text for one lone surrogate. */
export const wellFormedJson = (json: unknown): string =>
  JSON.stringify(json, (_, value: unknown) => typeof value === "string" ? value.toWellFormed() : value)

/** Matches a glob. `parts` are the texts between its stars. A regular expression could take very long. */
export const fitsGlob = (parts: ReadonlyArray<string>, text: string): boolean => {
  const [first = "", last = ""] = [parts[0], parts.at(-1)]
  if (!text.startsWith(first) || !text.endsWith(last)) return false
  let at = first.length
  for (let index = 1; index < parts.length - 1; index++) {
    const part = parts[index] ?? ""
    at = text.indexOf(part, at)
    if (at === -1) return false
    at += part.length
  }
  return at <= text.length - last.length
}

/** The search of all lists: a text contains `search`, or fits it as a pattern in which * stands for any text. */
export const searchFor = (search: string): (text: string) => boolean => {
  const parts = search.split(/\*+/)
  return (text) => text.includes(search) || (parts.length > 1 && fitsGlob(parts, text))
}

/** For a short part of a long text. A slice would keep the whole text in memory. */
export const copyText = (part: string): string => part.split("").join("")
