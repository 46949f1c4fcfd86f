// Message rules can be about events, such as a client that connects. The code that causes an event tells the follower,
// if there is one. Without such a rule this costs one comparison. Invariant: a follower never throws and never waits.
import type { Message } from "../mqtt/Message.ts"

/** The facts about a client that connects or disconnects. */
export interface FollowedClientFacts {
  readonly clientId: string
  readonly userName: string | undefined
  /** "address:port" */
  readonly peer: string
  /** The address of the client's listener, as the settings have it. */
  readonly listenerAddress: string
  readonly version: number
}

export interface EventFollower {
  connected(
    client: FollowedClientFacts,
    terms: { readonly cleanStart: boolean; readonly keepAliveSeconds: number; readonly expiryMillis: number }
  ): void
  /** `reason` is one word, as in EMQX: normal, closed, keepalive_timeout, conflict, kick and so on. */
  disconnected(client: FollowedClientFacts, reason: string): void
  subscribed(clientId: string, topicFilter: string, qos: number): void
  unsubscribed(clientId: string, topicFilter: string): void
  /** The message was written to the client. */
  delivered(clientId: string, message: Message): void
  acknowledged(clientId: string, message: Message): void
  /** The session of this client has dropped the message. */
  deliveryDropped(clientId: string, message: Message, reason: string): void
  /** No client and no other node has got the message. */
  withoutReceiver(message: Message): void
}
