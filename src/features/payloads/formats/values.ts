// What the decoders of all binary formats share: the limits of a payload, and the JSON for values that JSON lacks.
import { Buffer } from "node:buffer"
import type { Json } from "../../../base/platform/json/Json.ts"
import { deepestJson } from "../../../base/platform/json/readJson.ts"
import { writeJson } from "../../../base/platform/json/writeJson.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import { truncated } from "../../../base/std/text.ts"
import type { PayloadFormat } from "../../../broker/publish/decodePayload.ts"
import { maxValues } from "../../../mqtt/sparkplug/decodeSparkplug.ts"

const longestPath = 120

export const tooManyValues = `it has more than ${maxValues} values`

/** Names a field as the SQL of message rules does, as in "payload.rooms[1].temp". */
export const fieldName = (path: ReadonlyArray<string | number>): string =>
  truncated(
    `payload${path.map((step) => typeof step === "number" ? `[${step + 1}]` : `.${step}`).join("")}`,
    longestPath
  )

/** The state of the decoding of one payload. */
export class Walk {
  /** The keys and indexes that lead to the current value. An error leaves them as they are. */
  readonly path: Array<string | number> = []
  private values = 0

  /** Call it before each member of a list or a map, and `leave` after it. Throws at a limit. */
  enter(step: string | number): void {
    if (this.path.length >= deepestJson) this.refuse(`it is nested deeper than ${deepestJson} levels`)
    if (++this.values > maxValues) this.refuse(tooManyValues)
    this.path.push(step)
  }

  leave<A>(value: A): A {
    this.path.pop()
    return value
  }

  private refuse(reason: string): never {
    this.path.length = 0
    throw new RangeError(reason)
  }
}

/** `read` throws if the payload is invalid. */
export const binaryFormat = (label: string, read: (payload: Uint8Array, walk: Walk) => Json): PayloadFormat => ({
  label,
  decode: ({ payload }) => {
    const walk = new Walk()
    try {
      return { value: read(payload, walk) }
    } catch (error) {
      if (payload[0] === 0x7b && payload.at(-1) === 0x7d) return { error: "it looks like JSON" }
      const reason = errorMessage(error).replace(/^CBOR decode error: /, "")
      return { error: walk.path.length === 0 ? reason : `${fieldName(walk.path)}: ${reason}` }
    }
  }
})

/** Always base64, so that bytes which look like a text stay distinct from other bytes. */
export const bytesValue = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64")

/** A key that is no text becomes its JSON, as in "1". */
export const keyOf = (key: Json): string => typeof key === "string" ? key : writeJson(key)

export const setMember = (map: Record<string, Json>, key: string, value: Json): void => {
  if (key === "__proto__") Object.defineProperty(map, key, { value, enumerable: true, configurable: true })
  else map[key] = value
}

const [firstSecond, lastSecond] = [-62_167_219_200, 253_402_300_799]

/** RFC 3339 in UTC, with 0, 3, 6 or 9 digits after the second. */
export const timestampValue = (seconds: number, nanos: number): string => {
  if (seconds < firstSecond || seconds > lastSecond || nanos < 0 || nanos > 999_999_999) {
    throw new RangeError("the timestamp is not within the years 0 to 9999")
  }
  const fraction = String(nanos).padStart(9, "0").replace(/(?:000)+$/, "")
  return `${new Date(seconds * 1000).toISOString().slice(0, 19)}${fraction && `.${fraction}`}Z`
}
