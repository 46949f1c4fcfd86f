// Responds to the paths for publishing. `POST /api/v1/publish` skips the general code of the API, which costs more than
// the message itself. The code for the paths of EMQX and the original emqttd is loaded at their first request.
import { publishers } from "../../messages/api.ts"
import { publishRequest } from "../../messages/handlers.ts"
import type { SitePart, SiteServices } from "../SiteRequest.ts"

/** `http.legacy_publish` turns these off. */
const legacyPaths: ReadonlySet<string> = new Set([
  "/mqtt/publish",
  "/api/v2/mqtt/publish",
  "/api/v4/mqtt/publish",
  "/api/v4/mqtt/publish_batch"
])
const emqxPaths: ReadonlySet<string> = new Set(["/api/v5/publish", "/api/v5/publish/bulk"])

/** `api` refuses principals that may not publish. The messages of a tenant get its mount point on all paths. */
export const publishPart = ({ api, node, settings }: SiteServices): SitePart => (asked) => {
  const { principalOfAnyTenant: principal, request, url } = asked
  if (request.method !== "POST") return undefined
  if (url.pathname === "/api/v1/publish" && url.search === "") {
    return principal().then((found) =>
      found instanceof Response
        ? found
        : publishers.includes(found.role)
        ? publishRequest(node, request, found)
        : api(request, found)
    )
  }
  return emqxPaths.has(url.pathname) || (legacyPaths.has(url.pathname) && settings().http.legacyPublish)
    ? import("./formerPublish.ts").then(({ formerPublish }) =>
      formerPublish({ ...asked, principal }, node, settings().http.maxBody)
    )
    : undefined
}
