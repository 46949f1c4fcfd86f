// The observers of a node: the parts that watch its clients, packets and messages, and decide nothing. The code that
// causes an event calls it here, as in `observers.delivered?.(…)`. Each event is one field, which is null while nobody
// observes it. Then the event costs one comparison, and its arguments are not even made.
// An observer is called in the turn of the event. It never throws and never waits.
import type { TenantKey } from "../config/tenantNames.ts"
import type { Message } from "../mqtt/Message.ts"
import type { Connect, ProtocolVersion } from "../mqtt/Packet.ts"
import type { DeliveryTracker } from "./DeliveryTracker.ts"
import type { TurnSource } from "./PublishTimes.ts"

/** A client whose packets are observed. */
export interface FollowedClient {
  /** "" until CONNECT was read. It has the tenant once authentication has named one. */
  readonly sessionId: string
  readonly remoteAddress: string
  readonly version: ProtocolVersion
  readonly mountpoint: string
  /** False until CONNACK has been written. Until then the client id may change. */
  readonly accepting: boolean
  /** If no trace follows this client, this is the serial number of the traces that were checked. 0: not checked yet. */
  unfollowed: number
  /** Returns the topic of an alias. `isSent` selects the broker's aliases instead of the client's. */
  topicOfAlias(alias: number, isSent: boolean): string | undefined
}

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

export interface ConnectTerms {
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  readonly expiryMillis: number
  readonly connect: Connect
  readonly mountpoint: string
}

/** The connection of a client. broker/connection/ConnectionServices.ts gives it its fields. */
export interface ObservedConnection {}

/** An entry in the history of a client. ClientEvents.ts gives it its fields. */
export interface ObservedEntry {}

interface Events extends DeliveryTracker {
  /** One whole packet, buffer[start..end). Read it at once. */
  packetReceived(client: FollowedClient, buffer: Buffer, start: number, end: number): void
  packetSent(client: FollowedClient, buffer: Buffer, start: number, end: number): void

  /** Unlike `connected` and `disconnected`, these two make no object. `because` and `reason` are those of the `Ending`. */
  connectionAccepted(connection: ObservedConnection): void
  connectionEnded(connection: ObservedConnection, because: string, reason: string | undefined): void
  connected(client: FollowedClientInfo, terms: ConnectTerms): void
  /** `reason` is one word, as in EMQX: normal, closed, keepalive_timeout, conflict, kick and so on. */
  disconnected(client: FollowedClientInfo, reason: string): void
  subscribed(sessionId: string, topicFilter: string, qos: number): void
  unsubscribed(sessionId: string, topicFilter: string): void
  /** The history of a client or an address gets this entry. `clientId` is a `clientKeyOf`. */
  clientEvent(clientId: string, address: string, info: ObservedEntry): void

  /** No later step of `publish` refuses this message. It can come from any publisher on this node. */
  messageAccepted(message: Message): void
  /** An access rule, a plugin or the check of its payload has refused the message. */
  messageDenied(message: Message): void
  /** The message of a client or a bridge was given to this number of sessions and other nodes. */
  published(message: Message, receivers: number, scheduler: TurnSource): void
  /** No client and no other node has got the message. */
  withoutReceiver(message: Message): void
  /** The message was written to the client. */
  delivered(sessionId: string, message: Message): void
  acknowledged(sessionId: string, message: Message): void
  /** The session of this client has dropped the message. */
  deliveryDropped(sessionId: string, message: Message, reason: string): void
}

/** An observer has a method for each event that it wants. The others do not call it. */
export type Observer = Partial<Events>

type Call<Name extends keyof Events> = Events[Name] | null

export class Observers implements Record<keyof Events, unknown> {
  readonly packetReceived: Call<"packetReceived"> = null
  readonly packetSent: Call<"packetSent"> = null
  readonly connectionAccepted: Call<"connectionAccepted"> = null
  readonly connectionEnded: Call<"connectionEnded"> = null
  readonly connected: Call<"connected"> = null
  readonly disconnected: Call<"disconnected"> = null
  readonly subscribed: Call<"subscribed"> = null
  readonly unsubscribed: Call<"unsubscribed"> = null
  readonly clientEvent: Call<"clientEvent"> = null
  readonly messageAccepted: Call<"messageAccepted"> = null
  readonly messageDenied: Call<"messageDenied"> = null
  readonly published: Call<"published"> = null
  readonly withoutReceiver: Call<"withoutReceiver"> = null
  readonly delivered: Call<"delivered"> = null
  readonly acknowledged: Call<"acknowledged"> = null
  readonly deliveryDropped: Call<"deliveryDropped"> = null
  readonly queued: Call<"queued"> = null
  readonly note: Call<"note"> = null
  readonly follows: Call<"follows"> = null
  readonly ended: Call<"ended"> = null
  readonly forwarded: Call<"forwarded"> = null
  readonly arrived: Call<"arrived"> = null
  private readonly byOwner = new Map<object, Observer>()

  /** Replaces the former observer of this owner. Null removes it. Features call `observe` instead. */
  set(owner: object, observer: Observer | null): void {
    if (observer === null) this.byOwner.delete(owner)
    else this.byOwner.set(owner, observer)
    const all = [...this.byOwner.values()]
    for (const name of Object.keys(this).filter((key): key is keyof Events => key !== "byOwner")) {
      const calls = all.flatMap((one) => (one[name] as Method | undefined)?.bind(one) ?? [])
      Object.assign(this, { [name]: calls.length === 0 ? null : calls.reduce(both) })
    }
  }
}

type Method = (...event: ReadonlyArray<unknown>) => unknown

/** Calls both in their order. Only `follows` has a result, which is true if it is true for one of them. */
const both = (first: Method, second: Method): Method => (...event) => {
  const result = first(...event)
  return second(...event) || result
}
