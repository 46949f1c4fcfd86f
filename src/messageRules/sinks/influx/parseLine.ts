// Reads the template of InfluxDB's line protocol: `temps,client=${clientid} value=${temp} ${time}`. Pure.
import { Result } from "effect"
import { invalidTemplate, type Parsed, parseTemplate, type Template } from "../../template.ts"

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

const pairOf = (text: string, isField: boolean): Parsed<Pair> => {
  const [key = "", ...rest] = split(text, "=")
  const value = rest.join("=")
  if (key === "" || value === "") return invalidTemplate(`${JSON.stringify(text)} is not a pair: ${example}`)
  const isText = isField && /^".*"$/s.test(value)
  const isInteger = isField && /^\$\{[^{}]*\}[iu]$/.test(value)
  const form: Pair["form"] = isText ? "text" : !isInteger ? "value" : value.endsWith("i") ? "integer" : "unsigned"
  const inner = isText ? value.slice(1, -1) : isInteger ? value.slice(0, -1) : value
  return Result.all({ key: parseTemplate(key), value: parseTemplate(inner), form: Result.succeed(form) })
}

export const parseLine = (template: string): Parsed<LineTemplate> => {
  const [head = "", fieldPart = "", time, ...more] = split(template.trim(), " ").filter((part) => part !== "")
  const [name = "", ...tagParts] = split(head, ",")
  if (name === "" || fieldPart === "" || more.length > 0) return invalidTemplate(example)
  return Result.all({
    measurement: parseTemplate(name),
    time: time === undefined ? Result.succeed(undefined) : parseTemplate(time),
    tags: Result.all(tagParts.map((part) => pairOf(part, false))),
    fields: Result.all(split(fieldPart, ",").map((part) => pairOf(part, true)))
  })
}
