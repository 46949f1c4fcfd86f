// Reads a number as people write it, such as "+01.5".
import { exactNumber, type JsonNumber } from "./Json.ts"

const numericText = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(e[+-]?\d+)?$/i

/** Keeps all digits. Returns undefined if the text is not a number. */
export const numberInText = (text: string): JsonNumber | undefined => {
  const parts = numericText.exec(text.trim())
  if (parts === null) return undefined
  const [, sign, whole = "", fraction = "", exponent = ""] = parts
  const digits = whole.replace(/^0+/, "") || "0"
  return exactNumber(`${sign === "-" ? "-" : ""}${digits}${fraction === "" ? "" : "."}${fraction}${exponent}`)
}
