// Writes the messages of a stream as text, in steps that hold up no client. Pages and exports use it.
import type { Work } from "../../base/otp/inSlices.ts"
import type { StreamMessage } from "../../broker/stream/reading/StreamMessage.ts"
import { shownId } from "../../config/sessionIds.ts"
import { payloadFields, propertyFields } from "../messages/messageFields.ts"
import type { KeptMessage } from "./api.ts"

/** The cost of writing a message beside its bytes, and the bytes that cost one step (otp/inSlices.ts). */
const costOfMessage = 8
const bytesPerStep = 100
const partLength = 64 * 1024

const keptMessage = ({ payload, properties, publisher, qos, retain, time, topic }: StreamMessage): KeptMessage => ({
  time,
  topic,
  ...payloadFields(payload),
  qos,
  retain,
  publisher: shownId(publisher),
  ...(properties !== null && { properties: propertyFields(properties) })
})

/** Returns the texts of all messages as UTF-8, in parts. */
export function* writeMessages(
  messages: ReadonlyArray<StreamMessage>,
  write: (message: KeptMessage, index: number) => string
): Work<Array<Uint8Array>> {
  const parts: Array<Uint8Array> = []
  let part = ""
  for (const [index, message] of messages.entries()) {
    const text = write(keptMessage(message), index)
    part += text
    if (part.length >= partLength || index === messages.length - 1) {
      parts.push(Buffer.from(part))
      part = ""
    }
    yield costOfMessage + text.length / bytesPerStep
  }
  return parts
}
