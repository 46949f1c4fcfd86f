// A request to the HTTP listener, as the parts of the site get it.
import type { HttpRemote } from "../http/HttpServer.ts"
import type { Principal } from "../manage/Principal.ts"

export interface SiteRequest {
  readonly request: Request
  readonly url: URL
  readonly remote: HttpRemote
  /** Checks the credentials of the request. Returns the status 401 or 429 if they are missing or wrong. */
  readonly principal: () => Promise<Principal | Response>
  /** Checks the credentials again while a stream is open. */
  readonly isStillAllowed: () => Promise<boolean>
}

/** A part of the site. It responds to the requests whose path it knows, and returns undefined for the others. */
export type SitePart = (request: SiteRequest) => Promise<Response> | undefined
