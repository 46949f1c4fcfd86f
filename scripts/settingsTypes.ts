// Makes the text of packaging/generated/BrokerSettings.ts: the settings as types, in the form of the file,
// with their explanations for editors. scripts/defaults.ts writes it. Types that TypeScript derives would bring Effect
// into the declarations.
import { catalog } from "../src/app/settings/catalog.ts"
import { sourceTypes } from "../src/config/sections/authorization.ts"
import { webSocketFields } from "../src/config/sections/listener.ts"
import { zoneTables } from "../src/config/sections/zone.ts"
import type { ValueShape } from "../src/config/settingCodecs.ts"
import { type Fields, paragraphsOf, type Section, type Setting } from "../src/config/table.ts"

type Lines = ReadonlyArray<string>

const union = (values: ReadonlyArray<boolean | number | string>): string =>
  values.map((one) => JSON.stringify(one)).join(" | ")

/** The types of the settings whose shape is "other", by their keys. */
const otherTypes: ReadonlyMap<string, string> = new Map([
  ["sources", `ReadonlyArray<{ readonly type: ${union(sourceTypes)}; readonly path?: string }>`],
  ["publish_qos", "0 | 1 | 2 | string"],
  ["publish_retain", "boolean | string"],
  ...Object.keys(catalog.sections.quotas.fields).map((key) => [key, "string | number"] as const)
])

const valueType = (setting: Setting): string => {
  const { shape } = setting.codec
  switch (shape.kind) {
    case "boolean":
      return "boolean"
    case "text":
    case "path":
      return "string"
    case "choice":
      return union(shape.choices)
    case "number":
      return shape.unit === "milliseconds" ? "string | 0" : shape.unit === "bytes" ? "string | number" : "number"
    case "list": {
      const list = `ReadonlyArray<${shape.choices === undefined ? "string" : union(shape.choices)}>`
      return setting === webSocketFields.path ? `string | ${list}` : list
    }
    case "tables":
    case "other": {
      const type = otherTypes.get(setting.key)
      if (type === undefined) throw new Error(`The setting ${setting.key} needs an entry in otherTypes.`)
      return type
    }
  }
}

const comment = (explanation: string | undefined, shape?: ValueShape): Lines =>
  explanation === undefined
    ? []
    : [`/** ${paragraphsOf(explanation, shape).join(" ").replace(/ +/g, " ").replaceAll("*/", "*\\/")} */`]

/** `open` and `close` stand around the braces of the table. */
const table = (key: string, members: Lines, [open, close] = ["", ""]): Lines => [
  `readonly ${key}?: ${open}{`,
  ...members.map((line) => `  ${line}`),
  `}${close} | undefined`
]

const membersOf = (fields: Fields): Lines =>
  Object.values(fields).flatMap((one) => [
    ...comment(one.explanation, one.codec.shape),
    ...one.fields === undefined
      ? [`readonly ${one.key}?: ${valueType(one)} | undefined`]
      : table(one.key, membersOf(one.fields), ["ReadonlyArray<", ">"])
  ])

const sectionMembers = (name: string, { fields }: Section): Lines => {
  if (name === "zones") return Object.entries(zoneTables).flatMap(([key, inZone]) => table(key, membersOf(inZone)))
  return [...membersOf(fields), ...name === "plugin_settings" ? ["readonly [key: string]: unknown"] : []]
}

export const settingsTypes = (): Lines => [
  "// deno-fmt-ignore-file",
  "// The settings as types. Do not edit: `make settings` writes this file from src/config/sections/.",
  "",
  "/** Tables whose names you choose, such as `[listeners.NAME]`. */",
  "type Named<Table> = { readonly [name: string]: Table | undefined }",
  "",
  "/** The tables and keys of the settings file. docs/reference/library.md lists the defaults that differ in the library. */",
  "export interface BrokerSettings {",
  ...Object.entries(catalog.sections).flatMap(([name, section]) => [
    ...comment(section.explanation),
    ...table(name, sectionMembers(name, section), section.example === undefined ? ["", ""] : ["Named<", ">"])
  ]).map((line) => `  ${line}`),
  "}"
]
