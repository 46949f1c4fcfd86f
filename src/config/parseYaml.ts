// Parses a YAML text into a value with the line of each key. Pure.
// Invariant: an error names its line but never repeats its content, which may be a secret.
import { Predicate, Result } from "effect"
import * as Yaml from "effect/encoding/Yaml"
import { joinPath, type ParseError } from "./SettingsScan.ts"
import { adviceForLine } from "./syntaxAdvice.ts"
import { scanYaml } from "./yamlPositions.ts"

export interface ParsedYaml {
  readonly value: unknown
  readonly positions: ReadonlyMap<string, number>
}

/** Limit of values in a text with aliases. Each alias counts as all values that it stands for. */
const maxValues = 20_000

export const parseYaml = (text: string): Result.Result<ParsedYaml, ParseError> => {
  const { aliases, entries, joined, positions, refusal } = scanYaml(text)
  if (refusal !== undefined) return Result.fail(refusal)
  const parsed = tryYaml(joined)
  if (Result.isFailure(parsed)) {
    const { line, message } = errorOf(joined, entries, parsed.failure)
    return Result.fail({ line, message: message + adviceForLine(text, line) })
  }
  const value = parsed.success
  const tooMuch = aliases === 0 ? undefined : pathOfValue(value, maxValues)
  if (tooMuch !== undefined) {
    return Result.fail({ line: lineAbove(tooMuch, positions), message: `aliases give more than ${maxValues} values` })
  }
  return Result.succeed({ value, positions })
}

const tryYaml = (text: string): Result.Result<unknown, string> =>
  Result.try({
    try: () => Yaml.parse(text),
    catch: (error) => error instanceof Error ? error.message : String(error)
  })

/**
 * Some messages of the parser have no line. Such an error is within one value. This function finds the first entry with
 * the unknown alias. For other errors, it parses each entry alone until one gives the same message.
 */
const errorOf = (text: string, entries: ReadonlyArray<number>, message: string): ParseError => {
  const [, reason, line] = /^(.*) at (?:YAML )?line (\d+)$/s.exec(message) ?? []
  if (reason !== undefined) return { line: Number(line), message: reason }
  const lines = text.split("\n")
  const alias = /^Unknown (?:YAML )?alias '(\*.*)'/s.exec(message)?.[1]
  const found = entries.find((entry, index) => {
    const entryText = lines.slice(entry - 1, (entries[index + 1] ?? Infinity) - 1).join("\n")
    if (alias !== undefined) return entryText.includes(alias)
    const alone = tryYaml(entryText)
    return Result.isFailure(alone) && alone.failure === message
  })
  return {
    line: found,
    message: alias === undefined
      ? message.replace(/ at flow offset \d+$/, "")
      : "unknown alias; a text that begins with * needs quotes"
  }
}

/** The path of the value with this number, counted depth first. Undefined if there are fewer values. */
const pathOfValue = (root: unknown, number: number): string | undefined => {
  const left: Array<readonly [path: string, value: unknown]> = [["", root]]
  for (let count = 0; count < number; count++) {
    const [path, value] = left.pop() ?? []
    if (path === undefined) return undefined
    if (!Predicate.isObject(value) && !Array.isArray(value)) continue
    // Skips the rest of a long list, which cannot change the result.
    for (const [key, below] of Object.entries(value).slice(0, number)) left.push([joinPath(path, key), below])
  }
  return left.at(-1)?.[0]
}

/**
 * Returns the line of the nearest enclosing table or list whose line is known. Values that come from an alias have no
 * line.
 */
const lineAbove = (path: string, positions: ReadonlyMap<string, number>): number | undefined => {
  for (let at = path; at !== ""; at = at.slice(0, Math.max(0, at.lastIndexOf(".")))) {
    const line = positions.get(at)
    if (line !== undefined) return line
  }
  return undefined
}
