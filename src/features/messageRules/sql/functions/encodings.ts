// The functions of message rules that encode, hash and compress.
import { createHash } from "node:crypto"
import { deflateRawSync, deflateSync, gunzipSync, gzipSync, inflateRawSync, inflateSync } from "node:zlib"
import { RuleLimit } from "../Budget.ts"
import { textOrBytes } from "../Value.ts"
import { jsonText } from "./binary.ts"
import { bits } from "./bits.ts"
import { define, type Functions, type MaybeValue, ofAny, optional } from "./define.ts"
import { anything, bytes, oneOf, text } from "./parameters.ts"

const hashing = (algorithm: string) =>
  define([bytes], ([buffer], { budget }) => {
    budget.spend(500 + buffer.length)
    return createHash(algorithm).update(buffer).digest("hex")
  })

/** Setting up zlib takes about this many steps. */
export const zlibSteps = 10_000

/** The usual level takes too long for some data, so more bytes than this get the fastest. */
const maxAtUsualLevel = 64 * 1024

const compressing = (compress: (buffer: Buffer, options: { level: number }) => Buffer) =>
  define([bytes], ([buffer], { budget }) => {
    const isSmall = buffer.length <= maxAtUsualLevel
    budget.spend(zlibSteps + buffer.length * (isSmall ? 40 : 12))
    return textOrBytes(compress(buffer, { level: isSmall ? 6 : 1 }))
  })

const maxDecompressedBytes = 64 * 1024 * 1024
const inflateSteps = 2
/** A rule may work on decompressed data as much as on a message of that size, up to this size. */
const maxCreditedBytes = 1024 * 1024
const creditedSteps = 32

const decompressing = (decompress: (buffer: Buffer, options: { maxOutputLength: number }) => Buffer) =>
  define([bytes], ([buffer], { budget }) => {
    budget.spend(zlibSteps + buffer.length * inflateSteps)
    const maxOutputLength = Math.max(1, Math.min(maxDecompressedBytes, Math.floor(budget.left / (inflateSteps + 1))))
    let result: Buffer
    try {
      result = decompress(buffer, { maxOutputLength })
    } catch (error) {
      if (error instanceof RangeError) {
        throw new RuleLimit(`the data decompresses to more than ${maxOutputLength} bytes`)
      }
      // Damaged data may have been decompressed up to its checksum. A byte of it makes at most 1,032.
      budget.spend(Math.min(maxOutputLength, buffer.length * 1032) * inflateSteps)
      return undefined
    }
    const deserved = Math.min(result.length, maxCreditedBytes) * creditedSteps
    budget.allow(Math.max(0, deserved - budget.left - budget.spent))
    budget.spend(result.length * inflateSteps)
    return textOrBytes(result)
  })

const base64Option = optional(oneOf("urlsafe", "no_padding"), null)

/** Takes both alphabets. The runtime would skip any other character, and so make bytes of every text. */
const fromBase64 = (string: string, isUnpadded: boolean): MaybeValue => {
  const compact = string.replace(/[\t\n\r ]+/g, "")
  const padding = compact.endsWith("==") ? 2 : compact.endsWith("=") ? 1 : 0
  const digits = compact.slice(0, compact.length - padding)
  if (/[^\w+/-]/.test(digits) || (padding > 0 && compact.length % 4 !== 0)) return undefined
  const buffer = Buffer.from(digits, "base64")
  const rest = compact.length % 4
  if (rest === 0 || (isUnpadded && rest > 1)) return textOrBytes(buffer)
  // Without its padding, only the end shows that the text is complete.
  const end = digits.slice(-rest).replaceAll("+", "-").replaceAll("/", "_")
  return Buffer.from(end, "base64url").toString("base64url") === end ? textOrBytes(buffer) : undefined
}

export const encodingFunctions: Functions = {
  json_decode: define([anything], ([value], scope) => {
    const decoded = scope.structured(value)
    if (decoded === null) return typeof value === "string" && /^\s*null\s*$/.test(value) ? null : undefined
    return decoded instanceof Uint8Array ? undefined : decoded
  }),
  json_encode: ofAny(1, 1, ([value], { budget }) => jsonText(value === undefined ? "undefined" : value, budget)),
  base64_encode: define([bytes, base64Option, base64Option], ([buffer, ...options]) => {
    const digits = buffer.toString(options.includes("urlsafe") ? "base64url" : "base64")
    const length = options.includes("no_padding") ? Math.ceil(buffer.length * 4 / 3) : Math.ceil(buffer.length / 3) * 4
    return digits.padEnd(length, "=").slice(0, length)
  }),
  base64_decode: define([text, base64Option, base64Option], ([string, ...options], { budget }) => {
    budget.spend(string.length * 4)
    return fromBase64(string, options.includes("no_padding"))
  }),
  bin2hexstr: define(
    [bits, optional(text, "")],
    ([{ buffer, padding }, prefix]) => prefix + buffer.toString("hex").toUpperCase().slice(padding >> 2)
  ),
  hexstr2bin: define([text, optional(text, "")], ([string, prefix]) => {
    const digits = string.slice(prefix.length)
    if (!string.startsWith(prefix) || /[^\dA-Fa-f]/.test(digits)) return undefined
    return textOrBytes(Buffer.from(digits.length % 2 === 0 ? digits : `0${digits}`, "hex"))
  }),
  md5: hashing("md5"),
  sha: hashing("sha1"),
  sha256: hashing("sha256"),
  gzip: compressing(gzipSync),
  gunzip: decompressing(gunzipSync),
  zip: compressing(deflateRawSync),
  unzip: decompressing(inflateRawSync),
  zip_compress: compressing(deflateSync),
  zip_uncompress: decompressing(inflateSync)
}
