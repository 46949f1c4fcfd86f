// Reads the texts of one message as JSON, each only once. All message rules of the message share it. Pure.
import { isValidUtf8 } from "../../mqtt/scanUtf8.ts"
import { JsonError } from "../../platform/json/readJson.ts"
import { type Budget, jsonSteps } from "./Budget.ts"
import { readValue, type Value } from "./Value.ts"

/** V8 gives longer texts of equal length the same hash, so a Map would compare a new one with all others. */
const longestHashed = 16_000

/** Its position counts bytes. */
const errorOfBytes = (bytes: Uint8Array): JsonError => {
  let at = 0
  while (at < bytes.length) {
    const first = bytes[at] ?? 0
    const length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
    if (length > 1 && (at + length > bytes.length || !isValidUtf8(bytes, at, at + length))) break
    at += length
  }
  return new JsonError(at, "a byte is not UTF-8")
}

export class JsonMemo {
  private ofPayload: Value | JsonError | undefined
  private ofTexts: Map<string, Value | JsonError> | undefined
  private longTexts = 0

  payload(payload: string | Uint8Array): Value | JsonError {
    if (this.ofPayload === undefined) {
      this.ofPayload = typeof payload === "string" ? readValue(payload) : errorOfBytes(payload)
    }
    return this.ofPayload
  }

  /** For a text within the payload, or one that the rule has made. */
  text(text: string, budget: Budget): Value | JsonError {
    budget.spend((text.length >> 5) * (text.length > longestHashed ? 1 + this.longTexts : 1))
    const known = this.ofTexts?.get(text)
    if (known !== undefined) return known
    budget.spend(text.length * jsonSteps)
    if (text.length > longestHashed) this.longTexts++
    const value = readValue(text)
    this.ofTexts ??= new Map()
    this.ofTexts.set(text, value)
    return value
  }
}
