// Templates of message rules, such as "INSERT INTO t VALUES (${temp})": text with placeholders for parts of a result. The
// sinks decide how a value is written, because a statement, a line and a URL need different forms. Pure.
import { JsonMemo } from "./sql/Scope.ts"
import { jsonOf, partOf, type Step, textOf, type Value, type ValueMap } from "./sql/Value.ts"

export interface Template {
  /** The texts before, between and after the placeholders. There is one text more than there are paths. */
  readonly texts: ReadonlyArray<string>
  readonly paths: ReadonlyArray<ReadonlyArray<Step>>
}

/** `${.}` is the whole result. */
const placeholder = /\$\{([^{}]*)\}/g

const stepsOf = (path: string): ReadonlyArray<Step> | undefined => {
  if (path === "." || path === "") return path === "." ? [] : undefined
  const steps: Array<Step> = []
  for (const part of path.split(".")) {
    const found = /^([^[\]]+)((?:\[-?\d+\])*)$/.exec(part.trim())
    if (found === null) return undefined
    steps.push(found[1] ?? "", ...[...(found[2] ?? "").matchAll(/-?\d+/g)].map(([number]) => Number(number)))
  }
  return steps
}

/** Returns an error text if the template has a fault. */
export const parseTemplate = (text: string): Template | string => {
  const texts: Array<string> = []
  const paths: Array<ReadonlyArray<Step>> = []
  let at = 0
  for (const match of text.matchAll(placeholder)) {
    const steps = stepsOf(match[1] ?? "")
    if (steps === undefined) return `${match[0]} is not a placeholder, expected a name, as in \${payload.temp}`
    texts.push(text.slice(at, match.index))
    paths.push(steps)
    at = match.index + match[0].length
  }
  texts.push(text.slice(at))
  return { texts, paths }
}

const json = new JsonMemo()

/** Null if the result has no such part. A text along the path, such as the payload, is read as JSON. */
export const valueAt = (result: ValueMap, path: ReadonlyArray<Step>): Value =>
  path.reduce<Value>((value, step) => partOf(typeof value === "string" ? json.read(value) : value, step), result)

/** Each value is written by `write`, which has to escape it for its context. `index` counts the placeholders from 0. */
export const filled = (
  { paths, texts }: Template,
  result: ValueMap,
  write: (value: Value, index: number) => string
): string =>
  texts.map((text, index) => {
    const path = paths[index]
    return path === undefined ? text : text + write(valueAt(result, path), index)
  }).join("")

export const isJsonTemplate = ({ texts: [first = ""] }: Template): boolean => /^\s*[[{]/.test(first)

const quotesIn = (text: string): number => text.match(/\\.|"/g)?.filter((found) => found === `"`).length ?? 0

/**
 * Fills a template for a line, a body or a payload. If the template begins as JSON, each value is written as JSON.
 * Within quotes, as in `"at ${place}"`, the value becomes a part of that string.
 */
export const filledText = (template: Template, result: ValueMap): string => {
  if (!isJsonTemplate(template)) return filled(template, result, textOf)
  let quotes = 0
  return filled(template, result, (value, index) => {
    quotes += quotesIn(template.texts[index] ?? "")
    return quotes % 2 === 0 ? jsonOf(value) : JSON.stringify(textOf(value)).slice(1, -1)
  })
}
