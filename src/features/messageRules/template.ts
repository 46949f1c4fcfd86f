// Templates of message rules, such as "INSERT INTO t VALUES (${temp})": text with placeholders for parts of a result. The
// sinks decide how a value is written, because a statement, a line and a URL need different forms. Pure.
import { Data, Result } from "effect"
import { splitTemplate } from "../../base/std/template.ts"
import {
  bytesOf,
  decodedName,
  jsonOf,
  parseJson,
  partOf,
  type Step,
  textOf,
  type Value,
  type ValueMap
} from "./sql/Value.ts"

export interface Template {
  /** The texts before, between and after the placeholders. There is one text more than there are paths. */
  readonly texts: ReadonlyArray<string>
  readonly paths: ReadonlyArray<ReadonlyArray<Step>>
}

export class TemplateInvalid extends Data.TaggedError("TemplateInvalid")<{ readonly message: string }> {}

export type Parsed<A> = Result.Result<A, TemplateInvalid>

export const invalidTemplate = (message: string): Parsed<never> => Result.fail(new TemplateInvalid({ message }))

/** `${.}` is the whole result. */
const placeholder = /(\$\{[^{}]*\})/

/** A key, in quotes or not, and the indexes after it. */
const step = /\s*(?:"([^"]*)"|'([^']*)'|([^[\].]+))((?:\[-?\d+\])*)\s*(?:\.(?!$)|$)/y

/** As in EMQX, a path may begin with a dot. */
const stepsOf = (path: string): ReadonlyArray<Step> | undefined => {
  if (path === "." || path === "") return path === "." ? [] : undefined
  const steps: Array<Step> = []
  for (step.lastIndex = path.startsWith(".") ? 1 : 0; step.lastIndex < path.length;) {
    const found = step.exec(path)
    if (found === null) return undefined
    const [, double, single, bare = "", indexes = ""] = found
    steps.push(double ?? single ?? bare.trim(), ...[...indexes.matchAll(/-?\d+/g)].map(([number]) => Number(number)))
  }
  return steps
}

export const parseTemplate = (text: string): Parsed<Template> => {
  const { placeholders, texts } = splitTemplate(text, placeholder)
  const paths: Array<ReadonlyArray<Step>> = []
  for (const written of placeholders) {
    const steps = stepsOf(written.slice(2, -1))
    if (steps === undefined) {
      return invalidTemplate(`${written} is not a placeholder, expected a name, as in \${payload.temp}`)
    }
    paths.push(steps)
  }
  return Result.succeed({ texts, paths })
}

/** The last texts that were read as JSON, the newest first. A template often reads several parts of one text. */
const recent: Array<{ readonly text: string; readonly value: Value | undefined }> = []
const maxRecent = 4

const read = (text: string): Value | undefined => {
  const known = recent.find((one) => one.text === text)
  if (known !== undefined) return known.value
  const value = /^\s*[[{"]/.test(text) ? parseJson(text) : undefined
  // The texts are forgotten after this turn, so a large payload does not stay in memory.
  if (recent.length === 0) queueMicrotask(() => recent.length = 0)
  recent.unshift({ text, value })
  recent.length = Math.min(recent.length, maxRecent)
  return value
}

/** Null if the result has no such part. A text along the path, such as the payload, is read as JSON. */
export const valueAt = (result: ValueMap, path: ReadonlyArray<Step>): Value => {
  const decoded = path.length > 1 ? partOf(result, decodedName(path[0] ?? "")) : undefined
  let found: Value | undefined = decoded === undefined ? result : decoded
  for (const one of decoded === undefined ? path : path.slice(1)) {
    while (typeof found === "string") found = read(found)
    found = partOf(found, one)
  }
  return found ?? null
}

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

export const inJson = (value: Value, isInString: boolean): string =>
  isInString ? JSON.stringify(textOf(value)).slice(1, -1) : jsonOf(value)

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
    return inJson(value, quotes % 2 === 1)
  })
}

/** Like `filledText`, but bytes stay as they are. Only JSON has them in base64, because it cannot hold bytes. */
export const filledBytes = (template: Template, result: ValueMap): Buffer => {
  if (isJsonTemplate(template)) return Buffer.from(filledText(template, result))
  const { paths, texts } = template
  return Buffer.concat(texts.flatMap((text, index) => {
    const path = paths[index]
    return path === undefined ? [bytesOf(text)] : [bytesOf(text), bytesOf(valueAt(result, path))]
  }))
}
