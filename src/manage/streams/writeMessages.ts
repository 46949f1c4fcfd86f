// Writes the messages of a stream as text, in steps that hold up no client. Pages and exports use it.
import type { Work } from "../../base/otp/inSlices.ts"
import type { FormatSources } from "../../broker/publish/decodePayload.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { shownId } from "../../config/sessionIds.ts"
import { decodedField } from "../messages/decodedField.ts"
import { payloadFields, propertyFields } from "../messages/messageFields.ts"
import type { KeptMessage } from "./api.ts"
import { costOfReading } from "./valueReaders.ts"

/** The cost of writing a message beside its bytes, and the bytes that cost one step (otp/inSlices.ts). */
const costOfMessage = 8
const bytesPerStep = 100
const partLength = 64 * 1024

/** The topics of a tenant's messages lack its `mountpoint`. */
export interface StreamFormats {
  readonly formats: FormatSources
  readonly mountpoint: string
}

const keptMessage = (
  { payload, properties, publisher, qos, retain, time, topic }: StreamMessage,
  { formats, mountpoint }: StreamFormats
): KeptMessage => ({
  time,
  topic,
  ...payloadFields(payload),
  ...decodedField(formats, { topic: mountpoint + topic, payload, retain }, time),
  qos,
  retain,
  publisher: shownId(publisher),
  ...(properties !== null && { properties: propertyFields(properties) })
})

/** Returns the texts of all messages as UTF-8, in parts. */
export function* writeMessages(
  messages: ReadonlyArray<StreamMessage>,
  formats: StreamFormats,
  write: (message: KeptMessage, index: number) => string
): Work<Array<Uint8Array>> {
  const parts: Array<Uint8Array> = []
  let part = ""
  for (const [index, message] of messages.entries()) {
    const kept = keptMessage(message, formats)
    const text = write(kept, index)
    part += text
    if (part.length >= partLength || index === messages.length - 1) {
      parts.push(Buffer.from(part))
      part = ""
    }
    yield costOfMessage + text.length / bytesPerStep + (kept.decoded ? costOfReading(message.payload.length) : 0)
  }
  return parts
}
