// The interface through which a live trace (trace/) sees the packets of clients. `Arena.follower` has the trace. It is
// null while nobody traces, so packets cost one comparison then.
import type { Buffer } from "node:buffer"
import type { ProtocolVersion } from "../mqtt/Packet.ts"

/** A connected client as a trace sees it. */
export interface FollowedClient {
  /** "" until CONNECT was read. */
  readonly clientId: string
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

/** Both functions get one whole packet, buffer[start..end), and read it at once. */
export interface PacketFollower {
  received(client: FollowedClient, buffer: Buffer, start: number, end: number): void
  sent(client: FollowedClient, buffer: Buffer, start: number, end: number): void
}
