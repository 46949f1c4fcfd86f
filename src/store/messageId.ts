// In a cluster, a stored message has an id: the node where it was published and its position there. Sessions recognise
// a message by its id. In a row it follows the publisher's client id, so rows keep their layout. U+0000 separates the
// parts, because neither a client id nor a node name can contain it.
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

export const withId = (publisher: string, { epoch, node, sequence }: MessageId): string =>
  `${publisher}\0${node}\0${epoch}\0${sequence}`

export const withoutId = (publisher: string): string => {
  const end = publisher.indexOf("\0")
  return end < 0 ? publisher : publisher.slice(0, end)
}

export const messageIdIn = (publisher: string): MessageId | undefined => {
  const [, node, epoch, sequence] = publisher.split("\0")
  return node === undefined ? undefined : { node, epoch: Number(epoch), sequence: Number(sequence) }
}
