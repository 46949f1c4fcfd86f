// Reads the body of a request as JSON. All endpoints use it, so they have the same limits and the same messages.
// The body is read as it was sent or not at all. `request.text()` would replace bytes that are not UTF-8.
import { isUtf8 } from "node:buffer"
import { Decimal, type Json } from "../../base/platform/json/Json.ts"
import { deepestJson, JsonError, readJson } from "../../base/platform/json/readJson.ts"

const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

export class BodyError {
  /** It quotes nothing of the body, which may contain a password. */
  readonly message: string

  constructor(message: string) {
    this.message = message
  }
}

/** The limit for a body with messages. A payload may be an object with many levels. */
export const deepestMessages = 128

export const readJsonBody = async (request: Request, deepest = deepestJson): Promise<Json | BodyError> =>
  jsonOfBody(await request.bytes(), deepest)

export const jsonOfBody = (bytes: Uint8Array, deepest = deepestJson): Json | BodyError => {
  if (bytes.length === 0) return new BodyError("the body is empty. It must be JSON.")
  if (!isUtf8(bytes)) return new BodyError("the body is not in UTF-8, as JSON must be")
  const value = readJson(decoder.decode(bytes), deepest)
  if (!(value instanceof JsonError)) return value
  return new BodyError(
    value.isTooDeep
      ? `the body is nested too deep: more than ${deepest} levels`
      : `the body is not valid JSON: ${value.message}`
  )
}

export type Fields = Readonly<Record<string, unknown>>

/** True for an object of JSON, which is neither a list nor a long number. */
export const isObject = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Decimal) &&
  !(value instanceof BodyError)
