// A listener as its connections see it.
import type { LimitsSettings, ListenerSettings } from "../config/Settings.ts"
import type { Sessions } from "../session/Sessions.ts"

export interface ListenerHandle<Connection> {
  readonly sessions: Sessions
  readonly settings: ListenerSettings
  readonly limits: LimitsSettings
  /** The client has got its CONNACK. Its handshake is over. */
  admitted(connection: Connection): void
  /** The connection is over. Another client can have its slot, although its socket may still be open. */
  left(connection: Connection): void
  /** The socket is closed too. */
  closed(connection: Connection): void
}
