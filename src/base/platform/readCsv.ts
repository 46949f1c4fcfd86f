// Reads a table in CSV (RFC 4180) as spreadsheets save it: with commas, semicolons or tabs, and perhaps with a first line
// such as `sep=;`. Effect parses it, and this file adds the line of each row and which fields had quotes. Pure.
import { Effect, Result, Stream } from "effect"
import * as Csv from "effect/encoding/Csv"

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
  const named = /^(?:sep=([^"\n])|"sep=([^"\n])")[,;\t]*\n/i.exec(text)
  const delimiter = named?.[1] ?? named?.[2] ?? likelySeparator ?? /[,;\t|]/.exec(text)?.[0] ?? ","
  // The parser would skip a further byte-order mark, and the positions below would be wrong.
  const body = text.slice(named?.[0].length).replace(/^\ufeff+/, "")
  let line = named === null ? 1 : 2
  const parsed = Stream.make(body).pipe(
    Stream.pipeThroughChannel(Csv.decodeString({ delimiter, maxRecordSize: Infinity })),
    Stream.runCollect,
    Effect.result,
    Effect.runSync
  )
  if (Result.isFailure(parsed)) {
    const { column, line: lineInBody } = parsed.failure
    return { line: line + lineInBody - 1, message: `field ${column} ${wrongQuote}` }
  }
  const rows: Array<CsvRow> = []
  let [at, count] = [0, 0]
  for (const cells of parsed.success) {
    count += cells.length
    if (count > maxFields) return { line, message: "the file has too many fields. Delete columns, or split it." }
    const fields = cells.map((cell) => {
      const isQuoted = body[at] === '"'
      at += 1 + (isQuoted ? cell.replaceAll('"', '""').length + 2 : cell.length)
      return { text: cell, isQuoted }
    })
    if (cells.some((cell) => cell.trim() !== "")) rows.push({ line, fields })
    line += cells.join("").split("\n").length
  }
  return rows
}

const wrongQuote = "has a quote that is not closed, or one within its text. Put the whole field in quotes, " +
  `and write "" for each quote in it. Of a formula such as ="007", write the text alone.`

/** Finds what people and spreadsheets do to a field by mistake. Quotes say that the field is meant as it stands. */
export const damageOf = (column: string, { isQuoted, text }: CsvField): string | undefined => {
  if (text.includes("\n")) return `${column} contains a line break.`
  if (isQuoted) return undefined
  if (text !== text.trim()) return `${column} begins or ends with a space. Remove it, or put the field in quotes.`
  return /^\d(?:[.,]\d+)?E\+\d\d$/.test(text)
    ? `${column} is a number that a spreadsheet has shortened. Format the column as text, or put the field in quotes.`
    : undefined
}
