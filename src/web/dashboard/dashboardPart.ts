// Responds to the paths of the dashboard: the page, its files, its login, its event stream and its test client. All
// data comes from the management API.
import { nodeStatus } from "../../manage/node/handlers.ts"
import { type Principal, type PrincipalRole, refusalOf, rolesOfMethod } from "../../manage/Principal.ts"
import { errorResponse } from "../responses.ts"
import type { SitePart, SiteRequest, SiteServices } from "../SiteRequest.ts"
import { fileResponse } from "./fileResponses.ts"
import { liveResponses } from "./liveResponses.ts"
import { describeLogin, logInWithKey, logOut, openLink } from "./login.ts"
import { startPage } from "./startPage.ts"
import { testClient } from "./testClient.ts"

type Handler = (asked: SiteRequest) => Response | Promise<Response>

const readers = rolesOfMethod("GET")

const only = (
  roles: ReadonlyArray<PrincipalRole>,
  respond: (asked: SiteRequest, principal: Principal) => Response | Promise<Response>
): Handler =>
async (asked) => {
  const principal = await asked.principal()
  if (principal instanceof Response) return principal
  const refusal = refusalOf(principal, roles)
  return refusal === undefined ? respond(asked, principal) : errorResponse(403, "Forbidden", refusal)
}

export const dashboardPart = (parts: SiteServices): SitePart => {
  const page: Handler = async (asked) => {
    const principal = await asked.principal()
    const mayRead = !(principal instanceof Response) && readers.includes(principal.role)
    return startPage(mayRead ? nodeStatus(parts.node) : undefined, parts.settings().http.frameAncestors)
  }
  // Some proxies decode paths. A client with the id "../users/ann" could then turn a request to disconnect it into a
  // request to delete the user ann. So the page names the path of a change in the query, which proxies do not change.
  const change = only(readers, async ({ request, url }, principal) => {
    const { headers, method } = request
    const target = `http://localhost/api/v1/${url.searchParams.get("path") ?? ""}`
    const body = await request.arrayBuffer()
    return parts.api(new Request(target, { method, headers, body: body.byteLength === 0 ? null : body }), principal)
  })
  const paths = new Map<string, Readonly<Record<string, Handler>>>([
    ["/", { GET: page, HEAD: page }],
    ["/login", {
      GET: (asked) => openLink(parts, asked),
      POST: only(readers, (asked, principal) => logInWithKey(parts, asked, principal))
    }],
    ["/logout", { POST: only(readers, (asked) => logOut(parts, asked)) }],
    ["/dashboard/page.js", { GET: ({ request }) => fileResponse("page.js", request) }],
    ["/dashboard/uplot.js", { GET: ({ request }) => fileResponse("uplot.js", request) }],
    ["/dashboard/page.css", { GET: ({ request }) => fileResponse("page.css", request) }],
    ["/dashboard/icon.svg", { GET: ({ request }) => fileResponse("icon.svg", request) }],
    ["/dashboard/login", { GET: only(readers, (asked, principal) => describeLogin(parts, asked, principal)) }],
    ["/dashboard/live", { POST: only(readers, liveResponses(parts)) }],
    ["/dashboard/change", { POST: change, PUT: change, PATCH: change, DELETE: change }],
    ["/dashboard/mqtt", { GET: only(["administrator"], (asked) => testClient(parts.node, asked)) }]
  ])
  return (asked) => {
    const { request: { method }, url: { pathname } } = asked
    const methods = paths.get(pathname)
    if (methods === undefined) return undefined
    const allow = Object.keys(methods).join(", ")
    return Promise.resolve(
      methods[method]?.(asked) ??
        errorResponse(405, "MethodNotAllowed", `${pathname} does not respond to ${method}, only ${allow}`, { allow })
    )
  }
}
