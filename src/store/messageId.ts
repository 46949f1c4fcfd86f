// In a cluster, a stored message has an id: the node where it was published and its position there. Sessions recognise
// a message by its id.
import type { Message, Recorded } from "../mqtt/Message.ts"

export interface MessageId {
  readonly node: string
  readonly epoch: number
  readonly sequence: number
}

export interface RecordedWithId extends Recorded {
  id?: MessageId | undefined
}

/** Call this in the turn in which sessions have recorded the message. */
export const setMessageId = (message: Message, id: MessageId | undefined): void => {
  const recorded: RecordedWithId | undefined = message.recorded
  if (recorded !== undefined) recorded.id = id
}

export const recordedId = (recorded: RecordedWithId | undefined): MessageId | undefined => recorded?.id

/** A name identifies one delivery (deliveryIds.ts). With it, a later delivery would count as a duplicate. */
export const forgetName = (message: Message): void => {
  if (recordedId(message.recorded)?.node.startsWith("/") === true) setMessageId(message, undefined)
}
