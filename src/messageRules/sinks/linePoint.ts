// The template of InfluxDB's line protocol: `temps,client=${clientid} value=${temp} ${timestamp}`. Each value is
// escaped for its position, so commas, spaces, quotes and line ends of a user stay a part of the value. Numbers become
// floats unless the template says `i`, because a series that begins with 20 refuses 20.5 later. Pure.
import type { ValueMap } from "../sql/Value.ts"
import { numberOf, textOf, type Value } from "../sql/Value.ts"
import { filled, parseTemplate, type Template, valueAt } from "../template.ts"

interface Pair {
  readonly key: Template
  readonly value: Template
  /** For fields. */
  readonly form: "text" | "integer" | "value"
}

export interface LineTemplate {
  readonly measurement: Template
  readonly tags: ReadonlyArray<Pair>
  readonly fields: ReadonlyArray<Pair>
  readonly time: Template | undefined
}

/** Splits at `separator`, but not within a placeholder, quotes, or after a backslash. */
const split = (text: string, separator: string): ReadonlyArray<string> => {
  const parts = [""]
  let isQuoted = false
  for (let at = 0; at < text.length; at++) {
    const character = text[at] ?? ""
    if (character === "$" && text[at + 1] === "{") {
      const end = text.indexOf("}", at)
      const whole = end < 0 ? text.slice(at) : text.slice(at, end + 1)
      parts.push((parts.pop() ?? "") + whole)
      at += whole.length - 1
    } else if (character === "\\") parts.push((parts.pop() ?? "") + character + (text[++at] ?? ""))
    else if (character === separator && !isQuoted) parts.push("")
    else {
      if (character === `"`) isQuoted = !isQuoted
      parts.push((parts.pop() ?? "") + character)
    }
  }
  return parts
}

const example = "expected a line as in temps,client=${clientid} value=${temp}"

const pairOf = (text: string, isField: boolean): Pair | string => {
  const [key = "", ...rest] = split(text, "=")
  const given = rest.join("=")
  if (key === "" || given === "") return `${JSON.stringify(text)} is not a pair: ${example}`
  const isText = isField && /^".*"$/s.test(given)
  const isInteger = isField && /^\$\{[^{}]*\}i$/.test(given)
  const parsed = [
    parseTemplate(key),
    parseTemplate(isText ? given.slice(1, -1) : isInteger ? given.slice(0, -1) : given)
  ]
  const [parsedKey, value] = parsed
  if (typeof parsedKey !== "object" || typeof value !== "object") {
    return String(parsed.find((one) => typeof one === "string"))
  }
  return { key: parsedKey, value, form: isText ? "text" : isInteger ? "integer" : "value" }
}

/** Returns an error text if the template has a fault. */
export const parseLine = (template: string): LineTemplate | string => {
  const [head = "", fieldPart = "", time, ...more] = split(template.trim(), " ").filter((part) => part !== "")
  const [name = "", ...tagParts] = split(head, ",")
  if (name === "" || fieldPart === "" || more.length > 0) return example
  const measurement = parseTemplate(name)
  const when = time === undefined ? undefined : parseTemplate(time)
  const tags = tagParts.map((part) => pairOf(part, false))
  const fields = split(fieldPart, ",").map((part) => pairOf(part, true))
  const fault = [measurement, when, ...tags, ...fields].find((one) => typeof one === "string")
  if (typeof fault === "string") return fault
  return { measurement, tags, fields, time: when } as LineTemplate // no part is a text
}

/** Receivers disagree about backslashes before a separator, so such backslashes are left out. */
const escaped = (value: Value): string =>
  textOf(value).replace(/[\r\n]+/g, " ").replace(/(?<!\\)\\+(?=[,= ]|$)/g, "").replace(/[,= ]/g, "\\$&")

/** Some receivers end a line at each line break, even within quotes. */
const quoted = (text: string): string =>
  `"${text.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r")}"`

const isMissing = ({ paths }: Template, result: ValueMap): boolean =>
  paths.some((path) => {
    const value = valueAt(result, path)
    return value === null || value === ""
  })

/** Undefined: the value cannot be written, so the field is left out. */
const fieldValue = ({ form, value }: Pair, result: ValueMap): string | undefined => {
  if (form === "text") return quoted(filled(value, result, textOf))
  const [path] = value.paths
  const isOnlyValue = value.paths.length === 1 && value.texts.every((text) => text === "")
  if (path === undefined) return value.texts[0]
  if (!isOnlyValue) return quoted(filled(value, result, textOf))
  const found = valueAt(result, path)
  if (found === null) return undefined
  if (form === "integer") {
    const number = numberOf(found)
    return number === undefined ? undefined : `${Math.trunc(number)}i`
  }
  if (typeof found === "number" || typeof found === "boolean") return String(found)
  return quoted(textOf(found))
}

/** Undefined: the measurement or all fields are missing, so there is nothing to write. */
export const lineFor = ({ fields, measurement, tags, time }: LineTemplate, result: ValueMap): string | undefined => {
  const written = fields.flatMap((pair) => {
    const value = fieldValue(pair, result)
    return value === undefined ? [] : [`${filled(pair.key, result, escaped)}=${value}`]
  })
  const name = filled(measurement, result, escaped)
  // A line that begins with # is a comment.
  if (written.length === 0 || /^\s*(?:#|$)/.test(name)) return undefined
  const named = tags.filter(({ value }) => !isMissing(value, result))
    .map(({ key, value }) => `,${filled(key, result, escaped)}=${filled(value, result, escaped)}`)
  const at = time === undefined || isMissing(time, result)
    ? ""
    : ` ${filled(time, result, (value) => String(Math.round(numberOf(value) ?? 0)))}`
  return `${name}${named.join("")} ${written.join(",")}${at}`
}
