// Changes the SQL of a message rule of EMQX where emqttd needs other words for the same effect. All other text stays as
// it is. Each function takes SQL that `parseRule` accepts. Pure.
import { type Token, tokensOf } from "../../../messageRules/sql/index.ts"

type Edit = readonly [from: number, to: number, text: string]

const edited = (sql: string, edits: ReadonlyArray<Edit>): string =>
  edits.toSorted((a, b) => b[0] - a[0]).reduce(
    (all, [from, to, text]) => all.slice(0, from) + text + all.slice(to),
    sql
  )

const isWord = (token: Token | undefined, ...words: ReadonlyArray<string>): boolean =>
  token?.kind === "word" && words.includes(token.text.toUpperCase())

const isSymbol = (token: Token | undefined, symbol: string): boolean =>
  token?.kind === "symbol" && token.text === symbol

/** Returns the index of a keyword, or -1. After a dot, the word is the name of a field. */
const indexOfKeyword = (tokens: ReadonlyArray<Token>, keyword: string): number =>
  tokens.findIndex((token, index) => isWord(token, keyword) && !isSymbol(tokens[index - 1], "."))

/** The token must have no quotes within it. */
const replacing = ({ at, text }: Token, other: string): Edit => [at + 1, at + 1 + text.length, other]

const isStar = (tokens: ReadonlyArray<Token>, index: number): boolean =>
  isSymbol(tokens[index], "*") && (isSymbol(tokens[index - 1], ",") || isWord(tokens[index - 1], "SELECT", "DO"))

/** False if no result of the message rule can have this field. */
export const maySelect = (sql: string, field: string): boolean => {
  const tokens = tokensOf(sql)
  return indexOfKeyword(tokens, "FOREACH") >= 0 ||
    tokens.some(({ kind, text }, index) => isStar(tokens, index) || (kind !== "text" && text === field))
}

const reasons = new Map([["takenover", "conflict"], ["discarded", "conflict"], ["kicked", "kick"]])
  .set("tcp_closed", "closed").set("ssl_closed", "closed")

/**
 * Replaces the reasons of a disconnect that a message rule compares with. Returns the new SQL and a text for each
 * change.
 */
export const withOurReasons = (sql: string): readonly [sql: string, changes: ReadonlyArray<string>] => {
  const tokens = tokensOf(sql)
  const changes = new Set<string>()
  const edits = tokens.flatMap((token, index): ReadonlyArray<Edit> => {
    const [before, after] = [tokens[index - 1], tokens[index + 1]]
    const isCompared = before?.kind === "symbol" && /[=<>]/.test(before.text)
    const isResult = isWord(before, "THEN", "ELSE") || (isWord(after, "AS") && !isCompared)
    const isOfOtherField = isCompared && /^(?:clientid|username)$/.test(tokens[index - 2]?.text ?? "")
    // The text is one reason, or a regular expression that lists some.
    if (token.kind !== "text" || !/^[\w|()^$]+$/.test(token.text) || isResult || isOfOtherField) return []
    const text = token.text.replace(/\w+/g, (word) => {
      const ours = reasons.get(word)
      if (ours !== undefined) changes.add(`'${word}' is '${ours}'`)
      return ours ?? word
    })
    return [replacing(token, text)]
  })
  return [edited(sql, edits), [...changes]]
}

/** `names` maps sources after FROM to their new names. */
export const withSources = (sql: string, names: ReadonlyMap<string, string>): string => {
  const tokens = tokensOf(sql)
  const edits = tokens.slice(indexOfKeyword(tokens, "FROM")).flatMap((token) => {
    const name = token.kind === "text" || token.kind === "name" ? names.get(token.text) : undefined
    return name === undefined ? [] : [replacing(token, name)]
  })
  return edited(sql, edits)
}

/** Gives a field another value for the whole message rule, if the rule uses that field. */
export const withField = (sql: string, field: string, expression: string): string => {
  const tokens = tokensOf(sql)
  const selection = `${expression} AS ${field}`
  const edits = tokens.flatMap(({ at }, index): Array<Edit> =>
    isStar(tokens, index) ? [[at, at + 1, `*, ${selection}`]] : []
  )
  const isNamed = tokens.some(({ kind, text }, index) =>
    kind === "word" && text === field && !isSymbol(tokens[index - 1], ".") && !isWord(tokens[index - 1], "AS")
  )
  const first = tokens[1]?.at ?? 0
  return edited(sql, isNamed && !isStar(tokens, 1) ? [...edits, [first, first, `${selection}, `]] : edits)
}

/** The line breaks end a comment in the last line of the message rule. */
export const withCondition = (sql: string, condition: string): string => {
  const tokens = tokensOf(sql)
  const where = indexOfKeyword(tokens, "WHERE")
  const start = where === -1 ? undefined : tokens[where + 1]?.at
  return start === undefined
    ? `${sql.trimEnd()}\nWHERE ${condition}`
    : `${sql.slice(0, start)}${condition} AND (${sql.slice(start).trimEnd()}\n)`
}
