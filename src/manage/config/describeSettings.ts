// Turns the declarations of the settings into the response from which the page makes its forms. Pure.
import { Record, Schema } from "effect"
import { sections } from "../../config/Settings.ts"
import { settingsOf } from "../../config/stored/keys.ts"
import { isFileOnly, isLive, paragraphsOf, type Section, type Setting } from "../../config/table.ts"
import type { SettingDeclaration, TableDeclaration } from "./api.ts"

const isJson = Schema.is(Schema.Json)

const describeSetting = (section: Section, setting: Setting): SettingDeclaration => {
  const { codec, explanation, fields, key, marks } = setting
  const written = Schema.encodeUnknownSync(codec.schema())(setting.default)
  return {
    key,
    ...codec.shape,
    use: codec.use?.kind,
    explanation: paragraphsOf(explanation, codec.shape),
    default: isJson(written) ? written : null,
    required: marks.includes("required"),
    secret: codec.isSecret,
    file_only: isFileOnly(section, setting),
    live: isLive(section, setting),
    fields: fields && Object.values(fields).map((one) => describeSetting(section, one))
  }
}

/** Without `names` it describes all tables. */
export const describeSettings = (names: ReadonlyArray<string> | undefined): ReadonlyArray<TableDeclaration> =>
  Record.toEntries(sections).filter(([name]) => names?.includes(name) ?? true).map(([name, section]) => ({
    name,
    named: section.example !== undefined,
    example: section.example,
    explanation: section.explanation === undefined ? [] : paragraphsOf(section.explanation),
    settings: settingsOf(section).map((one) => describeSetting(section, one))
  }))
