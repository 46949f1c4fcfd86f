// The daily usage as CSV, for the API and for `emqttd ctl`. No cell is a formula for a spreadsheet.
import { csvCellBeside } from "../../messageRules/sinks/file/csv.ts"
import type { UsagePage } from "./api.ts"

const columns = [
  "day",
  "tenant",
  "generation",
  "removed",
  "messages_in",
  "messages_out",
  "bytes_in",
  "bytes_out",
  "connects",
  "peak_connections",
  "stored_bytes"
] as const

type Separator = "comma" | "semicolon" | undefined

const lineOf = (cells: ReadonlyArray<string | number | boolean>, separator: Separator): string => {
  const between = separator === "semicolon" ? ";" : ","
  return `${cells.map((cell) => typeof cell === "string" ? csvCellBeside(between, cell) : cell).join(between)}\r\n`
}

export const csvHead = (hasBom: boolean, separator: Separator): string =>
  (hasBom ? "\ufeff" : "") + lineOf([...columns, "complete"], separator)

export const csvLines = ({ complete, usage }: UsagePage, separator: Separator): string =>
  usage.map((row) => lineOf([...columns.map((column) => row[column] ?? ""), complete], separator)).join("")
