// Reads the texts of one message as JSON, each only once. All message rules of the message share it. Pure.
import { isValidUtf8 } from "../../mqtt/scanUtf8.ts"
import { JsonFault } from "../../platform/json/readJson.ts"
import { type Budget, jsonSteps } from "./Budget.ts"
import { readValue, type Value } from "./Value.ts"

/** V8 gives longer texts of equal length the same hash, so a Map would compare a new one with all others. */
const longestHashed = 16_000

/** Its position counts bytes. */
const faultOfBytes = (bytes: Uint8Array): JsonFault => {
  let at = 0
  while (at < bytes.length) {
    const first = bytes[at] ?? 0
    const length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
    if (length > 1 && (at + length > bytes.length || !isValidUtf8(bytes, at, at + length))) break
    at += length
  }
  return new JsonFault(at, "a byte is not UTF-8")
}

export class JsonMemo {
  private ofPayload: Value | JsonFault | undefined
  private ofTexts: Map<string, Value | JsonFault> | undefined
  private longTexts = 0

  payload(payload: string | Uint8Array): Value | JsonFault {
    if (this.ofPayload === undefined) {
      this.ofPayload = typeof payload === "string" ? readValue(payload) : faultOfBytes(payload)
    }
    return this.ofPayload
  }

  /** For a text within the payload, or one that the rule has made. */
  text(text: string, budget: Budget): Value | JsonFault {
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
