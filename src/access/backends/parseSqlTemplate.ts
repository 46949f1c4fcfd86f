// Turns the original emqttd's SQL with placeholders into a statement with parameters. '%u' and %u each become one
// parameter, and so does a literal that contains more ('device-%c'). Every placeholder becomes a parameter, or the
// template is refused.
import { InputError } from "../../std/InputError.ts"
import { cutTemplate, fill, type Names, type Placeholder, placeholdersIn, type Template } from "./placeholders.ts"

export type SqlDialect = "postgres" | "mysql"

export interface SqlTemplate {
  /** The statement with $1, $2… or ? for its parameters. */
  readonly sql: string
  readonly parameters: ReadonlyArray<Template>
  readonly uses: ReadonlySet<Placeholder>
}

/** Null stands for a missing value, because it equals nothing in SQL. */
export const parametersOf = ({ parameters }: SqlTemplate, names: Names): ReadonlyArray<string | null> =>
  parameters.map((value) => fill(value, names) ?? null)

export const parseSqlTemplate = (template: string, dialect: SqlDialect): SqlTemplate | InputError =>
  new SqlParser(template.trim().replace(/;$/, ""), dialect).parse()

const dollarTag = /\$(?:[A-Za-z_][A-Za-z0-9_]*)?\$/y

class SqlParser {
  private readonly text: string
  private readonly dialect: SqlDialect
  private readonly parameters: Array<Template> = []
  private sql = ""
  private at = 0

  constructor(text: string, dialect: SqlDialect) {
    this.text = text
    this.dialect = dialect
  }

  parse(): SqlTemplate | InputError {
    while (this.at < this.text.length) {
      const error = this.step()
      if (error !== undefined) return new InputError(error)
    }
    return { sql: this.sql, parameters: this.parameters, uses: placeholdersIn(this.parameters) }
  }

  private step(): string | undefined {
    const { text } = this
    const isMysql = this.dialect === "mysql"
    const here = text[this.at] ?? ""
    const two = text.slice(this.at, this.at + 2)
    if (here === "'" || (isMysql && here === '"')) return this.literal(here)
    if (here === '"' || (isMysql && here === "`")) return this.verbatim(here, "a quoted name")
    if (two === "--" || (isMysql && here === "#")) return this.verbatim("\n", "a comment")
    if (two === "/*") return this.verbatim("*/", "a comment")
    if (here === "$" && !isMysql) {
      dollarTag.lastIndex = this.at
      const tag = dollarTag.exec(text)?.[0]
      if (tag !== undefined) return this.verbatim(tag, `a text in ${tag}`)
      if (/\d/.test(two)) return `${two} is not a placeholder: use %u, %c, %a, %P, %C and %d`
    }
    if (here === "?" && isMysql) return "? is not a placeholder: use %u, %c, %a, %P, %C and %d"
    const value = here === "%" ? cutTemplate(two) : undefined
    if (value?.placeholders.length === 1) {
      this.parameter(value)
      this.at += 2
      return undefined
    }
    this.sql += here
    this.at += two === "%%" ? 2 : 1
    return undefined
  }

  /** Copies the text up to `end`, or to the end of the template. It must contain no placeholder. */
  private verbatim(end: string, what: string): string | undefined {
    const close = this.text.indexOf(end, this.at + (end === "\n" ? 1 : end.length))
    const whole = this.text.slice(this.at, close === -1 ? this.text.length : close + end.length)
    const [first] = cutTemplate(whole).placeholders
    if (first !== undefined) return `${first} stands in ${what}, where no value is allowed`
    this.sql += whole
    this.at += whole.length
    return undefined
  }

  private literal(quote: string): string | undefined {
    const backslash = this.dialect === "mysql" || /(?:^|[^A-Za-z0-9_$])[eE]$/.test(this.before)
    let end = this.at + 1
    let escaped = false
    for (;; end++) {
      const c = this.text[end]
      if (c === undefined) return `the quote ${quote} is not closed`
      if (c === "\\" && backslash) {
        escaped = true
        end++
      } else if (c === quote) {
        if (this.text[end + 1] !== quote) break
        end++
      }
    }
    const whole = this.text.slice(this.at, end + 1)
    const content = whole.slice(1, -1).replaceAll(quote + quote, quote)
    const value = cutTemplate(content)
    const [first] = value.placeholders
    if (first === undefined) this.sql += whole.replaceAll("%%", "%")
    else {
      if (escaped || /[A-Za-z0-9_$&]$/.test(this.before)) {
        return `${first} stands in ${whole}: write a plain '…' without a prefix and without a backslash`
      }
      this.parameter(value)
    }
    this.at = end + 1
    return undefined
  }

  private get before(): string {
    return this.text.slice(Math.max(0, this.at - 2), this.at)
  }

  private parameter(value: Template): void {
    this.parameters.push(value)
    this.sql += this.dialect === "mysql" ? "?" : `$${this.parameters.length}`
  }
}
