// Keeps the owner of a retained or delayed message in its row, after the publisher's client id and U+0000. Earlier
// releases cut that off, as they do with the id of a queued message (messageId.ts).
// Invariant: a row has an owner or a message id, never both. No node name looks like an owner, because it has no space.
import { messageOwner, originWithOwner } from "../ledger/messageOwner.ts"
import { noOwner, parseOwner } from "../ledger/Owner.ts"
import type { Message } from "../mqtt/Message.ts"
import type { Origin } from "../mqtt/Origin.ts"

/** Neighbouring rows usually have the same publisher, so they share these. */
const written: { origin: Origin; text: string } = { origin: "", text: "" }
const read = { ...written }

export const publisherWithOwner = (message: Message): string => {
  if (message.origin === written.origin) return written.text
  const owner = messageOwner(message)
  written.origin = message.origin
  return written.text = owner === noOwner ? message.publisher : `${message.publisher}\0${owner}`
}

export const storedOrigin = (text: string): Origin => {
  const end = text.indexOf("\0")
  if (end < 0) return text
  if (text === read.text) return read.origin
  read.text = text
  return read.origin = originWithOwner(text.slice(0, end), parseOwner(text.slice(end + 1)))
}
