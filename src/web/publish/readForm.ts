// Reads a form (application/x-www-form-urlencoded). Pure.
// A value keeps its bytes. URLSearchParams would replace those that are not UTF-8.
import { Buffer } from "node:buffer"

const [percent, plus, space] = [0x25, 0x2b, 0x20]

/** Returns the first value of each of these fields. The names consist of letters. */
export const readForm = (body: Buffer, names: ReadonlyArray<string>): ReadonlyMap<string, Buffer> => {
  const text = `&${body.toString("latin1")}&`
  return new Map(names.flatMap((name) => {
    const found = text.indexOf(`&${name}=`)
    const from = found + name.length + 2
    return found < 0 ? [] : [[name, decoded(text.slice(from, text.indexOf("&", from)))] as const]
  }))
}

const digitOf = (byte = 0): number => Number.parseInt(String.fromCharCode(byte), 16)

/** `text` has one character for each byte. A % without two digits stands for itself. */
const decoded = (text: string): Buffer => {
  const bytes = Buffer.from(text, "latin1")
  let length = 0
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] ?? 0
    const escaped = byte === percent ? digitOf(bytes[at + 1]) * 16 + digitOf(bytes[at + 2]) : Number.NaN
    if (Number.isNaN(escaped)) bytes[length++] = byte === plus ? space : byte
    else {
      bytes[length++] = escaped
      at += 2
    }
  }
  return bytes.subarray(0, length)
}
