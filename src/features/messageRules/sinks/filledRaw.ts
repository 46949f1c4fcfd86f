// Fills a template for a context without a syntax, such as an argument of Redis or a line of text. Pure.
import { bytesOf, textOf, type Value, type ValueMap } from "../sql/Value.ts"
import { filled, filledText, isJsonTemplate, type Template, valueAt } from "../template.ts"
import { wellFormed } from "./writeFitting.ts"

/** Throws Unfit. */
export const exactText = (value: Value): string => wellFormed(textOf(value))

/** Returns bytes only if a value is bytes. Throws Unfit. */
export const filledRaw = ({ paths, texts }: Template, fields: ValueMap): string | Buffer => {
  const pieces = texts.flatMap((text, index) => {
    const path = paths[index]
    if (path === undefined) return [text]
    const value = valueAt(fields, path)
    return [text, value instanceof Uint8Array ? value : exactText(value)]
  })
  return pieces.every((piece) => typeof piece === "string") ? pieces.join("") : Buffer.concat(pieces.map(bytesOf))
}

/** True if the template is one placeholder and nothing else. */
export const isOnlyValue = ({ paths, texts }: Template): boolean =>
  paths.length === 1 && texts.every((text) => text.trim() === "")

/** A line of text cannot have line breaks, so they become spaces. */
export const oneLine = (text: string): string => text.replace(/[\r\n]+/g, " ")

/** Returns the template's text with no escapes, or as JSON if it begins as JSON. */
export const plainOrJson = (template: Template, fields: ValueMap): string =>
  isJsonTemplate(template) ? filledText(template, fields) : filled(template, fields, exactText)
