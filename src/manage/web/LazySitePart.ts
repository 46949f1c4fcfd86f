// A part of the site that a feature declares. The first request for its path loads it.
import type { Family } from "../../metrics/Family.ts"
import type { IdentifyPrincipal } from "./identifyPrincipal.ts"
import type { LoginTokens } from "./LoginTokens.ts"
import type { SitePart, SiteRequest, SiteServices } from "./SiteRequest.ts"

export interface SiteHost extends SiteServices {
  readonly identify: IdentifyPrincipal
  readonly tokens: LoginTokens
  /** Returns the metrics of this node, with all its workers. */
  readonly readMetrics: () => Promise<ReadonlyArray<Family>>
}

export interface LazySitePart {
  /** The part gets the requests for this path and those below it, unless an earlier part responds. */
  readonly path: `/${string}`
  /** The part has to check the credentials itself, with `SiteRequest.principal`. */
  readonly load: () => Promise<(host: SiteHost) => SitePart>
}

export const loadedOnRequest = ({ load, path }: LazySitePart, host: SiteHost) => {
  let part: Promise<SitePart> | undefined
  return (asked: SiteRequest): Promise<Response | undefined> | undefined =>
    `${asked.url.pathname}/`.startsWith(`${path}/`)
      ? (part ??= load().then((make) => make(host))).then((respond) => respond(asked))
      : undefined
}
