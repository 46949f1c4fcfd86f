// Reads a table in CSV (RFC 4180) as spreadsheets save it: with commas, semicolons or tabs, and perhaps with a first line
// such as `sep=;`. Pure, and its cost depends only on the length of the text.

export interface CsvField {
  readonly text: string
  readonly isQuoted: boolean
}

export interface CsvRow {
  /** The line in which the row begins, counted from 1. */
  readonly line: number
  readonly fields: ReadonlyArray<CsvField>
}

export interface CsvError {
  readonly line: number
  readonly message: string
}

/**
 * `text` comes from decodeText.ts, so its lines end in "\n". Without `likelySeparator` the first row must name the columns,
 * because it shows the separator. Rows without content are left out.
 */
export const readCsv = (
  text: string,
  likelySeparator?: string,
  maxFields = Infinity
): ReadonlyArray<CsvRow> | CsvError => {
  const named = /^(?:sep=(.)|"sep=(.)")[,;\t]*\n/i.exec(text)
  const separator = named?.[1] ?? named?.[2] ?? likelySeparator ?? /[,;\t|]/.exec(text)?.[0] ?? ","
  const rows: Array<CsvRow> = []
  let at = named?.[0].length ?? 0
  let line = named === null ? 1 : 2
  let fields = 0
  const endsField = (): boolean => at >= text.length || text[at] === separator || text[at] === "\n"
  const plain = (): string => {
    const from = at
    while (!endsField()) at++
    return text.slice(from, at)
  }
  /** Returns undefined if the closing quote is missing. */
  const quoted = (): string | undefined => {
    const from = ++at
    for (; at < text.length; at++) {
      if (text[at] === "\n") line++
      // Two quotes stand for one.
      else if (text[at] === '"' && text[++at] !== '"') return text.slice(from, at - 1).replaceAll('""', '"')
    }
    return undefined
  }
  for (; at < text.length; line++) {
    const row = { line, fields: new Array<CsvField>() }
    do {
      if (++fields > maxFields) return { line, message: "the file has too many fields. Delete columns, or split it." }
      const isQuoted = text[at] === '"'
      const field = isQuoted ? quoted() : plain()
      if (field === undefined) return { line: row.line, message: "a quote is not closed." }
      if (!endsField()) return { line, message: `a field goes on after its closing quote. Write "" for a quote.` }
      row.fields.push({ text: field, isQuoted })
    } while (text[at++] === separator)
    if (row.fields.some((field) => field.text.trim() !== "")) rows.push(row)
  }
  return rows
}

/** Finds what people and spreadsheets do to a field by mistake. Quotes say that the field is meant as it stands. */
export const damageOf = (column: string, { isQuoted, text }: CsvField): string | undefined => {
  if (text.includes("\n")) return `${column} contains a line break.`
  if (isQuoted) return undefined
  if (text !== text.trim()) return `${column} begins or ends with a space. Remove it, or put the field in quotes.`
  if (/^\d(?:[.,]\d+)?E\+\d\d$/.test(text)) {
    return `${column} is a number that a spreadsheet has shortened. Format the column as text, or put the field in quotes.`
  }
  return /^=".*"$/.test(text) ? `${column} is a formula. Write its text alone.` : undefined
}
