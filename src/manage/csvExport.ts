// Writes the lines of an export as CSV, for the API and for `emqttd ctl`. No cell is a formula for a spreadsheet.
import { csvCellBeside } from "../base/platform/csvCell.ts"

export type Separator = "comma" | "semicolon" | undefined

export const csvLine = (cells: ReadonlyArray<string | number | boolean>, separator: Separator): string => {
  const between = separator === "semicolon" ? ";" : ","
  return `${cells.map((cell) => typeof cell === "string" ? csvCellBeside(between, cell) : cell).join(between)}\r\n`
}

/** With a byte order mark, a spreadsheet recognizes UTF-8. */
export const headLine = (columns: ReadonlyArray<string>, hasBom: boolean, separator: Separator): string =>
  (hasBom ? "\ufeff" : "") + csvLine(columns, separator)
