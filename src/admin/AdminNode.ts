// The interface between the management API and the node. app/admin/adminNode.ts implements it, and webHandler.ts calls
// it.
// Invariant: a request that only reads never waits for an actor, and no actor waits for such a request.
import type { Effect } from "effect"
import type { LoginLink } from "./dashboardApi.ts"
import type { Refused } from "../manage/faults.ts"
import type { InSlices } from "../manage/server/pageAnswer.ts"
import type { PublishProperties } from "../mqtt/Packet.ts"
import type { CallerFacts, CallerRole } from "../manage/Caller.ts"
import type { TcpHandlers } from "../platform/Tcp.ts"
import type { GivenMessage } from "./readMessages.ts"
import type { ManagedNode } from "../manage/server/ManagedNode.ts"

/** The reason why a message was not published. `message` is written for people. */
export interface MessageFault {
  readonly reasonCode: number
  readonly message: string
  /** The time after which a retry can succeed, if the broker knows it. */
  readonly retryAfterSeconds?: number
}

/** The result of one message. `message` is empty if the broker has accepted it. */
export interface PublishedResult extends MessageFault {
  /** The number of local sessions and other nodes that got the message. */
  readonly receivers: number
}

/** One entry of an event stream. */
export type StreamEntry =
  | {
    readonly _tag: "Message"
    readonly topic: string
    readonly payload: Uint8Array
    readonly qos: 0 | 1 | 2
    /** True for a retained message, which is older than the stream. */
    readonly retain: boolean
    /** The time at which the broker received the message, in ms since 1970. */
    readonly time: number
    readonly properties: PublishProperties | null
  }
  /** The reader was too slow, and this many messages are missing here. */
  | { readonly _tag: "Dropped"; readonly count: number }
  | { readonly _tag: "End"; readonly reason: string }

/** A subscription whose messages wait until the reader takes them. */
export interface OpenStream {
  /** Waits at most this long for the next entries. Returns an empty list after a time-out. */
  readonly read: (millis: number) => Promise<ReadonlyArray<StreamEntry>>
  readonly close: () => void
}

/** Publishes and subscribes with the rights of the caller, as an MQTT client would. */
export interface AdminMessages {
  /** The limit of messages in one request. */
  readonly maxList: number
  /**
   * Publishes the messages in their order. Completes when an MQTT client would have received all acknowledgements. If
   * one of them is not valid, none is published, and `index` says which one it is.
   */
  readonly publish: (
    messages: ReadonlyArray<GivenMessage>,
    caller: CallerFacts
  ) => Promise<
    { readonly results: ReadonlyArray<PublishedResult> } | { readonly fault: MessageFault; readonly index: number }
  >
  /** With `retained`, the retained messages come first. */
  readonly subscribe: (
    request: { readonly filters: ReadonlyArray<string>; readonly retained: boolean },
    caller: CallerFacts
  ) => Promise<OpenStream | { readonly fault: MessageFault }>
}

export interface AdminNode {
  readonly broker: ManagedNode
  /** True if this role may read the payloads of all topics. */
  readonly showsPayloads: (role: CallerRole) => boolean
  /** Returns handlers that make a WebSocket a client of this listener. Undefined if it is not open. */
  readonly webSocketTo: (listener: string) => TcpHandlers<unknown> | undefined
  /** Runs the long work of a request without holding the event loop. */
  readonly inSlices: InSlices
  /** The name of the node. */
  readonly name: string
  /** Makes a one-time link for a browser. Fails if no browser can reach this node. */
  readonly makeLoginLink: Effect.Effect<LoginLink, Refused>
  readonly messages: AdminMessages
}
