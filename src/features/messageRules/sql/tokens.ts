// The lexer: cuts the SQL of a message rule into tokens. Pure. Every token knows its location, so each error can name
// it.

export type TokenKind = "word" | "number" | "text" | "name" | "symbol" | "end"

export interface Token {
  readonly kind: TokenKind
  /** For a quoted text, this is its content without the quotes. */
  readonly text: string
  /** Counted in characters from the start. */
  readonly at: number
  readonly end: number
}

/** An error in a rule. Line and column count from 1. */
export interface RuleError {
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

export const errorAt = (sql: string, at: number, message: string): RuleError => {
  const before = sql.slice(0, at).split("\n")
  return { line: before.length, column: (before.at(-1)?.length ?? 0) + 1, message }
}

const endOfValue = String.raw`[\p{L}\p{N}_$@~"'\])]`

const pattern = new RegExp(
  [
    String.raw`(?<space>\s+|--[^\n]*)`,
    // A dot directly after a value begins a key, as in payload.2. Such a key is a word, even if it begins with a digit.
    String.raw`(?<word>(?:[\p{L}_$]|(?<=${endOfValue}\.)\d)[\p{L}\p{N}_$@~]*)`,
    String.raw`(?<number>(?:\d+\.\d+|\d+|(?<!${endOfValue}|\.)\.\d+)(?:e[+-]?\d+)?(?![\w$]))`,
    String.raw`(?<text>'(?:[^']|'')*')`,
    String.raw`(?<name>"(?:[^"]|"")*")`,
    String.raw`(?<symbol>\.\.|<=|>=|<>|!=|==|=~|[-+*/%=<>()[\],.])`
  ].join("|"),
  "iuy"
)

const errorOf = (character: string): string =>
  character === "'" || character === `"`
    ? `the text that begins here has no closing ${character}`
    : `${JSON.stringify(character)} is not expected here${
      /[\d:#]/.test(character) ? `. A key with such characters needs quotes, as in payload."a-1b"` : ""
    }`

/** Returns the topic filter after FROM that has no quotes, if the error at `at` is within it. */
const bareFilter = (sql: string, at: number, before: ReadonlyArray<Token>): string | undefined => {
  const start = before.findLast((token) => isKeyword(token) && token.text.toLowerCase() === "from")?.end
  if (start === undefined) return undefined
  const [all = "", filter] = /^\s+(?:"[^"]*"\s*,\s*)*([^\s"',]+)/.exec(sql.slice(start)) ?? []
  return at < start + all.length ? filter : undefined
}

/** Names of keys and topics have double quotes, and texts have single quotes. Throws RuleSyntaxError. */
export const tokensOf = (sql: string): ReadonlyArray<Token> => {
  const tokens: Array<Token> = []
  let at = 0
  while (at < sql.length) {
    pattern.lastIndex = at
    const groups = pattern.exec(sql)?.groups
    if (groups === undefined) {
      const filter = bareFilter(sql, at, tokens)
      if (filter !== undefined) throw new RuleSyntaxError(at, `a topic filter needs quotes: write FROM "${filter}"`)
      throw new RuleSyntaxError(at, errorOf(String.fromCodePoint(sql.codePointAt(at) ?? 0)))
    }
    const [kind, found = ""] = Object.entries(groups).find(([, text]) => text !== undefined) ?? []
    const end = at + found.length
    if (kind === "text") tokens.push({ kind, text: found.slice(1, -1).replaceAll("''", "'"), at, end })
    else if (kind === "name") tokens.push({ kind, text: found.slice(1, -1).replaceAll(`""`, `"`), at, end })
    else if (kind === "number" || kind === "word" || kind === "symbol") tokens.push({ kind, text: found, at, end })
    at = end
  }
  tokens.push({ kind: "end", text: "", at: sql.length, end: sql.length })
  return tokens
}

const keywords: ReadonlySet<string> = new Set(
  "select from where as and or not case when then else end div mod foreach do incase in is null true false".split(" ")
)

export const isKeyword = ({ kind, text }: Token): boolean => kind === "word" && keywords.has(text.toLowerCase())

/** The position of a parser in the tokens of a rule. */
export class Tokens {
  private readonly tokens: ReadonlyArray<Token>
  private next = 0

  /** Throws RuleSyntaxError. */
  constructor(sql: string) {
    this.tokens = tokensOf(sql)
  }

  peek(ahead = 0): Token {
    return this.tokens[Math.min(this.next + ahead, this.tokens.length - 1)] as Token
  }

  take(): Token {
    const token = this.peek()
    this.next++
    return token
  }

  /** `wanted` is a symbol, or a word in lower case. */
  is(wanted: string, ahead = 0): boolean {
    const { kind, text } = this.peek(ahead)
    return (kind === "word" || kind === "symbol") && text.toLowerCase() === wanted
  }

  skip(wanted: string): boolean {
    if (!this.is(wanted)) return false
    this.next++
    return true
  }

  expect(wanted: string): void {
    if (!this.skip(wanted)) throw this.unexpected(wanted.toUpperCase())
  }

  unexpected(wanted: string): RuleSyntaxError {
    const { at, kind, text } = this.peek()
    return new RuleSyntaxError(
      at,
      `expected ${wanted}, got ${kind === "end" ? "the end of the rule" : JSON.stringify(text)}`
    )
  }
}
