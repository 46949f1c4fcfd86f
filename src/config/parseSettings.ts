// Parses a settings text: YAML if the file name says so, otherwise TOML. Pure.
// A syntax error is reported once, with its line. A text that would take the parser too long is rejected before
// parsing.
import { Result } from "effect"
import type { SettingError } from "./decodeSettings.ts"
import { parseToml } from "./parseToml.ts"
import { parseYaml } from "./parseYaml.ts"
import { describeValue } from "./settingCodecs.ts"
import type { ParseError } from "./SettingsScan.ts"
import { fileSource, isTree, type SettingsSource, type Tree } from "./SettingsSource.ts"

/** The limit in characters. It is twenty times the length of the manual with all settings. */
export const maxSettingsLength = 1_048_576

export const parseSettings = (file: string, text: string): Result.Result<SettingsSource, SettingError> => {
  if (text.length > maxSettingsLength) {
    return Result.fail({ origin: file, path: "", message: "larger than 1 MiB: this is not a settings file" })
  }
  return /\.ya?ml$/i.test(file) ? fromYaml(file, text) : Result.mapBoth(parseToml(text), {
    onFailure: (error) => syntaxError(file, error),
    onSuccess: ({ positions, tree }) => fileSource(file, tree, positions)
  })
}

const fromYaml = (file: string, text: string): Result.Result<SettingsSource, SettingError> => {
  const parsed = parseYaml(text)
  if (Result.isFailure(parsed)) return Result.fail(syntaxError(file, parsed.failure))
  const { positions, value } = parsed.success
  const tree = value ?? {} // an empty file is valid
  return isTree(tree)
    ? Result.succeed(fileSource(file, withoutEmptyTables(tree), positions))
    : Result.fail({ origin: `${file}:1`, path: "", message: `expected tables of settings, got ${describeValue(tree)}` })
}

/** A YAML table whose keys are all commented out is null. It counts as an empty table, as in TOML. */
const withoutEmptyTables = (tree: Tree, depth = 0): Tree =>
  Object.fromEntries(
    Object.entries(tree).map(([key, value]) => [
      key,
      value === null ? {} : key === "listeners" && depth === 0 && isTree(value) ? withoutEmptyTables(value, 1) : value
    ])
  )

const syntaxError = (file: string, { line, message }: ParseError): SettingError => ({
  origin: line === undefined ? file : `${file}:${line}`,
  path: "",
  message: `syntax: ${message.charAt(0).toLowerCase()}${message.slice(1)}`
})
