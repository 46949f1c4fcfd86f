// A session keeps the settings with which it was made. After a reload, this function applies the new limits to the
// session of a bridge or a message rule. Messages that are already queued stay.
import type { ConsumerParts } from "./SessionClient.ts"

export const limitQueue = ({ clientId, services, sessions }: ConsumerParts): void => {
  const queue = sessions.get(clientId)?.outgoing.queue
  if (queue === undefined) return
  const { capacity, maxBytes, whenFull } = services.settings.queue
  queue.capacity = capacity
  queue.maxBytes = maxBytes
  queue.whenFull = whenFull
}
