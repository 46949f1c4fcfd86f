// The interfaces between a connection and its session, and the messages between them. The session declares both,
// because sessions may not import the code of connections. Apart from these messages, the session only appends bytes to
// the connection's outlet, and calls `detached`.
import type { Permissions } from "../../access/rules/Permissions.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import type { Owner } from "../../metrics/ledger/Owner.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { Connect, ProtocolVersion, Subscribe, Unsubscribe } from "../../mqtt/Packet.ts"
import type { Blame } from "../../mqtt/ReasonCode.ts"
import type { Subscription } from "../router/Subscription.ts"
import type { AwaitingPubrel } from "./AwaitingPubrel.ts"
import type { InflightWindow } from "./outgoing/InflightWindow.ts"
import type { OutgoingAliases } from "./outgoing/OutgoingAliases.ts"
import type { Outlet } from "./outgoing/Outlet.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { Translation } from "./Translation.ts"

export interface Subscribed {
  readonly _tag: "Subscribed"
  readonly packetIdentifier: number
  readonly reasonCodes: ReadonlyArray<number>
  /** The bytes for the client, if the connection has gone on without this ack. See `deferSuback`. */
  readonly deferred?: Uint8Array
}

export type ConnectionEvent =
  | { readonly _tag: "Attached"; readonly session: SessionHandle; readonly sessionPresent: boolean }
  | { readonly _tag: "Refused"; readonly reasonCode: number; readonly reason: string; readonly blame?: Blame }
  | Subscribed
  | { readonly _tag: "Unsubscribed"; readonly packetIdentifier: number; readonly reasonCodes: ReadonlyArray<number> }
  /** The session has applied the rights of a new token. */
  | { readonly _tag: "Renewed" }
  /**
   * The server ends the connection: another one took over the session, an administrator closed it, the session crashed,
   * or the broker stops. `detail` is a longer reason for the log. The client does not get it.
   */
  | {
    readonly _tag: "Close"
    readonly reasonCode: number
    readonly reason: string
    readonly detail?: string | undefined
  }

/** The bytes of all MQTT packets, and the number of PUBLISH packets. "in" is from the client to the broker. */
export interface ClientTraffic {
  readonly bytes_in: number
  readonly bytes_out: number
  readonly messages_in: number
  readonly messages_out: number
}

export interface ClientConnection {
  /** More portions of the same SUBSCRIBE or UNSUBSCRIBE follow. Only the ack of the last one waits for the store. */
  readonly asksMore?: boolean
  /**
   * This ack has to wait. If more subscriptions follow at once, the connection goes on with them, so that they share
   * the wait. Returns the event to post at its end.
   */
  deferSuback?(ack: Subscribed): Subscribed
  /** True while a SUBACK waits in the mailbox of the connection. */
  readonly hasPendingSuback?: boolean
  /** True if the connection has ended, or the client has closed it. */
  readonly hasClosed?: boolean
  /** True if the client is not the cause of the end: the node stops or leaves, or an operator has kicked it. */
  readonly isEndedByBroker?: boolean
  /** True while the broker does not read the client's packets. */
  readonly holdsPackets?: boolean
  /** True once its end has been reported. */
  readonly hasEnded?: boolean
  /** Null until the client publishes. The time is of the broker's clock. */
  readonly lastMessage?: { readonly lastMessageAt: number; readonly lastTopic: string } | null
  /** Since the socket was opened. A client within the broker has none. */
  readonly traffic?: ClientTraffic
  /** Returns the traffic since the last call, if there was any. So only one part of the broker may call it. */
  takeTraffic?(): ClientTraffic | undefined
  /** These services have the settings of the listener's zone. A session that this connection creates keeps them. */
  readonly services: SessionServices
  /** The id of the session that this connection asks for (config/sessionIds.ts). */
  readonly sessionId: string
  /** The client as the access rules know it. */
  readonly subject: Subject
  /** The client's permissions, for access rules whose responses take time. */
  readonly asking: { readonly permissions: Permissions }
  readonly version: ProtocolVersion
  /** The address of the client, for the log. */
  readonly remoteAddress: string
  /** The start of every topic of this client within the broker. The client does not see it. "" is none. */
  readonly mountpoint: string
  /** Undefined: messages to and from the client are not changed. */
  readonly translation: Translation | undefined
  readonly outlet: Outlet
  /** False until CONNACK has been written. */
  readonly accepting: boolean
  /** Set with CONNACK, for the management API. `connectedAt` is a time of the broker's clock, in ms. */
  readonly connectedAt: number
  readonly keepAliveSeconds: number
  readonly cleanStart: boolean
  /** How many unacknowledged QoS 1 and 2 messages the client takes at a time. */
  readonly receiveMaximum: number
  /** In bytes. The client gets no larger packet [MQTT5-3.1.2-24]. */
  readonly maximumPacketSize: number
  /** Undefined: the client takes no aliases. */
  readonly aliases: OutgoingAliases | undefined
  /** A client within the broker may take each message as it is. The session then writes no PUBLISH to the outlet. */
  takeMessage?(message: Message, packetIdentifier: number): void
  /** The session is no longer behind, so the connection may continue reading. */
  wake(): void
  /** Adds an event to the connection's mailbox. */
  post(event: ConnectionEvent): void
  /**
   * The session has let this connection go, and calls this in its own turn. So the end of the connection is reported
   * before its will, and before the client's next connection.
   */
  detached?(): void
}

/**
 * A SUBSCRIBE or UNSUBSCRIBE that an administrator sends for a client. The session treats it like a request from the
 * client's own connection, except that the client's access rules do not apply.
 */
export class AdministratorRequest {
  readonly asksMore = false
  /** Gets the response once it is on disk: "Subscribed", "Unsubscribed", or "Close" if the session refuses. */
  readonly post: (event: ConnectionEvent) => void

  constructor(post: (event: ConnectionEvent) => void) {
    this.post = post
  }
}

/** Sends SUBSCRIBE and UNSUBSCRIBE, and gets their responses. */
export type Requester = ClientConnection | AdministratorRequest

export type SessionCommand =
  | {
    readonly _tag: "Attach"
    readonly connection: ClientConnection
    readonly connect: Connect
    readonly expiryMillis: number
    readonly sessionPresent: boolean
    /** True if this Attach runs again after waiting for the access rules, and its first run disconnected a client. */
    readonly takenOver?: boolean
    /** Gives the session back to its former user, if the connection does not get it. */
    readonly undo?: (() => void) | undefined
    /** The store has to commit this batch before CONNACK. 0: CONNACK does not wait. */
    readonly batch: number
  }
  /** The connection has ended. `expiryMillis` is from DISCONNECT. Undefined keeps the value of CONNECT. */
  | {
    readonly _tag: "Detach"
    readonly connection: ClientConnection
    readonly publishWill: boolean
    readonly expiryMillis: number | undefined
  }
  /** The client has a new token, so its `subject` has other rights. The session responds with "Renewed". */
  | { readonly _tag: "Renew"; readonly connection: ClientConnection }
  | { readonly _tag: "Subscribe"; readonly connection: Requester; readonly packet: Subscribe }
  | { readonly _tag: "Unsubscribe"; readonly connection: Requester; readonly packet: Unsubscribe }
  /** The router has the subscriptions of this packet, so SUBACK and then the retained messages may go out. */
  | {
    readonly _tag: "Subscribed"
    readonly connection: Requester
    readonly packetIdentifier: number
    readonly reasonCodes: ReadonlyArray<number>
    readonly granted: ReadonlyArray<Subscription>
    readonly replays: ReadonlyArray<Subscription>
  }
  | {
    readonly _tag: "Unsubscribed"
    readonly connection: Requester
    readonly packetIdentifier: number
    readonly reasonCodes: ReadonlyArray<number>
  }
  /** Runs in the session's turn. If the session ends before that, `onEnded` is called instead. */
  | { readonly _tag: "Step"; readonly run: () => void; readonly onEnded?: () => void }
  /** The session ends now. Its client is disconnected with this reason. */
  | { readonly _tag: "End"; readonly reasonCode: number; readonly reason: string; readonly detail?: string }

/** A session as its connection sees it. */
export interface SessionHandle {
  readonly owner: Owner
  /** Only the attached connection reads and writes it. */
  readonly awaitingPubrel: AwaitingPubrel
  /**
   * Too many acknowledgements wait in the session, or its will is on the way to the backup node. The connection stops
   * reading until the session wakes it.
   */
  readonly isBehind: boolean
  readonly details: { readonly outgoing: { readonly inflight: InflightWindow } | null }
  /** True if the options of its subscriptions suggest that the client is a bridge of another broker. */
  readonly isForBridge: boolean
  /** The connection reads them only between two requests. */
  readonly subscriptions: { get(topicFilter: string): Subscription | undefined } | null
  /**
   * The client has sent PUBACK, PUBREC or PUBCOMP. `packed` is packet identifier | reason code << 16 | packet type <<
   * 24.
   */
  acknowledge(packed: number): void
  /** The connection has written CONNACK, so messages may follow. */
  accepted(): void
  command(command: SessionCommand): void
  wake(): void
}
