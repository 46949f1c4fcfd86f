// Writes a change of settings as TOML and as a command. Pure. Neither text has a password or the value of a header.
import { getOrInsert } from "../../base/std/collections.ts"
import { commandText, invisible } from "../format/names.ts"
import { type Basis, type Change, findSetting, hidden, isPassword, type Value } from "./draft.ts"

const withoutSecrets = (text: string): string =>
  text.replace(/(:\/\/[^/:@]*):.*@/, `$1:${hidden}@`)
    .replace(/([?&][^=&]*(?:key|pass|secret|sig|token)[^=&]*=)[^&]*/gi, `$1${hidden}`)
    .replace(/^([\w-]+):(?!\/\/|\d+$).*/s, `$1: ${hidden}`)

const shownValue = (tables: Basis["tables"], key: string, value: Value): Value => {
  const declaration = findSetting(tables, key)?.declaration
  if (!declaration?.secret || value === "") return value
  if (isPassword(declaration)) return hidden
  const shown = (one: Value) => typeof one === "string" ? withoutSecrets(one) : one
  return Array.isArray(value) ? value.map(shown) : shown(value)
}

export const hasSecret = (tables: Basis["tables"], key: string, value: Value): boolean =>
  JSON.stringify(shownValue(tables, key, value)).includes(hidden)

const escaped = (character: string): string =>
  `\\U${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(8, "0")}`

/** SQL has quotes and line breaks, and is easier to read without escapes. */
const tomlString = (text: string): string => {
  const isLiteral = /["\n]/.test(text) && !text.includes("'''") && text.replaceAll("\n", "").search(invisible) < 0
  if (!isLiteral) return JSON.stringify(text).replace(invisible, escaped)
  return text.includes("\n") ? `'''\n${text}'''` : text.includes("'") ? `'''${text}'''` : `'${text}'`
}

export const tomlValue = (value: Value): string => {
  if (typeof value === "string") return tomlString(value)
  if (Array.isArray(value)) return `[${value.map(tomlValue).join(", ")}]`
  if (typeof value !== "object" || value === null) return String(value)
  return `{ ${Object.entries(value).map(([key, inner]) => `${key} = ${tomlValue(inner)}`).join(", ")} }`
}

export const tomlOf = (tables: Basis["tables"], { set, unset }: Change): string => {
  const byTable = new Map<string, Array<string>>()
  const add = (key: string, line: (name: string) => string) => {
    const dot = key.lastIndexOf(".")
    getOrInsert(byTable, key.slice(0, dot), () => []).push(line(key.slice(dot + 1)))
  }
  for (const [key, value] of Object.entries(set)) {
    add(key, (name) => `${name} = ${tomlValue(shownValue(tables, key, value))}`)
  }
  for (const key of unset) add(key, (name) => `# remove ${name}`)
  return [...byTable].map(([table, lines]) => [`[${table}]`, ...lines].join("\n")).join("\n\n")
}

/** The command asks for each value that has a secret. */
export const commandOf = (tables: Basis["tables"], { set, unset }: Change): string => {
  const assignments = Object.entries(set).map(([key, value]) => {
    if (hasSecret(tables, key, value)) return commandText([`${key}=-`])
    return commandText([`${key}=${typeof value === "string" ? value : JSON.stringify(value)}`])
  })
  const lines = assignments.length === 0
    ? ["emqttd ctl config unset", ...unset.map((key) => commandText([key]))]
    : ["emqttd ctl config set", ...assignments, ...unset.map((key) => commandText(["--unset", key]))]
  return lines.join(lines.length > 2 ? " \\\n  " : " ")
}
