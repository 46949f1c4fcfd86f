// Decides whether a column for text holds a value completely. Each function returns the text to send, or throws Unfit.
// Pure.
import { bytesOf, textOf, type Value } from "../../sql/Value.ts"
import { Unfit, wellFormed } from "../writeFitting.ts"

export const asText = (value: Value): string => {
  if (value instanceof Uint8Array) throw new Unfit("the bytes are not UTF-8, so they need a binary column")
  return wellFormed(textOf(value))
}

export const asBytes = (value: Value): Buffer => bytesOf(typeof value === "string" ? wellFormed(value) : value)

/** SQL counts code points. */
export const charactersIn = (text: string): number => text.length - (text.match(/[\ud800-\udbff]/g)?.length ?? 0)

/** Databases cut spaces at the end of a long text without an error. */
export const withCharacters = (text: string, most: number): string => {
  if (text.length <= most || (text.length <= 2 * most && charactersIn(text) <= most)) return text
  throw new Unfit("the text is too long")
}

export const withBytes = (text: string, most: number): string => {
  if (text.length * 3 <= most || Buffer.byteLength(text) <= most) return text
  throw new Unfit("the text is too long")
}

export const withoutSpaceAtEnd = (text: string): string => {
  if (text.endsWith(" ")) throw new Unfit("the spaces at the end of the text would be lost")
  return text
}
