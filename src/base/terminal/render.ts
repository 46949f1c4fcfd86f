// Formats values and tables as text, for the subcommands of `emqttd ctl` and other commands. Plain functions. Text from
// clients, such as a client id, cannot control the terminal.
import { unicodeEscape } from "../std/text.ts"

export { bytesText } from "../std/text.ts"

/** Escapes control characters, also those that would reverse the rest of a line. */
export const plain = (text: string): string => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, unicodeEscape)

/** Pads each column to its widest cell. */
export const aligned = (rows: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> => {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  return rows.map((row) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join("  ").trimEnd())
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
