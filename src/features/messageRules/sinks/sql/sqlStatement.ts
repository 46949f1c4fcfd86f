// The statement of a message rule for a SQL database. The values of a result are parameters, never a part of the text.
// An INSERT with one row of VALUES takes many results at once. Pure.
import { Result } from "effect"
import { parameterSign, scanSql, type SqlDialect } from "../../../../access/backends/scanSql.ts"
import type { Envelope } from "../../Envelope.ts"
import type { Value } from "../../sql/Value.ts"
import { invalidTemplate, type Parsed, parseTemplate, type Template, valueAt } from "../../template.ts"

export interface SqlStatement {
  readonly dialect: SqlDialect
  readonly template: Template
  /** One for each placeholder. */
  readonly placeholders: ReadonlyArray<Placeholder>
  /** The texts of an INSERT: before its row, around the placeholders, and after it. Undefined: one result at a time. */
  readonly rows: { readonly before: string; readonly row: ReadonlyArray<string>; readonly after: string } | undefined
}

/** The sink reads no rows, and the library cannot decode every type. A function in RETURNING may have an effect. */
const plainReturning = /\sreturning\s+[\w\s,.*]+;?\s*$/i

/** Templates cannot contain NUL, so it marks the placeholders. */
const mark = "\0"
const codeToken = /\0\d+\0|[\p{L}\p{N}_$]+|::|\s+|\S/gu

type Tokens = ReadonlyArray<string>

export const parseStatement = (statement: string, dialect: SqlDialect): Parsed<SqlStatement> => {
  const text = statement.replace(plainReturning, "")
  if (text.trim() === "") return invalidTemplate("a statement is needed, as in INSERT INTO t (temp) VALUES (${temp})")
  return Result.flatMap(parseTemplate(text), (template) => {
    const marked = template.texts.reduce((sql, next, index) => `${sql}${mark}${index - 1}${mark}${next}`)
    // The mode of a MySQL server decides whether a backslash escapes. The reading that closes all quotes counts.
    const readings = [true, false].map((hasEscapes) => scanSql(marked, dialect, hasEscapes))
    const closed = readings.filter((one) => one.every(({ kind }) => kind !== "open"))
    const spans = (closed.length > 0 ? closed : readings)
      .find((one) => !one.some(({ text }) => text.startsWith("'") && text.includes(mark)))
    if (spans === undefined) return invalidTemplate(quotedPlaceholder)
    const all = spans.flatMap(({ kind, text }) => kind === "code" ? text.match(codeToken) ?? [] : [text])
    const placeholders = findPlaceholders(template, all.filter((one) => !isBlank(one)))
    return Result.succeed({ dialect, template, placeholders, rows: rowsOf(all) })
  })
}

export const quotedPlaceholder = "a placeholder must not stand in quotes, because its value is a parameter"

const isBlank = (token: string): boolean => /^(?:\s|--|\/\*|#.)/s.test(token)

/** Finds the only row after VALUES. The tokens include blanks and comments. */
const rowsOf = (tokens: Tokens): SqlStatement["rows"] => {
  const start = tokens.findIndex((one, at) =>
    one === "(" && /^values$/i.test(tokens[tokens[at - 1]?.trim() ? at - 1 : at - 2] ?? "")
  )
  let depth = 0
  const end = tokens.findIndex((one, at) => at >= start && (depth += one === "(" ? 1 : one === ")" ? -1 : 0) === 0) + 1
  const [before, after] = [tokens.slice(0, start).join(""), tokens.slice(end).join("")]
  const isOnly = tokens.slice(end).find((one) => !isBlank(one)) !== "," && !(before + after).includes(mark)
  return start >= 0 && end > 0 && isOnly && /^\s*insert\s+(?:ignore\s+)?into\b/i.test(before)
    ? { before, row: tokens.slice(start, end).join("").split(/\0\d+\0/), after }
    : undefined
}

/** Joins the texts with parameters. The first one has the number `from`. */
const numbered = (texts: ReadonlyArray<string>, dialect: SqlDialect, from: number): string =>
  texts.reduce((sql, text, index) => sql + parameterSign(dialect, from + index - 1) + text)

export const valuesOf = ({ template: { paths } }: SqlStatement, { fields, id }: Envelope): ReadonlyArray<Value> =>
  paths.map((path) => {
    const value = valueAt(fields, path)
    return value === null && path.length === 1 && path[0] === "id" ? id : value
  })

/** The highest number of parameters in a statement of PostgreSQL, and of MySQL. */
const maxParameters = 65_535

/** Returns the highest number of results in one statement. */
export const resultsAtOnce = ({ placeholders, rows }: SqlStatement): number =>
  rows === undefined ? 1 : Math.floor(maxParameters / Math.max(1, placeholders.length))

export const sqlFor = ({ dialect, rows, template }: SqlStatement, results: number): string => {
  if (rows === undefined) return numbered(template.texts, dialect, 1)
  const { after, before, row } = rows
  const texts = Array.from({ length: results }, (_, index) => numbered(row, dialect, 1 + index * template.paths.length))
  return before + texts.join(", ") + after
}

// --- placeholders ----------------------------------------------------------------------------------------------------
// Finds the column that each placeholder of a statement fills, so that the sink can check its values against the type
// of this column. A placeholder within an expression has no column.

export interface Target {
  /** The parts of the table's name as they are written, with their quotes. */
  readonly table: ReadonlyArray<string>
  /** A name as it is written, or a position from 0 if the INSERT names no columns. */
  readonly column: string | number
}

/** A function whose result fills a column. */
interface Call {
  /** In lower case. */
  readonly name: string
  readonly target: Target
  /** True if the placeholder is the whole argument. */
  readonly isDirect: boolean
}

export interface Placeholder {
  readonly target: Target | undefined
  /** Defined if the placeholder stands within such a call. */
  readonly call: Call | undefined
  /** "bytea" for `${payload}::bytea`, in lower case. */
  readonly cast: string | undefined
  /** True for `"${a}"`, which the database does not read as a parameter. */
  readonly isQuoted: boolean
}

const beforeTable = /^(?:into|ignore|low_priority|high_priority|delayed|only)$/
const afterList = /^(?:from|where|returning|on|when|order|limit|union|as|;)$/

/** Returns a name without its quotes. A name without quotes becomes lower case. */
export const plainName = (name: string): string => {
  const [quote] = name
  return quote === `"` || quote === "`" ? name.slice(1, -1).replaceAll(quote + quote, quote) : name.toLowerCase()
}

class TargetFinder {
  readonly targets = new Map<string, Target>()
  readonly calls = new Map<string, Call>()
  private readonly tokens: Tokens
  private at = 0
  private table: Tokens = []

  constructor(tokens: Tokens) {
    this.tokens = tokens
    while (this.at < tokens.length) this.step()
  }

  private word(offset = 0): string {
    return this.tokens[this.at + offset]?.toLowerCase() ?? ""
  }

  private takes(word: string): boolean {
    if (this.word() !== word) return false
    this.at++
    return true
  }

  private step(): void {
    const [before, word] = [this.word(-1), this.word()]
    this.at++
    // MySQL also has functions named INSERT and REPLACE. In MERGE, the table stands at the beginning.
    if (word === "insert" && before === "then") this.readRows()
    else if (/^(?:insert|replace|merge)$/.test(word) && this.word() !== "(") {
      this.readTable()
      this.readRows()
    } else if (word === "set" || (word === "update" && before === "key")) this.readAssignments()
    else if (word === "update" && !/^(?:do|then|for)$/.test(before)) this.readTable()
  }

  private readTable(): void {
    while (beforeTable.test(this.word())) this.at++
    const parts: Array<string> = []
    do parts.push(this.tokens[this.at++] ?? "")
    while (this.takes("."))
    this.table = parts
    if (this.takes("partition")) this.readBracketed()
    if (this.takes("as")) this.at++
  }

  /** Reads items with commas between them, up to a closing bracket or the next clause. */
  private readList(): ReadonlyArray<Tokens> {
    const items: Array<Array<string>> = [[]]
    for (let depth = 0; this.at < this.tokens.length; this.at++) {
      const word = this.word()
      if (depth === 0 && word === "as" && this.word(-1).startsWith(mark)) this.at++
      else if (depth === 0 && (word === ")" || (word !== "as" && afterList.test(word)))) break
      else if (depth === 0 && word === ",") items.push([])
      else items.at(-1)?.push(this.tokens[this.at] ?? "")
      if (/^(?:[([]|case)$/.test(word)) depth++
      else if (/^[)\]]$/.test(word) || (word === "end" && depth > 0)) depth--
    }
    return items
  }

  private readBracketed(): ReadonlyArray<Tokens> | undefined {
    if (this.word(1) === "select" || !this.takes("(")) return undefined
    const items = this.readList()
    this.at++
    return items
  }

  private readRows(): void {
    const columns = this.readBracketed()
    const assign = (row: ReadonlyArray<Tokens> = []) =>
      row.forEach((value, index) => this.assign(columns === undefined ? index : columns[index]?.at(-1), value))
    if (this.takes("overriding")) this.at += 2
    if (this.takes("values") || this.takes("value")) {
      do {
        this.takes("row")
        assign(this.readBracketed())
      } while (this.takes(","))
    } else {
      this.takes("(")
      if (this.takes("select")) assign(this.readList())
    }
  }

  /** `a = 1, t.b = 2` or `(a, b) = (1, 2)` */
  private readAssignments(): void {
    const columns = this.readBracketed()
    if (columns !== undefined && this.takes("=")) {
      this.takes("row")
      this.readBracketed()?.forEach((value, index) => this.assign(columns[index]?.at(-1), value))
    }
    for (const item of this.readList()) {
      const equals = item.indexOf("=")
      if (equals > 0) this.assign(item[equals - 1], item.slice(equals + 1))
    }
  }

  /** The value counts if it is a placeholder, which may have brackets or a cast to a type without a size. */
  private assign(column: string | number | undefined, value: Tokens): void {
    const [first = "", ...rest] = value.filter((one) => one !== "(" && one !== ")")
    const isAlone = rest.length === 0 || (rest.length === 2 && rest[0] === "::")
    if (column === undefined) return
    const target = { table: this.table, column }
    if (first.startsWith(mark) && isAlone) this.targets.set(first, target)
    if (value[1] !== "(" || value.at(-1) !== ")") return
    for (const placeholder of rest.filter((one) => one.startsWith(mark))) {
      const isDirect = value[2] === placeholder && /^(?:\)|as)$/i.test(value[3] ?? "")
      this.calls.set(placeholder, { name: first.toLowerCase(), target, isDirect })
    }
  }
}

const findPlaceholders = ({ paths }: Template, tokens: Tokens): ReadonlyArray<Placeholder> => {
  const { calls, targets } = new TargetFinder(tokens)
  return paths.map((_, index) => {
    const placeholder = `${mark}${index}${mark}`
    const at = tokens.indexOf(placeholder)
    const isCast = tokens[at + 1] === "::" || /^as$/i.test(tokens[at + 1] ?? "") && /^cast$/i.test(tokens[at - 2] ?? "")
    return {
      target: targets.get(placeholder),
      call: calls.get(placeholder),
      cast: isCast ? tokens[at + 2]?.toLowerCase() : undefined,
      isQuoted: at === -1 && tokens.some((one) => /^["`$]/.test(one) && one.includes(placeholder))
    }
  })
}
