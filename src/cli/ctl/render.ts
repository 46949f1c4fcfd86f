// Formats values and tables as text, for the verbs of `emqttd ctl` and other commands. Plain functions.
// Invariant: text from clients, such as a client id, cannot control the terminal.

/** Escapes control characters. */
export const plain = (text: string): string =>
  text.replace(/\p{Cc}/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`)

/** Pads each column to its widest cell. */
export const aligned = (rows: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> => {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  return rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ").trimEnd())
}

export const bytesText = (count: number): string => {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"]
  const power = Math.min(units.length - 1, count < 1 ? 0 : Math.floor(Math.log2(count) / 10))
  const value = count / 1024 ** power
  return `${power > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${units[power] ?? ""}`
}

export const spanText = (seconds: number): string => {
  const parts = [[86_400, "d"], [3_600, "h"], [60, "min"], [1, "s"]] as const
  const at = parts.findIndex(([size]) => seconds >= size)
  if (at < 0) return "0 s"
  let left = seconds
  return parts.slice(at, at + 2).flatMap(([size, unit]) => {
    const count = Math.floor(left / size)
    left -= count * size
    return count > 0 ? [`${count} ${unit}`] : []
  }).join(" ")
}

/** Without milliseconds, so that two times fit in a row. */
export const timeText = (millis: number): string => new Date(millis).toISOString().replace(/\.\d+Z$/, "Z")
