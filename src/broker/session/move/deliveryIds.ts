// The ids under which a deduplication window records deliveries: the id of the message, the name of an exchange that
// has no id, and the arrival of a message that another node owes.
import { DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import { messageIdIn, withId, withoutId } from "../../../store/messageId.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import { isShared } from "../../router/Subscription.ts"
import type { TakenRange } from "./TakenDeliveries.ts"

export const keyOf = (id: MessageId): string => withId("", id)

/** The id under which a window records that an owed message has arrived. No node's name begins with a plus. */
export const arrivalOf = (id: MessageId, { node, session }: TakenRange): MessageId => ({
  ...id,
  node: `+${node}/${session}/${id.node}`
})

/**
 * Deliveries of shared subscriptions have no id, because the session may also get the message for another
 * subscription.
 */
export const idOfRow = ({ stored, topicFilter }: StoredDelivery): MessageId | undefined =>
  isShared(topicFilter) || hasName(stored) ? undefined : messageIdIn(stored.publisher)

/** The name of an exchange has the form of a message id. No node's name begins with a slash. */
const hasName = ({ publisher }: StoredDelivery["stored"]): boolean => publisher.includes("\0/")

/** A row has the same name after a restart. The store can use its numbers again then, so the name also has a time. */
export const newName = (node: string, { message, sequence, session, stored }: StoredDelivery): MessageId => ({
  node: `/${node}/${session}/${message}`,
  epoch: stored.receivedAt,
  sequence
})

export const mayHaveName = ({ qos, state, topicFilter }: StoredDelivery): boolean =>
  state === DeliveryState.AwaitingPubrec || (state === DeliveryState.Queued && qos === 2 && isShared(topicFilter))

export const nameOfExchange = (row: StoredDelivery): MessageId | undefined =>
  mayHaveName(row) && hasName(row.stored) ? messageIdIn(row.stored.publisher) : undefined

export const renamed = (row: StoredDelivery, name: MessageId | undefined): StoredDelivery => {
  const publisher = withoutId(row.stored.publisher)
  return { ...row, stored: { ...row.stored, publisher: name === undefined ? publisher : withId(publisher, name) } }
}
