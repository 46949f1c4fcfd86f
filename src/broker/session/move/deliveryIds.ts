// The ids under which a deduplication window records deliveries: the id of the message, the name of an exchange that
// has no id, and the arrival of a message that another node owes.
import { DeliveryState, type StoredDelivery } from "../../../store/Engine.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import { isShared } from "../../router/Subscription.ts"
import type { TakenRange } from "./TakenDeliveries.ts"

export const keyOf = ({ epoch, node, sequence }: MessageId): string => `${epoch} ${sequence} ${node}`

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
  isShared(topicFilter) || hasName(stored) ? undefined : stored.id

/** The name of an exchange has the form of a message id. No node's name begins with a slash. */
const hasName = ({ id }: StoredDelivery["stored"]): boolean => id?.node.startsWith("/") === true

/** A row has the same name after a restart. The store can use its numbers again then, so the name also has a time. */
export const newName = (node: string, { message, sequence, session, stored }: StoredDelivery): MessageId => ({
  node: `/${node}/${session}/${message}`,
  epoch: stored.receivedAt,
  sequence
})

export const mayHaveName = ({ qos, state, topicFilter }: StoredDelivery): boolean =>
  state === DeliveryState.AwaitingPubrec || (state === DeliveryState.Queued && qos === 2 && isShared(topicFilter))

export const nameOfExchange = (row: StoredDelivery): MessageId | undefined =>
  mayHaveName(row) && hasName(row.stored) ? row.stored.id : undefined

export const renamed = (row: StoredDelivery, name: MessageId | undefined): StoredDelivery => ({
  ...row,
  stored: { ...row.stored, id: name }
})
