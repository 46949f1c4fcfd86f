// Decodes the bytes of a text file: UTF-8, or UTF-16 with a byte-order mark, with any line ends. Pure.
// A text is decoded correctly or not at all, and no encoding is guessed. A misread name in a deny rule would admit its
// client, and a misread password would lock one out.
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js"
import { Result } from "effect"
import { isUtf8 } from "node:buffer"

export interface CharsetError {
  readonly line: number
  readonly message: string
}

/**
 * The algorithm "decode" of the WHATWG Encoding Standard, which writes U+FFFD for invalid bytes. Use it only where
 * these can do no harm, as in comments. `nul` replaces each NUL. In the result every line ends in "\n".
 */
export const decodeLossily = (bytes: Uint8Array, nul = "\0"): string =>
  legacyHookDecode(bytes).replaceAll("\0", nul).replace(/\r\n?/g, "\n")

const withNul = "a NUL character. The file is not text, or is UTF-16 without a byte-order mark. Save it as UTF-8."
const withInvalidBytes = "not in UTF-8. The file may be in Windows-1252 (ANSI) or another code page. Save it as UTF-8."

/** In the result every line ends in "\n". */
export const decodeText = (bytes: Uint8Array): Result.Result<string, CharsetError> => {
  const text = decodeLossily(bytes)
  const errorAt = (at: number, message: string) => Result.fail({ line: text.slice(0, at).split("\n").length, message })
  if (text.includes("\0")) return errorAt(text.indexOf("\0"), withNul)
  // TextEdit saves RTF by default, and its markup would become part of a secret.
  if (text.startsWith("{\\rtf")) return errorAt(0, "an RTF document. Save it as plain text in UTF-8.")
  // In valid UTF-8, a U+FFFD is part of the text.
  return text.includes("\ufffd") && !isUtf8(bytes)
    ? errorAt(text.indexOf("\ufffd"), withInvalidBytes)
    : Result.succeed(text)
}
