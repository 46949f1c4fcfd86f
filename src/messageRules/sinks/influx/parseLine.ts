// Reads the template of InfluxDB's line protocol: `temps,client=${clientid} value=${temp} ${time}`. Pure.
import { parseTemplate, type Template } from "../../template.ts"

export interface Pair {
  readonly key: Template
  readonly value: Template
  /** For fields. */
  readonly form: "text" | "integer" | "unsigned" | "value"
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
  const isInteger = isField && /^\$\{[^{}]*\}[iu]$/.test(given)
  const parsed = [
    parseTemplate(key),
    parseTemplate(isText ? given.slice(1, -1) : isInteger ? given.slice(0, -1) : given)
  ]
  const [parsedKey, value] = parsed
  if (typeof parsedKey !== "object" || typeof value !== "object") {
    return String(parsed.find((one) => typeof one === "string"))
  }
  return {
    key: parsedKey,
    value,
    form: isText ? "text" : !isInteger ? "value" : given.endsWith("i") ? "integer" : "unsigned"
  }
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
