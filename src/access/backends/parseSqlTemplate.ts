// Turns the original emqttd's SQL with placeholders into a statement with parameters. '%u' and %u each become one
// parameter, and so does a literal that contains more ('device-%c'). Every placeholder becomes a parameter, or the
// template is refused.
import { InputError } from "../../base/std/InputError.ts"
import { cutTemplate, fill, type Names, type Placeholder, placeholdersIn, type Template } from "./placeholders.ts"
import { parameterSign, scanSql, type SqlDialect } from "./scanSql.ts"

export interface SqlTemplate {
  /** The statement with $1, $2… or ? for its parameters. */
  readonly sql: string
  readonly parameters: ReadonlyArray<Template>
  readonly uses: ReadonlySet<Placeholder>
}

/** Null stands for a missing value, because it equals nothing in SQL. */
export const parametersOf = ({ parameters }: SqlTemplate, names: Names): ReadonlyArray<string | null> =>
  parameters.map((value) => fill(value, names) ?? null)

export const parseSqlTemplate = (template: string, dialect: SqlDialect): SqlTemplate | InputError => {
  const parameters: Array<Template> = []
  const parameter = (value: Template): string => parameterSign(dialect, parameters.push(value))
  let sql = ""
  let before = ""
  for (const { kind, text } of scanSql(template.trim().replace(/;$/, ""), dialect)) {
    const quote = text.charAt(0)
    const value = cutTemplate(kind === "literal" ? text.slice(1, -1).replaceAll(quote + quote, quote) : text)
    const [first] = value.placeholders
    if (kind === "open") return new InputError(`the quote ${quote} is not closed`)
    if (kind === "code") {
      const [own] = (dialect === "mysql" ? /\?/ : /\$\d/).exec(text) ?? []
      if (own !== undefined) return new InputError(`${own} is not a placeholder: use %u, %c, %a, %P, %C and %d`)
      sql += value.texts.reduce((all, next, index) =>
        all + parameter({ texts: ["", ""], placeholders: value.placeholders.slice(index - 1, index) }) + next
      )
    } else if (first === undefined) sql += kind === "literal" ? text.replaceAll("%%", "%") : text
    else if (kind !== "literal") {
      const place = { name: "a quoted name", comment: "a comment", dollar: `a text in ${/^\$\w*\$/.exec(text)?.[0]}` }
      return new InputError(`${first} stands in ${place[kind]}, where no value is allowed`)
    } else if (/[\w$&]$/.test(before) || (dialect === "mysql" && text.includes("\\"))) {
      return new InputError(`${first} stands in ${text}: write a plain '…' without a prefix and without a backslash`)
    } else sql += parameter(value)
    before = text
  }
  return { sql, parameters, uses: placeholdersIn(parameters) }
}
