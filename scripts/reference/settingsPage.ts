// Makes the list in docs/reference/settings.md from the declarations of the settings.
import { Schema } from "effect"
import { getOrInsert } from "../../src/base/std/collections.ts"
import type { Catalog } from "../../src/config/Catalog.ts"
import { commonTasks } from "../../src/config/settingsByTask.ts"
import { tomlValue } from "../../src/config/renderSettings.ts"
import type { ValueShape } from "../../src/config/settingCodecs.ts"
import { sectionOf, settingAt } from "../../src/config/stored/keys.ts"
import { isFileOnly, isLive, paragraphsOf, type Section, type Setting, summaryOf } from "../../src/config/table.ts"
import { code, type Lines, prose, table } from "./markdown.ts"

export const defaultOf = (one: Setting): string => tomlValue(Schema.encodeSync(one.codec.schema())(one.default))

export const declarationOf = (catalog: Catalog, key: string): Setting => {
  const one = settingAt(catalog, key)
  if (one === undefined) throw new Error(`${key} is marked as common, but it is not a setting.`)
  return one
}

/** Indented lines are examples. */
const explained = (explanation: string | undefined, shape?: ValueShape): Lines => {
  const text = explanation === undefined ? "" : paragraphsOf(explanation, shape).join("\n")
  return (text.match(/^ .*(?:\n .*)*|^\S.*/gm) ?? []).flatMap((block) =>
    block.startsWith(" ") ? ["```text", block.replaceAll(/^ {1,2}/gm, ""), "```", ""] : [prose(block), ""]
  )
}

/** `explainedAt` has the first setting with each text. Back ends share many of their keys. */
const settingLines = (parent: string, section: Section, one: Setting, explainedAt: Map<string, string>): Lines => {
  const name = `${parent}.${one.key}`
  const text = explained(one.explanation, one.codec.shape)
  const first = getOrInsert(explainedAt, [one.key, ...text].join("\n"), () => name)
  const facts = [
    one.fields !== undefined
      ? `A list of tables, each written as ${code(`[[${name}]]`)}.`
      : one.marks.includes("required")
      ? `Required. Example: ${code(defaultOf(one))}.`
      : `Default: ${code(defaultOf(one))}.`,
    ...(isLive(section, one) ? [] : ["Needs a restart."]),
    ...(one.marks.includes("uniform") ? ["Same on all nodes."] : []),
    ...(isFileOnly(section, one) ? ["Cannot be stored."] : [])
  ]
  return [
    `### ${name}`,
    "",
    facts.join(" "),
    "",
    ...first === name ? text : [`As [${code(first)}](#${first.toLowerCase().replaceAll(".", "")}).`, ""],
    ...Object.values(one.fields ?? {}).flatMap((inner) => settingLines(name, section, inner, explainedAt))
  ]
}

/** The explanations of these tables point to the keys of other tables. */
const withoutOwnKeys: ReadonlySet<string> = new Set(["http_listeners", "zones"])

const commonRow = (catalog: Catalog, key: string): Lines => {
  const one = declarationOf(catalog, key)
  const heading = sectionOf(catalog, key)?.example === undefined ? key : key.replace(/\.\w+\./, ".name.")
  return [`[${code(key)}](#${heading.replaceAll(".", "")})`, prose(summaryOf(one.explanation))]
}

const sectionLines = (sections: ReadonlyArray<readonly [string, Section]>): Lines => {
  const explainedAt = new Map<string, string>()
  return sections.flatMap(([name, section]) => [
    `## ${name}`,
    "",
    ...explained(section.explanation),
    ...Object.values(withoutOwnKeys.has(name) ? {} : section.fields)
      .flatMap((one) => settingLines(section.example === undefined ? name : `${name}.NAME`, section, one, explainedAt))
  ])
}

export const settingsPage = (catalog: Catalog, sections: ReadonlyArray<readonly [string, Section]>): Lines => [
  "## Common settings",
  "",
  ...commonTasks(catalog.declarations).flatMap(({ settings, title }) => [
    `### ${title}`,
    "",
    ...table(["setting", "meaning"], settings.map(({ key }) => commonRow(catalog, key)))
  ]),
  "## All settings",
  "",
  "The settings that are not listed above are advanced: change one when a guide, an alert or an error names it.",
  "",
  `Tables: ${sections.map(([name]) => `[${name}](#${name})`).join(", ")}.`,
  "",
  ...sectionLines(sections)
]
