// Reads the variables `EMQX_…`, with which most containers of EMQX are configured. Plain code without I/O.
import { emqxReleaseOf } from "../../../../config/otherBrokers.ts"
import { type FlatSetting, flatSetting } from "../flatSettings.ts"
import { HoconError, type HoconTable, nestedTable, parseHocon } from "./parseHocon.ts"

export interface Variable {
  readonly file: string
  readonly line: number
  readonly name: string
  readonly value: string
}

export interface Assignment extends Variable {
  /** True for a value in single quotes, in which Compose fills in no variables. */
  readonly isLiteral: boolean
}

/** Stands for a value that only the container's environment has. No setting accepts it. */
export const unknownValue = (name: string): string => `\${${name}}`

const assignment =
  /^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*(?:$|[=:][ \t]*(?:(?:'([^']*)'|"((?:[^"\\]|\\.)*)")[ \t]*(?:#.*)?$|(.*)))|^[^#\n]*EMQX_.*/gm

/** Reads `NAME=value`. A value in quotes may have several lines. A damaged line gets the name "EMQX_". */
export const parseEnvFile = (file: string, text: string): ReadonlyArray<Assignment> =>
  [...text.matchAll(assignment)].map(({ 1: name = "EMQX_", 2: single, 3: double, 4: plain, index }) => ({
    file,
    line: text.slice(0, index).split("\n").length,
    name,
    isLiteral: single !== undefined,
    value: single ?? double?.replace(/\\(["\\])/g, "$1") ?? plain?.replace(/\s#.*/, "").trim() ?? unknownValue(name)
  }))

/** The last value of a name counts. A table comes before its parts, as in EMQX. */
const settingsOf = (variables: ReadonlyArray<Variable>) =>
  [...new Map(variables.filter(({ name }) => name.startsWith("EMQX_")).map((one) => [one.name, one])).values()]
    .map((one) => ({ ...one, key: one.name.slice("EMQX_".length).toLowerCase().replaceAll("__", ".") }))
    .toSorted((a, b) => a.key.localeCompare(b.key, "en", { numeric: true }))

export const releaseOfVariables = (variables: ReadonlyArray<Variable>): number | undefined =>
  emqxReleaseOf(settingsOf(variables).map(({ key }) => `${key} = x`).join("\n"))

/** For EMQX 4. */
export const variablesAsLines = (variables: ReadonlyArray<Variable>): ReadonlyArray<FlatSetting> =>
  settingsOf(variables).map(({ file, key, line, value }) =>
    flatSetting(`${file}:${line}`, key, value.replace(/^"(.*)"$/, "$1"))
  )

/** For EMQX 5, which reads a value as HOCON, or else as a text. */
export const variablesAsTables = (variables: ReadonlyArray<Variable>, etc: string): ReadonlyArray<HoconTable> =>
  settingsOf(variables).map(({ file, key, line, value }) => {
    const [location, text] = [`${file}:${line}`, value.trim().replaceAll("${EMQX_ETC_DIR}", () => etc)]
    const parsed = /^["[{]/.test(text) ? parseHocon(file, `${"\n".repeat(line - 1)}value = ${text}`) : undefined
    const read = parsed instanceof HoconError || parsed?.entries.size !== 1 ? undefined : parsed.entries.get("value")
    return nestedTable(location, key.split("."), read ?? { _tag: "Text", location, text })
  })
