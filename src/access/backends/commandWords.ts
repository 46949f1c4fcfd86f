// Splits the template of a Redis command into its arguments, for authentication, access rules and sinks. Pure. Only a
// space outside of quotes, JSON and placeholders ends a word. Unclear quotes are an error.
import { InputError } from "../../base/std/InputError.ts"

export interface CommandWord {
  /** Without the quotes around the whole word. */
  readonly text: string
  /** The word begins as a JSON object or array, and has a string in it. */
  readonly isJson: boolean
}

/** A placeholder of a sink may have quotes and spaces of its own. */
const placeholder = /\$\{[^{}]*\}/g
/** Two quotes stand for one. A backslash has no meaning here, because Lua scripts have their own. */
const quoted = /"(?:[^"]|"")*"/y
const plain = /(?:[^\s"]|"(?:[^"\\]|\\.)*")+/y
/** Hash tags and ranges begin with a bracket too, as in `{tag}:key` and `[a`. */
const jsonStart = /[[{]\s*(?:[[{,]\s*|[^\s"[{,])*"/y
const jsonPart = /"(?:[^"\\]|\\.)*"|[^"]/y

/** Returns -1 if the pattern does not match at `start`. */
const endOf = (pattern: RegExp, text: string, start: number): number => {
  pattern.lastIndex = start
  return pattern.test(text) ? pattern.lastIndex : -1
}

const endOfJson = (text: string, start: number): number => {
  let at = start
  let depth = 0
  do {
    if (text[at] === "{" || text[at] === "[") depth++
    else if (text[at] === "}" || text[at] === "]") depth--
    at = endOf(jsonPart, text, at)
  } while (depth > 0 && at >= 0)
  return at
}

const unquoted = (word: string): string =>
  word.slice(1, -1).replace(/\$\{[^{}]*\}|""/g, (found) => found === `""` ? `"` : found)

export const commandWords = (template: string): ReadonlyArray<CommandWord> | InputError => {
  const masked = template.replace(placeholder, ({ length }) => "x".repeat(length))
  const words: Array<CommandWord> = []
  for (let start = endOf(/\s*/y, masked, 0); start < masked.length;) {
    const isQuoted = masked[start] === `"`
    const isJson = endOf(jsonStart, masked, start) >= 0
    const end = isJson ? endOfJson(masked, start) : endOf(isQuoted ? quoted : plain, masked, start)
    // redis-cli takes single quotes around spaces and JSON. Here they would become a part of the data.
    const isSingleQuoted = /^'(?:[^']*$|.*")/.test(masked.slice(start, end)) && masked.includes("'", start + 1)
    if (end < 0 || /\S/.test(masked.charAt(end)) || isSingleQuoted) {
      return new InputError(
        `the quotes or brackets of word ${words.length + 1} do not enclose one argument. ` +
          `Write JSON without quotes around it, and other text as "a ""quoted"" word"`
      )
    }
    const text = template.slice(start, end)
    words.push({ text: isQuoted ? unquoted(text) : text, isJson })
    start = endOf(/\s*/y, masked, end)
  }
  return words
}
