// A connection asks the registry for a session with this request, after its CONNECT has passed all checks.
import type { Connect } from "../mqtt/Packet.ts"
import type { ClientConnection } from "./ClientConnection.ts"

/** Says whether the connection and the session of a client id already belong to an owner. */
export interface OwnPart {
  readonly connections: boolean
  readonly sessions: boolean
}

export interface Found extends OwnPart {
  /** The peers that have not responded in time. */
  readonly silent: ReadonlyArray<string>
}

export interface OpenRequest {
  readonly _tag: "Open"
  readonly clientId: string
  readonly connection: ClientConnection
  readonly connect: Connect
  readonly expiryMillis: number
  /** The request comes again, and has passed the limits and quotas before. */
  readonly isAdmitted?: boolean
  /** The owner is at its quota, so the peers were asked about this client id. */
  readonly found?: Found
}
