// Cuts the SQL of a message rule into tokens. Pure. Invariant: every token knows its location, so each fault can name
// it.

export type TokenKind = "word" | "number" | "text" | "name" | "symbol" | "end"

export interface Token {
  readonly kind: TokenKind
  /** For a quoted text, this is its content without the quotes. */
  readonly text: string
  /** Counted in characters from the start. */
  readonly at: number
}

/** A fault in a rule. Line and column count from 1. */
export interface RuleFault {
  readonly line: number
  readonly column: number
  readonly message: string
}

export class RuleSyntaxError extends Error {
  readonly at: number

  constructor(at: number, message: string) {
    super(message)
    this.at = at
  }
}

export const faultAt = (sql: string, at: number, message: string): RuleFault => {
  const before = sql.slice(0, at).split("\n")
  return { line: before.length, column: (before.at(-1)?.length ?? 0) + 1, message }
}

const pattern = new RegExp(
  [
    String.raw`(?<space>\s+|--[^\n]*)`,
    String.raw`(?<number>(?:\d+\.\d+|\d+|\.\d+)(?:e[+-]?\d+)?(?![\w$]))`,
    String.raw`(?<word>[\p{L}_$][\p{L}\p{N}_$]*)`,
    String.raw`(?<text>'(?:[^']|'')*')`,
    String.raw`(?<name>"(?:[^"]|"")*")`,
    String.raw`(?<symbol><=|>=|<>|!=|==|=~|[-+*/%=<>()[\],.])`
  ].join("|"),
  "iuy"
)

const faultOf = (character: string): string =>
  character === "'" || character === `"`
    ? `the text that begins here has no closing ${character}`
    : `${JSON.stringify(character)} is not expected here`

/** Names of keys and topics have double quotes, and texts have single quotes. Throws RuleSyntaxError. */
export const tokensOf = (sql: string): ReadonlyArray<Token> => {
  const tokens: Array<Token> = []
  let at = 0
  while (at < sql.length) {
    pattern.lastIndex = at
    const groups = pattern.exec(sql)?.groups
    if (groups === undefined) throw new RuleSyntaxError(at, faultOf(String.fromCodePoint(sql.codePointAt(at) ?? 0)))
    const [kind, found = ""] = Object.entries(groups).find(([, text]) => text !== undefined) ?? []
    if (kind === "text") tokens.push({ kind, text: found.slice(1, -1).replaceAll("''", "'"), at })
    else if (kind === "name") tokens.push({ kind, text: found.slice(1, -1).replaceAll(`""`, `"`), at })
    else if (kind === "number" || kind === "word" || kind === "symbol") tokens.push({ kind, text: found, at })
    at += found.length
  }
  tokens.push({ kind: "end", text: "", at: sql.length })
  return tokens
}
