// Decodes the bytes of a text file: UTF-8 with or without a byte-order mark, or UTF-16 with one, with any line ends.
// Pure.
// A text is decoded correctly or not at all. A misread name in a deny rule would admit its client.
import { Result } from "effect"
import { InputError } from "../std/InputError.ts"
import { binaryToPem, Locked, lockedKeyIn, textToPem } from "./toPem.ts"

export interface CharsetError {
  readonly line: number
  readonly message: string
}

const unmarkedUtf16 = "not text in UTF-8. It is probably UTF-16 without a byte-order mark; save it as UTF-8."

/** In the result every line ends in "\n". */
export const decodeText = (bytes: Uint8Array): Result.Result<string, CharsetError> => {
  const form = binaryForm(bytes)
  if (form !== undefined) return Result.fail({ line: 1, message: form })
  const text = isUtf16(bytes) ? decodeUtf16(bytes) : decodeUtf8(bytes)
  // UTF-16 with a letter such as "ü" is invalid as UTF-8. Its first characters show that it is not Windows-1252.
  const isUnmarked = !isUtf16(bytes) && [0, 1].some((at) => bytes[at] === 0 && bytes[at + 2] === 0)
  if (Result.isFailure(text)) return isUnmarked ? Result.fail({ line: 1, message: unmarkedUtf16 }) : text
  const nul = text.success.indexOf("\0")
  return nul === -1 ? Result.succeed(text.success.replace(/\r\n?/g, "\n")) : Result.fail({
    line: text.success.slice(0, nul).split(/\r\n?|\n/).length,
    message: bytes[nul + 2] === 0 || nul === 0 ? unmarkedUtf16 : "a NUL character. Remove it."
  })
}

/** Without the passphrase, or with a wrong one, the error has `isLocked`. */
export interface PemError extends CharsetError {
  readonly isLocked?: boolean
}

const asResult = (pem: string | InputError): Result.Result<string, PemError> =>
  pem instanceof InputError
    ? Result.fail({ line: 1, message: pem.reason, isLocked: pem instanceof Locked })
    : Result.succeed(pem)

/**
 * For certificates, keys and CRLs in each format of toPem.ts. The text outside of PEM blocks is a comment in any
 * encoding, and the blocks themselves are ASCII.
 */
export const decodePem = (bytes: Uint8Array, passphrase?: string): Result.Result<string, PemError> => {
  const binary = binaryToPem(bytes, passphrase)
  if (binary !== undefined) return asResult(binary)
  return Result.orElse(decodeText(bytes), (error) => {
    const text = Buffer.from(bytes).toString("latin1")
    return text.includes("-----BEGIN ") ? Result.succeed(text.replace(/\r\n?/g, "\n")) : Result.fail(error)
  }).pipe(Result.flatMap((text) => asResult(textToPem(text, passphrase))))
}

/** Like `decodePem`, for a file whose private key is needed. It may have certificates too. */
export const decodeKey = (bytes: Uint8Array, passphrase?: string): Result.Result<string, PemError> =>
  Result.flatMap(decodePem(bytes, passphrase), (text) => asResult(lockedKeyIn(text) ?? text))

/**
 * Excel saves "CSV" in Windows-1252 in western countries. Returns undefined unless the bytes look like that. It is a
 * guess, so the caller has to tell the user.
 */
export const decodeWindows1252 = (bytes: Uint8Array): string | undefined => {
  if (binaryForm(bytes) !== undefined || bytes.includes(0) || likelyEncoding(bytes) !== windows1252) return undefined
  // Some of its letters in UTF-8 show that the file mixes both.
  if (/[\xc3][\x80-\xbf]|^\xef\xbb\xbf/.test(Buffer.from(bytes).toString("latin1"))) return undefined
  return new TextDecoder("windows-1252").decode(bytes).replace(/\r\n?/g, "\n")
}

const windows1252 = "Windows-1252 (ANSI, Latin-1)"

const startsWith = (bytes: Uint8Array, ...begin: ReadonlyArray<number>): boolean =>
  begin.every((byte, index) => bytes[index] === byte)

const isUtf16 = (bytes: Uint8Array): boolean => startsWith(bytes, 0xff, 0xfe) || startsWith(bytes, 0xfe, 0xff)

const binaryForm = (bytes: Uint8Array): string | undefined =>
  startsWith(bytes, 0xff, 0xfe, 0, 0) || startsWith(bytes, 0, 0, 0xfe, 0xff)
    ? "UTF-32. Save it as UTF-8."
    : startsWith(bytes, 0x50, 0x4b, 3, 4)
    ? "a ZIP archive or an office document, not text. Save it as plain text in UTF-8."
    : startsWith(bytes, 0x7b, 0x5c, 0x72, 0x74, 0x66) // {\rtf
    ? "an RTF document. Save it as plain text in UTF-8."
    : startsWith(bytes, 0x1f, 0x8b)
    ? "a gzip archive. Unpack it first."
    : startsWith(bytes, 0x30, 0x82)
    ? "binary data, probably a certificate or key in DER."
    : undefined

const strict = { fatal: true }

const decodeUtf16 = (bytes: Uint8Array): Result.Result<string, CharsetError> => {
  const units = Buffer.from(bytes.subarray(2)) // a copy
  if (units.length % 2 === 1) {
    return Result.fail({ line: 1, message: "UTF-16, but half a character is missing at the end." })
  }
  if (bytes[0] === 0xfe) units.swap16()
  return Result.try({
    try: () => new TextDecoder("utf-16le", strict).decode(units),
    catch: () => ({ line: 1, message: "damaged UTF-16. Save it as UTF-8." })
  })
}

const decodeUtf8 = (bytes: Uint8Array): Result.Result<string, CharsetError> => {
  const decoder = new TextDecoder("utf-8", strict)
  return Result.try({ try: () => decoder.decode(bytes), catch: () => errorIn(bytes, decoder) })
}

/**
 * In UTF-8 a line end is never part of a longer character. So the first line that cannot be decoded alone has the
 * error.
 */
const errorIn = (bytes: Uint8Array, decoder: TextDecoder): CharsetError => {
  let start = 0
  for (let line = 1;; line++) {
    let end = start
    while (end < bytes.length && bytes[end] !== 0x0a && bytes[end] !== 0x0d) end++
    const content = bytes.subarray(start, end)
    if (end >= bytes.length || Result.isFailure(Result.try(() => decoder.decode(content)))) {
      return { line, message: `not in UTF-8. It is probably ${likelyEncoding(bytes)}; save it as UTF-8.` }
    }
    start = bytes[end] === 0x0d && bytes[end + 1] === 0x0a ? end + 2 : end + 1
  }
}

/**
 * Guesses the encoding from the bytes above ASCII. In Windows-1252, accented letters are 0xC0 and above and stand
 * between ASCII letters. In other scripts such letters follow one another. In DOS code pages they are below 0xA8.
 */
const likelyEncoding = (bytes: Uint8Array): string => {
  let [letters, low, rows] = [0, 0, 0]
  for (const [index, byte] of bytes.entries()) {
    if (byte < 0x80) continue
    letters++
    if (byte < 0xa8) low++
    if ((bytes[index + 1] ?? 0) >= 0x80) rows++
  }
  return rows * 2 > letters
    ? "a code page of Windows for another script (such as 1251 or 936)"
    : low * 2 > letters
    ? "a code page of DOS or the old Mac"
    : windows1252
}
