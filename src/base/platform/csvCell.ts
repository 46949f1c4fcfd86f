// Writes a cell of CSV (RFC 4180). A value adds no column and no row, and no spreadsheet runs it as a formula.
import { numberInText } from "./json/numberInText.ts"
import { startsAsFormula, withoutInnerFormulas } from "./spreadsheetText.ts"

/** A number such as -5 is no formula. */
export const withoutFormula = (text: string, separator?: string): string =>
  withoutInnerFormulas(startsAsFormula(text) && numberInText(text) === undefined ? `'${text}` : text, separator)

export const quoted = (text: string): string => `"${text.replaceAll(`"`, `""`)}"`

/**
 * Spreadsheets choose the separator by their country, so each usual one needs quotes. So do calls and references: with
 * another separator, the cells `-1` and `5+SUM(A1)` are the formula `-1,5+SUM(A1)`.
 */
export const quotedIfNeeded = (text: string): string => /[",;|(!\t\r\n]/.test(text) ? quoted(text) : text

export const csvCell = (text: string): string => quotedIfNeeded(withoutFormula(text))

/** For a file with another separator than the comma. */
export const csvCellBeside = (separator: string, text: string): string =>
  quotedIfNeeded(withoutFormula(text, separator))
