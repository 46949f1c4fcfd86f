// Splits the SQL of a database into code, quoted parts and comments, so that a placeholder is found only where a
// parameter may stand. The queries of authenticators and the statements of sinks use it. Pure.

export type SqlDialect = "postgres" | "mysql"

export interface SqlSpan {
  /** "literal" is '…', and in MySQL also "…". "dollar" is PostgreSQL's $tag$…$tag$. "open" lacks its closing quote. */
  readonly kind: "code" | "literal" | "open" | "name" | "comment" | "dollar"
  readonly text: string
}

const quoted = (quote: string, hasEscapes: boolean): string =>
  hasEscapes
    ? String.raw`${quote}(?:[^${quote}\\]|\\[^]|${quote}${quote})*${quote}`
    : `(?:${quote}[^${quote}]*${quote})+`

const patternOf = (dialect: SqlDialect, hasEscapes: boolean): RegExp => {
  const block = String.raw`/\*[^]*?(?:\*/|$)`
  const kinds = dialect === "mysql"
    ? {
      literal: `${quoted("'", hasEscapes)}|${quoted('"', hasEscapes)}`,
      open: `['"][^]*`,
      name: "(?:`[^`]*`?)+",
      comment: String.raw`(?:#|--(?![!-~]))[^\n]*|${block}`
    }
    : {
      literal: String.raw`(?<=(?<![\w$])[eE])${quoted("'", true)}|(?<!(?<![\w$])[eE])${quoted("'", false)}`,
      open: "'[^]*",
      name: `(?:"[^"]*"?)+`,
      comment: String.raw`--[^\n]*|${block}`,
      dollar: String.raw`(?<![\w$])(?<tag>\$(?:[A-Za-z_]\w*)?\$)[^]*?(?:\k<tag>|$)`
    }
  return new RegExp(Object.entries(kinds).map(([kind, source]) => `(?<${kind}>${source})`).join("|"), "g")
}

const quotedKinds = ["literal", "open", "name", "comment"] as const

/** The texts of the spans add up to `sql`. `hasEscapes` is false for a MySQL server with NO_BACKSLASH_ESCAPES. */
export const scanSql = (sql: string, dialect: SqlDialect, hasEscapes = true): ReadonlyArray<SqlSpan> => {
  const spans: Array<SqlSpan> = []
  let at = 0
  for (const { 0: text, groups, index } of sql.matchAll(patternOf(dialect, hasEscapes))) {
    const kind = quotedKinds.find((one) => groups?.[one] !== undefined) ?? "dollar"
    spans.push({ kind: "code", text: sql.slice(at, index) }, { kind, text })
    at = index + text.length
  }
  return [...spans, { kind: "code", text: sql.slice(at) }]
}

/** Writes the nth parameter, counted from 1. */
export const parameterSign = (dialect: SqlDialect, n: number): string => dialect === "mysql" ? "?" : `$${n}`
