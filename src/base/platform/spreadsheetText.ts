// Keeps a spreadsheet from running a value of a CSV file as a formula. A cell that begins with an apostrophe is text.
// Spreadsheets choose the separator by their country. With another one than ours, quotes protect nothing, and a cell
// begins at each separator and line end within a value.

export const startsAsFormula = (text: string): boolean => /^(?:[\t\r]|\s*[=+\-@＝＋－＠])/.test(text)

/**
 * A signed number is no formula, also with a decimal comma or within JSON. It must fill its cell, which ends only at the
 * separator that began it: `;-1,5+A1;` is one cell. After a line end, the reader may have any separator.
 */
const number = String.raw`[+-]\d[\d.eE\]}" ,;\t]*?(?:\1|[\r\n]|$)`
const formula = String.raw`(?:"|[^\S\t\r\n])*(?!${number})[=+\-@＝＋－＠]`
const besideComma = new RegExp(String.raw`([;\t\r\n])(?='*${formula})`, "g")
const besideOthers = new RegExp(String.raw`([,;\t\r\n])(?='*${formula})`, "g")

/** Puts an apostrophe before each formula within a value. `separator` is that of the file. */
export const withoutInnerFormulas = (text: string, separator = ","): string =>
  text.replace(separator === "," ? besideComma : besideOthers, "$&'")
