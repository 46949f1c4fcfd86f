// A connection asks the registry for a session with this request, after its CONNECT has passed all checks.
import type { Connect } from "../mqtt/Packet.ts"
import type { ClientConnection } from "./ClientConnection.ts"

export interface OpenRequest {
  readonly _tag: "Open"
  readonly clientId: string
  readonly connection: ClientConnection
  readonly connect: Connect
  readonly expiryMillis: number
}
