// Parses a TOML text into a tree with the line of each key. Used for settings and access rules. Pure.
// Invariant: an error names its line but never repeats its content, which may be a secret.
import { Result } from "effect"
import * as Toml from "effect/encoding/Toml"
import type { ParseError } from "./SettingsScan.ts"
import type { Tree } from "./SettingsSource.ts"
import { adviceForLine, backslashAdvice } from "./syntaxAdvice.ts"
import { scanToml } from "./tomlPositions.ts"

export interface ParsedText {
  readonly tree: Tree
  readonly positions: ReadonlyMap<string, number>
}

export const parseToml = (text: string): Result.Result<ParsedText, ParseError> => {
  const { positions, refusal } = scanToml(text)
  if (refusal !== undefined) return Result.fail(refusal)
  return Toml.parse(text).pipe(
    Result.map((tree) => ({ tree, positions })),
    Result.mapError(({ message }) => {
      const [, reason = message, line, column] = /^(.*) at line (\d+), column (\d+)$/s.exec(message) ?? []
      return line === undefined ? { line: undefined, message: reason } : {
        line: Number(line),
        message: `${withoutValue(reason)} (column ${column})${adviceForLine(text, Number(line))}`
      }
    })
  )
}

/** The parser's messages that repeat a value, and their replacements. */
const repeated: ReadonlyArray<readonly [message: RegExp, instead: string]> = [
  [/^Invalid value '.*'/s, "invalid value; a text needs quotes"],
  [/^Invalid (?:unicode )?escape.*/s, backslashAdvice],
  [/^(Invalid date-time|Integer out of range) '.*'/s, "$1"]
]

const withoutValue = (message: string): string =>
  repeated.reduce((text, [pattern, instead]) => text.replace(pattern, instead), message)
