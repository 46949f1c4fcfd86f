// A request to the HTTP listener and the services of the broker, as the parts of the site get them.
import type { Logins } from "../../access/accounts/Logins.ts"
import type { ApiKeys } from "../../access/keys/ApiKeys.ts"
import type { LoginLinks } from "../../access/keys/LoginLinks.ts"
import type { HttpRemote } from "../../broker/http/HttpServer.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { ApiHandler, Principal } from "../Principal.ts"
import type { FeatureParts } from "../server/NodeParts.ts"

export interface SiteRequest {
  readonly request: Request
  readonly url: URL
  readonly remote: HttpRemote
  /** Checks the credentials. Returns the status 401 or 429 if they are missing or wrong, and 403 for those of a tenant. */
  readonly principal: () => Promise<Principal | Response>
  /** The same for a path that is open to tenants. It has to keep to `Principal.tenant`. */
  readonly principalOfAnyTenant: () => Promise<Principal | Response>
  /** Checks the credentials again while a stream is open. */
  readonly isStillAllowed: () => Promise<boolean>
}

/** A part of the site. It responds to the requests whose path it knows, and returns undefined for the others. */
export type SitePart = (request: SiteRequest) => Promise<Response> | undefined

export interface SiteServices {
  /** Responds to /api/v1 for all nodes of the cluster. */
  readonly api: ApiHandler
  readonly counters: Counters
  readonly keys: ApiKeys
  readonly log: EventLog
  readonly loginLinks: LoginLinks
  readonly logins: Logins
  readonly node: FeatureParts
  /** Returns the settings in force. */
  readonly settings: () => Settings
}
