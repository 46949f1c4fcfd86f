// In a cluster, a stored message has its place: the node where it was published and its position there. Sessions
// recognise a message by its place. In a row the place follows the publisher's client id, so rows keep their layout.
// Invariant: U+0000 separates the parts, because neither a client id nor a node name can contain it.
import type { Message, Recorded } from "../mqtt/Message.ts"

export interface MessagePlace {
  readonly node: string
  readonly epoch: number
  readonly sequence: number
}

export interface PlacedRecord extends Recorded {
  place?: MessagePlace | undefined
}

/** Call this in the turn in which sessions have recorded the message. */
export const setPlace = (message: Message, place: MessagePlace | undefined): void => {
  const recorded: PlacedRecord | undefined = message.recorded
  if (recorded !== undefined) recorded.place = place
}

export const recordedPlace = (recorded: PlacedRecord | undefined): MessagePlace | undefined => recorded?.place

export const withPlace = (publisher: string, { epoch, node, sequence }: MessagePlace): string =>
  `${publisher}\0${node}\0${epoch}\0${sequence}`

export const withoutPlace = (publisher: string): string => {
  const end = publisher.indexOf("\0")
  return end < 0 ? publisher : publisher.slice(0, end)
}

export const placeIn = (publisher: string): MessagePlace | undefined => {
  const [, node, epoch, sequence] = publisher.split("\0")
  return node === undefined ? undefined : { node, epoch: Number(epoch), sequence: Number(sequence) }
}
