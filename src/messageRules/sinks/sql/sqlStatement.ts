// The statement of a message rule for a SQL database. The values of a result are parameters, never a part of the text.
// An INSERT with one row of VALUES takes many results at once. Pure.
import { Result } from "effect"
import type { Envelope } from "../../Envelope.ts"
import type { Value } from "../../sql/Value.ts"
import { invalidTemplate, type Parsed, parseTemplate, type Template, valueAt } from "../../template.ts"
import { findPlaceholders, type Placeholder } from "./findPlaceholders.ts"

export interface SqlStatement {
  readonly template: Template
  /** One for each placeholder. */
  readonly placeholders: ReadonlyArray<Placeholder>
  /** The parts of an INSERT: before the row, the row, and after it. Undefined: each result needs a statement of its own. */
  readonly rows: { readonly before: string; readonly row: Template; readonly after: string } | undefined
}

/** The sink reads no rows, and the library cannot decode every type. A function in RETURNING may have an effect. */
const plainReturning = /\sreturning\s+[\w\s,.*]+;?\s*$/i

export const parseStatement = (statement: string): Parsed<SqlStatement> => {
  const text = statement.replace(plainReturning, "")
  if (text.trim() === "") return invalidTemplate("a statement is needed, as in INSERT INTO t (temp) VALUES (${temp})")
  return Result.flatMap(
    parseTemplate(text),
    (template) =>
      text.split("'").some((part, index) => index % 2 === 1 && part.includes("${"))
        ? invalidTemplate("a placeholder must not stand in quotes, because its value is a parameter")
        : Result.succeed({ template, placeholders: findPlaceholders(template), rows: rowsOf(text) })
  )
}

/** Finds the only row after VALUES by its brackets. */
const rowsOf = (text: string): SqlStatement["rows"] => {
  const values = /^\s*insert\s+(?:ignore\s+)?into\b[^]*?\bvalues\s*(?=\()/i.exec(text)
  if (values === null || values[0].includes("${")) return undefined
  const start = values[0].length
  let depth = 0
  let isQuoted = false
  for (let at = start; at < text.length; at++) {
    const character = text[at]
    if (character === "'") isQuoted = !isQuoted
    if (isQuoted) continue
    if (character === "(") depth++
    else if (character === ")" && --depth === 0) {
      const row = parseTemplate(text.slice(start, at + 1))
      const after = text.slice(at + 1)
      const isOnly = !/^\s*,/.test(after) && !after.includes("${")
      return Result.isSuccess(row) && isOnly ? { before: text.slice(0, start), row: row.success, after } : undefined
    }
  }
  return undefined
}

/** `sign` writes the nth parameter, counted from 1: `$1` or `?`. */
const numbered = ({ texts }: Template, sign: (n: number) => string, from: number): string =>
  texts.reduce((sql, text, index) => sql + sign(from + index - 1) + text)

export const valuesOf = ({ template: { paths } }: SqlStatement, { fields, id }: Envelope): ReadonlyArray<Value> =>
  paths.map((path) => {
    const value = valueAt(fields, path)
    return value === null && path.length === 1 && path[0] === "id" ? id : value
  })

/** The highest number of parameters in a statement of PostgreSQL, and of MySQL. */
const mostParameters = 65_535

/** Returns the highest number of results in one statement. */
export const resultsAtOnce = ({ rows }: SqlStatement): number =>
  rows === undefined ? 1 : Math.floor(mostParameters / Math.max(1, rows.row.paths.length))

/** Returns the statement for this number of results. */
export const sqlFor = ({ rows, template }: SqlStatement, results: number, sign: (n: number) => string): string => {
  if (rows === undefined) return numbered(template, sign, 1)
  const { after, before, row } = rows
  const texts = Array.from({ length: results }, (_, index) => numbered(row, sign, 1 + index * row.paths.length))
  return before + texts.join(", ") + after
}
