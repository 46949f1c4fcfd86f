// Guesses what the bytes of a payload are, and compares two payloads.
import { tryOr } from "../../base/std/errors.ts"
import type { DecodedPayload } from "../../manage/retained/api.ts"
import type { SparkplugPayload, ValuesByName } from "../../mqtt/sparkplug/decodeSparkplug.ts"

type Guessed =
  | { readonly kind: "empty" | "text" | "number" | "binary"; readonly text: string }
  | { readonly kind: "json"; readonly text: string; readonly value: object }
  | { readonly kind: "image"; readonly text: string; readonly type: string }

/**
 * A binary format is not guessed: its topic tells it. `format` names the one that the broker has decoded, and `notAs`
 * says why a payload on such a topic is something else.
 */
export type Content =
  | Guessed & { readonly format?: string; readonly notAs?: { readonly format: string; readonly error: string } }
  | {
    readonly kind: "sparkplug"
    readonly text: string
    readonly value: ValuesByName
    readonly payload: SparkplugPayload
  }

const latin1 = (bytes: Uint8Array): string => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")

export const toBase64 = (bytes: Uint8Array): string => btoa(latin1(bytes))

export const fromBase64 = (text: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(text), (one) => one.charCodeAt(0))

/** SVG is left out, because it can contain scripts. */
const images = [["image/png", /^\x89PNG\r\n\x1a\n/], ["image/jpeg", /^\xff\xd8\xff/], [
  "image/webp",
  /^RIFF.{4}WEBP/s
]] as const

const hexOf = (bytes: Uint8Array): string => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ")

/** JavaScript would round long integers, such as ids. Throws if a bigint cannot hold such a number either. */
const withBigints = (_name: string, value: unknown, context?: { readonly source?: string }): unknown => {
  if (typeof value !== "number" || Math.abs(value) < 1e15) return value
  if (context?.source === undefined) throw new Error("this browser does not tell the digits of a number")
  return /\d{16}/.test(context.source) ? BigInt(context.source) : value
}

const parseExactly = (text: string): unknown =>
  /[:,[]\s*-?\d{16}/.test(text) ? JSON.parse(text, withBigints) : JSON.parse(text)

/** Writes JSON with all digits of its bigints. */
export const jsonText = (value: unknown): string => {
  if (typeof value === "bigint") return String(value)
  if (typeof value !== "object" || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map(jsonText).join()}]`
  return `{${Object.entries(value).map(([name, inner]) => `${JSON.stringify(name)}:${jsonText(inner)}`).join()}}`
}

/** `isCut` says that the bytes are only the start of the payload. */
export const contentOf = (bytes: Uint8Array, isCut = false): Guessed => {
  if (bytes.length === 0) return { kind: "empty", text: "" }
  const [type] = images.find(([, start]) => start.test(latin1(bytes.subarray(0, 12)))) ?? []
  if (type !== undefined) return { kind: "image", type, text: `${hexOf(bytes.subarray(0, 32))} …` }
  const text = tryOr(
    () => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isCut }),
    undefined
  )
  if (text === undefined || /[\0-\x06]/.test(text)) return { kind: "binary", text: hexOf(bytes) }
  const value: unknown = isCut ? undefined : tryOr(() => parseExactly(text), undefined)
  if (Number.isFinite(value)) return { kind: "number", text }
  return typeof value === "object" && value !== null ? { kind: "json", text, value } : { kind: "text", text }
}

/** Shows the value that the broker has decoded in place of the bytes. */
export const decodedContent = (
  { error = "", format, json }: DecodedPayload,
  bytes: Uint8Array,
  isCut: boolean
): Content =>
  json === undefined
    ? { ...contentOf(bytes, isCut), notAs: { format, error } }
    : { ...contentOf(new TextEncoder().encode(json)), format }

const deepest = 6

/** The values in a payload by their paths. A payload that is not JSON has one value, with the path "". */
const fieldsOf = (content: Content): ReadonlyMap<string, unknown> => {
  const fields = new Map<string, unknown>()
  const add = (value: unknown, path: ReadonlyArray<string>): void => {
    if (typeof value !== "object" || value === null) fields.set(path.join("."), value)
    else if (path.length >= deepest) fields.set(path.join("."), tryOr(() => jsonText(value), undefined))
    else for (const [name, inner] of Object.entries(value)) add(inner, [...path, name])
  }
  add("value" in content ? content.value : content.kind === "number" ? Number(content.text) : content.text, [])
  return fields
}

export const differences = (before: Content, after: Content) => {
  const [former, present] = [fieldsOf(before), fieldsOf(after)]
  return [...new Set([...present.keys(), ...former.keys()])]
    .map((path) => ({ path, from: former.get(path), to: present.get(path) }))
    .filter(({ from, to }) => from !== to)
}

const jsonToken =
  /\s*(?:([{[])|([}\]])|(,)|("(?:[^"\\]|\\.)*")\s*:|("(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*|true|false|null)(?=\s*[,}\]]))/gy
const maxLeadingFields = 24

export interface LeadingFields {
  /** Each has its path with dots. A number keeps its digits, and a string has no quotes or escapes. */
  readonly fields: ReadonlyArray<{ readonly name: string; readonly text: string; readonly isString: boolean }>
  readonly hasMore: boolean
}

/**
 * The first values of a JSON object or array, for one line. JSON within a string becomes fields too. `isCut` says that
 * the text is only the start. Returns undefined for other text, and if it has no whole value.
 */
export const leadingFields = (
  json: string,
  isCut = false,
  outer: ReadonlyArray<string | number> = []
): LeadingFields | undefined => {
  if (!/^\s*[{[]/.test(json) || (!isCut && tryOr(() => JSON.parse(json), undefined) === undefined)) return undefined
  const decoded = (string: string): string => tryOr(() => String(JSON.parse(string)), string)
  const fields: Array<LeadingFields["fields"][number]> = []
  const path = [...outer]
  let hasMore = isCut
  let previous = ""
  for (const [, open, close, comma, key, value] of json.matchAll(jsonToken)) {
    const at = path.at(-1)
    if (open !== undefined) path.push(open === "[" ? 0 : "")
    else if (close !== undefined) {
      path.pop()
      if (previous !== "" && path.length > outer.length) {
        fields.push({ name: path.join("."), text: previous + close, isString: false })
      }
      // A line of a log may begin like JSON.
      if (isCut && path.length <= outer.length) return undefined
    } else if (key !== undefined) path[path.length - 1] = decoded(key)
    else if (comma !== undefined && typeof at === "number") path[path.length - 1] = at + 1
    else if (value !== undefined) {
      const isString = value.startsWith('"')
      const text = isString ? decoded(value) : value
      const inner = isString ? leadingFields(text, false, path) : undefined
      fields.push(...inner?.fields ?? [{ name: path.join("."), text, isString }])
      hasMore ||= inner?.hasMore === true
    }
    previous = open ?? ""
    if (fields.length > maxLeadingFields) return { fields: fields.slice(0, maxLeadingFields), hasMore: true }
  }
  return fields.length === 0 ? undefined : { fields, hasMore }
}
