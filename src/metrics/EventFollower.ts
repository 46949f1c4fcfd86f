// Message rules can be about events, such as a client that connects. The code that causes an event tells the follower,
// if there is one. Without such a rule this costs one comparison. A follower never throws and never waits.
import type { TenantKey } from "../config/tenantNames.ts"
import type { Message } from "../mqtt/Message.ts"
import type { Connect } from "../mqtt/Packet.ts"

export interface FollowedClientInfo {
  readonly clientId: string
  readonly tenant?: TenantKey | undefined
  readonly userName: string | undefined
  /** "address:port" */
  readonly remoteAddress: string
  /** The address of the client's listener, as the settings have it. */
  readonly listenerAddress: string
  readonly version: number
  /** The times of the event and of the start of its connection, in ms since 1970. */
  readonly at: number
  readonly connectedAt: number
}

export interface EventFollower {
  connected(
    client: FollowedClientInfo,
    terms: {
      readonly cleanStart: boolean
      readonly keepAliveSeconds: number
      readonly expiryMillis: number
      readonly connect: Connect
      readonly mountpoint: string
    }
  ): void
  /** `reason` is one word, as in EMQX: normal, closed, keepalive_timeout, conflict, kick and so on. */
  disconnected(client: FollowedClientInfo, reason: string): void
  subscribed(sessionId: string, topicFilter: string, qos: number): void
  unsubscribed(sessionId: string, topicFilter: string): void
  /** The message was written to the client. */
  delivered(sessionId: string, message: Message): void
  acknowledged(sessionId: string, message: Message): void
  /** The session of this client has dropped the message. */
  deliveryDropped(sessionId: string, message: Message, reason: string): void
  /** No client and no other node has got the message. */
  withoutReceiver(message: Message): void
}

/**
 * Lets several parts follow the events: the message rules, and the host program. The code that causes an event knows
 * only one follower, which is null while no part follows.
 */
export class EventFollowers {
  private readonly counters: { follower: EventFollower | null }
  private readonly byOwner = new Map<object, EventFollower>()

  constructor(counters: { follower: EventFollower | null }) {
    this.counters = counters
  }

  /** Replaces the former follower of this owner. Null removes it. */
  set(owner: object, follower: EventFollower | null): void {
    if (follower === null) this.byOwner.delete(owner)
    else this.byOwner.set(owner, follower)
    const all = [...this.byOwner.values()]
    this.counters.follower = all.length > 1 ? together(all) : all[0] ?? null
  }
}

const together = (all: ReadonlyArray<EventFollower>): EventFollower => ({
  connected: (...event) => all.forEach((one) => one.connected(...event)),
  disconnected: (...event) => all.forEach((one) => one.disconnected(...event)),
  subscribed: (...event) => all.forEach((one) => one.subscribed(...event)),
  unsubscribed: (...event) => all.forEach((one) => one.unsubscribed(...event)),
  delivered: (...event) => all.forEach((one) => one.delivered(...event)),
  acknowledged: (...event) => all.forEach((one) => one.acknowledged(...event)),
  deliveryDropped: (...event) => all.forEach((one) => one.deliveryDropped(...event)),
  withoutReceiver: (...event) => all.forEach((one) => one.withoutReceiver(...event))
})
