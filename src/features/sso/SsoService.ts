// The state of single sign-on on one node, as layer.ts provides it.
import { Context } from "effect"
import type { PersonLogins } from "./PersonLogins.ts"
import type { SsoClient } from "./SsoClient.ts"
import type { SsoFailed } from "./SsoFailed.ts"

export interface Sso {
  readonly people: PersonLogins
  /** Returns the client for the settings in force. It has reported the failure that it returns. */
  readonly client: () => Promise<SsoClient | SsoFailed>
}

export class SsoService extends Context.Service<SsoService, Sso>()("emqttd/Sso") {}
