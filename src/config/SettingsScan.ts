// The common part of parseToml.ts and parseYaml.ts: the lines of the keys, and advice for syntax errors. Pure.
import { Scanner } from "../base/std/Scanner.ts"

/** Limit of nested tables and lists. The deepest setting has four levels. */
export const maxDepth = 32

/**
 * This is over ten times the length of the longest settings key. Longer paths get no line, so that the keys below them
 * cost little time.
 */
const longestPath = 1_024

/** The reason to reject a text before it is parsed, or an error of the parser. */
export interface ParseError {
  readonly line: number | undefined
  readonly message: string
}

export class SettingsScan extends Scanner {
  /** Key path (joined by dots; list items by their index) → line. The first line is 1. */
  readonly positions = new Map<string, number>()
  /** The first limit that the text exceeds. The scan ends there. */
  refusal: ParseError | undefined

  /** Stores the line of a path, if the path has none yet. */
  record(path: string, line: number): void {
    if (path.length > longestPath) return
    this.steps++
    if (!this.positions.has(path)) this.positions.set(path, line)
  }

  /** Returns true if the text was rejected. The scan must end then. */
  isTooDeep(depth: number): boolean {
    if (depth > maxDepth) this.refuse(`nested deeper than ${maxDepth} levels`)
    return this.refusal !== undefined
  }

  /**
   * Rejects a Windows path in double quotes that begins at `start`. Otherwise "C:\temp" would become a tab and "emp".
   */
  refuseWindowsPath(start: number): void {
    if (/^"[A-Za-z]:\\[^\\]/.test(this.text.slice(start, start + 5))) this.refuse(backslashAdvice)
  }

  refuse(message: string, line = this.line): void {
    this.refusal ??= { line, message }
    this.at = this.text.length
  }
}

export const joinPath = (path: string, key: string | number): string => path === "" ? String(key) : `${path}.${key}`

export const backslashAdvice =
  `a backslash in double quotes begins an escape: \\t is a tab. Write a path in single quotes, as in 'C:\\temp\\new'`

/** These characters come from web pages and word processors, and are hard to see. */
const strange: ReadonlyArray<readonly [found: RegExp, advice: string]> = [
  [/[\u201c-\u201f\u2018-\u201b\u00ab\u00bb]/, `there are typographic quotes on this line; type " instead`],
  [/[\u00a0\u2000-\u200b\u202f\u3000]/, "there is a no-break or another special space on this line; type a normal one"],
  [/[\uff01-\uff5e]/, "there are full-width characters on this line; type normal ones"]
]

const fence = /^\s*(?:```|~~~)/
const fenceAdvice = "the lines with ``` or ~~~ belong to the page that the text was copied from; remove them"

/** Returns advice for a line with a syntax error, or "". */
export const adviceForLine = (text: string, line: number | undefined): string => {
  const content = line === undefined ? "" : text.split("\n")[line - 1] ?? ""
  const advice = fence.test(text) || fence.test(content)
    ? fenceAdvice
    : strange.find(([found]) => found.test(content))?.[1]
  return advice === undefined ? "" : `; ${advice}`
}
