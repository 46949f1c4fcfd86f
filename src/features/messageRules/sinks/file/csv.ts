// Writes lines of CSV (RFC 4180). Pure. A value adds no column and no row, and no spreadsheet runs it as a formula.
import { quoted, quotedIfNeeded, withoutFormula } from "../../../../base/platform/csvCell.ts"
import type { ValueMap } from "../../sql/Value.ts"
import { filled, type Template } from "../../template.ts"
import { exactText, isOnlyValue } from "../filledRaw.ts"

/** Reads one line that `csvCell` has written. */
export const cellsOf = (line: string): ReadonlyArray<string> =>
  [...`${line},`.matchAll(/(?:"((?:[^"]|"")*)"|([^,]*)),/g)].map(([, inner, plain = ""]) =>
    inner?.replaceAll(`""`, `"`) ?? plain
  )

interface Cell extends Template {
  /** True if the template has quotes around it. They are not a part of `texts`. */
  readonly isQuoted: boolean
  /** The separator or line end after it. */
  readonly end: string
}

export type CsvTemplate = ReadonlyArray<Cell>

/** Templates cannot contain NUL, so it marks the placeholders. */
const mark = "\0"

/**
 * The separator is the first comma, semicolon, tab or bar outside of quotes. With `isLine`, the caller adds the last
 * line end.
 */
export const parseCsv = ({ paths, texts }: Template, isLine: boolean): CsvTemplate => {
  const text = isLine ? texts.join(mark).replace(/[\r\n]+$/, "") : texts.join(mark)
  const separator = /[,;\t|]/.exec(text.replace(/"[^"]*"/g, ""))?.[0] ?? ","
  const left = [...paths]
  const cell = new RegExp(`(?!$)(?: *"((?:[^"]|"")*)" *|([^${separator}\\r\\n]*))([${separator}\\r\\n]|$)`, "g")
  return [...text.matchAll(cell)].map(([, inner, plain = "", end = ""]): Cell => {
    const own = (inner?.replaceAll(`""`, `"`) ?? plain).split(mark)
    return { texts: own, paths: left.splice(0, own.length - 1), isQuoted: inner !== undefined, end }
  })
}

/** True for `${a},${b}`, and false for a sentence with a comma. */
export const looksLikeCsv = (cells: CsvTemplate): boolean =>
  cells.length > 1 && cells.every((cell) => cell.paths.length === 0 || isOnlyValue(cell))

/** Throws Unfit. */
export const csvLine = (cells: CsvTemplate, fields: ValueMap): string =>
  cells.map((cell) => {
    const text = filled(cell, fields, exactText)
    const safe = cell.paths.length === 0 ? text : withoutFormula(text, cells[0]?.end || ",")
    return (cell.isQuoted ? quoted(safe) : cell.paths.length === 0 ? safe : quotedIfNeeded(safe)) + cell.end
  }).join("")
