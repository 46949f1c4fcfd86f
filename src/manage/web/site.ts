// Responds to the requests to the HTTP listener. Each part of the site responds to the paths that it knows. This file
// is loaded at the first request, so a broker without requests spends no memory on it.
// Only these need no credentials: the description of the API, the files and the login of the dashboard, the manual, and
// the metrics if `http.open_metrics` allows it. Health checks do not come here.
import type { HttpHandler } from "../../broker/http/HttpServer.ts"
import { hasParked } from "../../broker/http/parking.ts"
import { upgradeOf } from "../../broker/http/Upgrade.ts"
import { lockAdvice, lockReason } from "../../store/Losses.ts"
import { type ApiHandler, closedToTenants, type Principal } from "../Principal.ts"
import { allNodes } from "../server/allNodes.ts"
import { showsPayloads } from "../server/NodeParts.ts"
import type { NodeParts } from "../server/NodeParts.ts"
import { dashboardPart } from "./dashboard/dashboardPart.ts"
import { docsPart } from "./docsPage.ts"
import { type IdentifyParts, identifyPrincipal } from "./identifyPrincipal.ts"
import { loadedOnRequest, type SiteHost } from "./LazySitePart.ts"
import { tokenHeader, unwrapDownload } from "./loginCookie.ts"
import { manualPart } from "./manual/manualPart.ts"
import { metricsPart, nodeMetrics } from "./metrics/metricsPart.ts"
import { refusePage, withOrigin } from "./pageGuard.ts"
import { publishPart } from "./publish/publishPart.ts"
import { reportRefusedPage } from "./reportRefusedPage.ts"
import { errorResponse } from "./responses.ts"
import type { SitePart, SiteRequest, SiteServices } from "./SiteRequest.ts"
import { checkMillis, whileAllowed } from "./whileAllowed.ts"

export const site = (
  parts: Omit<IdentifyParts, "clientHooks"> & Omit<SiteServices, "api"> & { readonly node: NodeParts }
): HttpHandler => {
  const { clientHooks } = parts.node.services
  const identify = identifyPrincipal({ ...parts, clientHooks })
  const api = allNodes(parts.node.api.handler, parts.node)
  const host: SiteHost = { ...parts, api, identify, readMetrics: nodeMetrics(parts.node) }
  const siteParts = [
    metricsPart(host),
    docsPart(parts.node.api, () => parts.settings().http),
    dashboardPart({ ...host, node: parts.node }),
    manualPart(parts),
    publishPart(host),
    apiPart(api),
    ...parts.node.features.flatMap(({ management }) => management?.site ?? []).map((part) =>
      loadedOnRequest(part, host)
    )
  ]
  /** A stream ends when one of these changes. */
  const rightsOf = ({ mountpoint, name, role, subject, tenant }: Principal): string =>
    `${role} ${subject.superuser} ${showsPayloads(parts.node, role)} ${name} ${tenant} ${mountpoint}`
  return async (sent, remote) => {
    if (parts.node.losses.isLocked) {
      return errorResponse(503, "Locked", `Requests are refused, because ${lockReason}. ${lockAdvice}.`)
    }
    const { closedBecause } = parts.node.catchUp
    if (closedBecause !== undefined) {
      return errorResponse(503, "NotReady", `Requests are refused, because ${closedBecause}.`, { "retry-after": "1" })
    }
    const rules = parts.settings().http
    const refused = refusePage(sent, rules, (reason) => reportRefusedPage(parts, { remote, request: sent }, reason))
    if (refused !== undefined) return refused
    const request = sent.url.includes("/dashboard/download") ? await unwrapDownload(sent) : sent
    const url = new URL(request.url)
    const began = performance.now()
    let rights: string | undefined
    const principalOfAnyTenant = async () => {
      const found = await identify(request, remote)
      if (!(found instanceof Response)) rights = rightsOf(found)
      // The dashboard has its own form. With this header the browser would ask for a password too.
      else if (request.headers.has(tokenHeader)) found.headers.delete("www-authenticate")
      return found
    }
    const principal = async () => {
      const found = await principalOfAnyTenant()
      return found instanceof Response || found.tenant === undefined
        ? found
        : errorResponse(403, "Forbidden", closedToTenants)
    }
    const isStillAllowed = async () => {
      const found = await identify(request, remote, { ageMillis: performance.now() - began })
      return !(found instanceof Response) && rightsOf(found) === rights
    }
    const asked: SiteRequest = { request, url, remote, principal, principalOfAnyTenant, isStillAllowed }
    for (const part of siteParts) {
      const pending = part(asked)
      const ofPart = pending && await pending
      if (ofPart === undefined) continue
      if (upgradeOf(ofPart) !== undefined) return ofPart
      const hasWaited = hasParked(request) && !request.signal.aborted && performance.now() - began > checkMillis
      const isRevoked = hasWaited && !await isStillAllowed()
      const response = withOrigin(request, isRevoked ? errorResponse(403, "Forbidden", revoked) : ofPart, rules)
      return rights === undefined ? response : whileAllowed(response, isStillAllowed)
    }
    return withOrigin(request, notFound(url.pathname), rules)
  }
}

const revoked = "The credentials have lost their rights during the wait. The message may have been published."

/** The paths below /api/v2 to /api/v4 are those of EMQ and EMQX. */
const notFound = (path: string): Response => {
  const text = /^\/api\/v[234]\//.test(path) ? `This broker does not support ${path}.` : `There is nothing at ${path}.`
  return errorResponse(404, "NotFound", `${text} /docs describes the API, which is below /api/v1/.`)
}

/** The management API, which `emqttd ctl` uses too. In a cluster the responses are those of all nodes. */
const apiPart = (api: ApiHandler): SitePart => ({ principalOfAnyTenant, request, url }) =>
  url.pathname.startsWith("/api/v1/")
    ? principalOfAnyTenant().then((found) => found instanceof Response ? found : api(request, found))
    : undefined
