// Remembers where the broker has retained discovery messages, so that it can remove them after a restart. The list is a
// retained message itself, so it is stored and replicated with them. No wildcard matches its topic.
import type { Retainer } from "../../broker/retain/Retainer.ts"
import type { Message } from "../../mqtt/Message.ts"

/** It has the form of a rule, so no client can have it (config/sessionIds.ts). */
export const publisher = "rule:$home-assistant"

export const announcedTopic = "$emqttd/home-assistant"

export interface Announced {
  readonly prefix: string
  readonly id: string
}

/** Any client may have written to these topics. The broker trusts and deletes only its own messages. */
export const isOwn = (message: Message | undefined): message is Message => message?.publisher === publisher

export const announcedIn = (retainer: Pick<Retainer, "get">): ReadonlyArray<Announced> => {
  const message = retainer.get(announcedTopic)
  return isOwn(message) ? JSON.parse(message.payload.toString()) : []
}
