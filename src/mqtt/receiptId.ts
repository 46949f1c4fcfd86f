// The id of a message's receipt travels as a user property. So the store and other nodes keep it.
import { Buffer } from "node:buffer"
import type { Message } from "./Message.ts"

export const receiptIdProperty = "emqttd-receipt-id"

export const receiptIdName = Buffer.from(receiptIdProperty)

/** A publisher asks for a receipt with this user property. Its value is the topic for the outcome messages. */
export const receiptRequestProperty = "emqttd-receipt"

export const receiptRequestName = Buffer.from(receiptRequestProperty)

/** For a message from the store or from another node. The property of a publisher's message is forged. */
export const readReceiptId = (message: Message): Message => {
  const id = message.userProperty(receiptIdName)
  if (id !== undefined) message.receiptId = id
  return message
}

/** Returns a copy with this receipt, or without one. The copy has no request for a receipt. */
export const withReceiptId = (message: Message, id: string | undefined): Message => {
  const { properties } = message
  const others =
    properties?.userProperties?.filter(([name]) => name !== receiptIdProperty && name !== receiptRequestProperty) ?? []
  const userProperties = id === undefined ? others : [...others, [receiptIdProperty, id] as const]
  const copy = message.withProperties({ ...properties, userProperties })
  copy.receiptId = id
  return copy
}
