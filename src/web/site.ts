// Answers the requests to the HTTP listener. Each part of the site answers the paths that it knows. This file is loaded
// at the first request, so a broker without requests spends no memory on it.
// Invariant: only the description of the API, and metrics as `http.open_metrics` says, are answered without credentials.
// Health checks do not come here.
import type { AdminNode } from "../admin/AdminNode.ts"
import { allNodes } from "../admin/allNodes/allNodes.ts"
import type { CallerRole } from "../admin/Caller.ts"
import { type ApiHandler, webHandler } from "../admin/webHandler.ts"
import type { HttpHandler } from "../http/HttpServer.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { errorAnswer } from "./answers.ts"
import { docsPart } from "./docsPage.ts"
import { emqxPart } from "./emqx/emqxPart.ts"
import { identifyCaller, type IdentifyParts } from "./identifyCaller.ts"
import { loginLinksPart } from "./loginLinksPage.ts"
import { LoginTokens } from "./LoginTokens.ts"
import { metricsPart } from "./metrics/metricsPart.ts"
import { refusePage, withOrigin } from "./pageGuard.ts"
import { publishPart } from "./publish/publishPart.ts"
import type { SitePart, SiteRequest } from "./SiteRequest.ts"
import { whileAllowed } from "./whileAllowed.ts"

export interface SiteParts extends Omit<IdentifyParts, "tokens"> {
  readonly node: AdminNode
  readonly log: EventLog
}

export const site = (parts: SiteParts): HttpHandler => {
  const tokens = new LoginTokens(parts.keys)
  const identify = identifyCaller({ ...parts, tokens })
  const api = allNodes(webHandler(parts.node, "refuse"), parts.node)
  const answering: ReadonlyArray<SitePart> = [
    metricsPart(parts.node, () => parts.settings().http),
    docsPart(() => parts.settings().http),
    loginLinksPart({ ...parts, links: parts.loginLinks }),
    publishPart(parts.node, api, () => parts.settings().http),
    apiPart(api),
    // The last one, because it answers all paths below /api/v5.
    emqxPart({ ...parts, api, identify, tokens })
  ]
  return async (request, peer) => {
    const rules = parts.settings().http
    const refused = refusePage(request, rules)
    if (refused !== undefined) return refused
    const url = new URL(request.url)
    let role: CallerRole | undefined
    const caller = async () => {
      const found = await identify(request, peer)
      if (!(found instanceof Response)) role = found.role
      return found
    }
    const isStillAllowed = async () => {
      const found = await identify(request, peer)
      return found instanceof Response ? found.status !== 401 && found.status !== 403 : found.role === role
    }
    const asked: SiteRequest = { request, url, peer, caller }
    for (const part of answering) {
      const answer = part(asked)
      if (answer === undefined) continue
      const response = withOrigin(request, await answer, rules)
      return role === undefined ? response : whileAllowed(response, isStillAllowed)
    }
    return withOrigin(request, notFound(url.pathname), rules)
  }
}

const notFound = (path: string): Response =>
  errorAnswer(404, "NotFound", `There is nothing at ${path}. /docs describes the API, which is below /api/v1/.`)

/** The management API, the same that `emqttd ctl` uses. In a cluster the answers are those of all nodes. */
const apiPart = (api: ApiHandler): SitePart => ({ caller, request, url }) =>
  url.pathname.startsWith("/api/v1/")
    ? caller().then((found) => found instanceof Response ? found : api(request, found))
    : undefined
