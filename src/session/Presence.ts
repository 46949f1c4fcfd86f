// Reports clients that connect and disconnect. `$SYS` implements it, and a connection calls it after CONNACK and when
// the connection has ended. Invariant: each client that was reported as connected is reported once as disconnected, and
// before its next connection is reported.
import type { ProtocolVersion } from "../mqtt/Packet.ts"

export interface PresentClient {
  readonly clientId: string
  /** "(a token)" if the client sends a token as its user name. */
  readonly userName: string | undefined
  /** "address:port" */
  readonly remoteAddress: string
  readonly version: ProtocolVersion
}

export interface PresentTerms {
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  readonly expiryMillis: number
}

export interface Presence {
  /** False: nobody subscribes to these messages, so the caller need not make them. */
  readonly isWanted: boolean
  connected(client: PresentClient, terms: PresentTerms): void
  /** `reason` is one word, as in EMQX: normal, closed, keepalive_timeout, conflict, kick and so on. */
  disconnected(client: PresentClient, reason: string): void
}
