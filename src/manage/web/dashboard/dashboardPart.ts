// Responds to the paths of the dashboard: the page, its files, its login, its event stream and its test client. All
// data comes from the management API.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import { gunzipSync } from "node:zlib"
import type { Status } from "../../node/api.ts"
import { nodeStatus } from "../../node/nodeStatus.ts"
import { type Principal, type PrincipalRole, refusalOf, rolesOfMethod } from "../../Principal.ts"
import type { NodeParts } from "../../server/NodeParts.ts"
import { type Html, html } from "../htmlPage.ts"
import { acceptsGzip, errorResponse, frameAncestorsOf, isCached } from "../responses.ts"
import { type Handler, routes } from "../routes.ts"
import type { SitePart, SiteRequest, SiteServices } from "../SiteRequest.ts"
import { dashboardFiles, type PackedFiles } from "./dashboardFiles.ts"
import { liveResponses } from "./liveResponses.ts"
import {
  describeLogin,
  loginMethods,
  logInWithKey,
  logInWithPassword,
  logOut,
  openLink,
  refuseLocalLogin
} from "./login.ts"
import { testClient } from "./testClient.ts"
import { refuseFrame, withoutScript } from "./whyBlank.ts"

const readers = rolesOfMethod("GET")

/** These paths are open to tenants. They concern only the login, or pass the principal on. */
const only = (
  roles: ReadonlyArray<PrincipalRole>,
  respond: (asked: SiteRequest, principal: Principal) => Response | Promise<Response>
): Handler =>
async (asked) => {
  const principal = await asked.principalOfAnyTenant()
  if (principal instanceof Response) return principal
  const refusal = refusalOf(principal, roles)
  return refusal === undefined ? respond(asked, principal) : errorResponse(403, "Forbidden", refusal)
}

export const dashboardPart = (parts: SiteServices & { readonly node: NodeParts }): SitePart => {
  const page: Handler = async (asked) => {
    const refused = refuseFrame(parts, asked)
    if (refused !== undefined) return refused
    const principal = await asked.principal()
    const mayRead = !(principal instanceof Response) && readers.includes(principal.role)
    const { http } = parts.settings()
    return startPage(mayRead ? nodeStatus(parts.node) : undefined, withoutScript(asked, http), http.frameAncestors)
  }
  // Some proxies decode paths. A client with the id "../users/ann" could then turn a request to disconnect it into a
  // request to delete the user ann. So the page names the path of a change in the query, which proxies do not change.
  const change = only(readers, async ({ request, url }, principal) => {
    const { headers, method } = request
    const target = `http://localhost/api/v1/${url.searchParams.get("path") ?? ""}`
    const body = await request.arrayBuffer()
    return parts.api(new Request(target, { method, headers, body: body.byteLength === 0 ? null : body }), principal)
  })
  const withKey = only(readers, (asked, principal) => logInWithKey(parts, asked, principal))
  const paths = new Map<string, Readonly<Record<string, Handler>>>([
    ["/", { GET: page, HEAD: page }],
    ["/login", {
      GET: (asked) => openLink(parts, asked),
      POST: async (asked) => refuseLocalLogin(parts) ?? await logInWithPassword(parts, asked) ?? withKey(asked)
    }],
    ["/logout", { POST: only(readers, (asked) => logOut(parts, asked)) }],
    ["/dashboard/methods", { GET: () => loginMethods(parts) }],
    ["/dashboard/login", { GET: only(readers, (asked, principal) => describeLogin(parts, asked, principal)) }],
    ["/dashboard/live", { POST: only(readers, liveResponses(parts)) }],
    ["/dashboard/change", { POST: change, PUT: change, PATCH: change, DELETE: change }],
    ["/dashboard/mqtt", { GET: only(["administrator"], (asked, { tenant }) => testClient(parts.node, asked, tenant)) }]
  ])
  return routes((path) => paths.get(path) ?? ofFile(path))
}

const ofFile = (path: string): Readonly<Record<string, Handler>> | undefined => {
  const name = /^\/dashboard\/((?:page|uplot|chunk-\w+)\.js|page\.css|icon\.svg)$/.exec(path)?.[1]
  return name === undefined ? undefined : { GET: ({ request }) => fileResponse(name, request) }
}

const typeOf = (name: string): string =>
  name.endsWith(".svg") ? "image/svg+xml" : `text/${name.endsWith(".css") ? "css" : "javascript"}; charset=utf-8`

let files: Promise<PackedFiles> | undefined

/** Responds with the script, the style and the icon of the dashboard. They contain no data, so they need no login. */
const fileResponse = async (name: string, request: Request): Promise<Response> => {
  files ??= dashboardFiles().catch((error: unknown) => {
    files = undefined
    throw error
  })
  const packed = (await files)[name]
  if (packed === undefined) return errorResponse(404, "NotFound", `this release has no file ${name}`)
  const bytes = Buffer.from(packed, "base64")
  const headers = {
    "content-type": typeOf(name),
    "x-content-type-options": "nosniff",
    // The browser asks each time, so it has the new page after an upgrade.
    "cache-control": "no-cache",
    etag: `W/"${createHash("sha256").update(bytes).digest("base64url")}"`,
    vary: "accept-encoding"
  }
  if (isCached(request, headers.etag)) return new Response(null, { status: 304, headers })
  return acceptsGzip(request)
    ? new Response(bytes, { headers: { ...headers, "content-encoding": "gzip" } })
    : new Response(gunzipSync(bytes), { headers })
}

const policyFor = (frameAncestors: ReadonlyArray<string>): string =>
  [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "img-src 'self' data:",
    "form-action 'self'",
    "base-uri 'none'",
    frameAncestorsOf(frameAncestors),
    "require-trusted-types-for 'script'",
    "trusted-types 'none'"
  ].join("; ")

const stateOf = ({ connections, health, node, version }: Status): string =>
  `${node} is ${health.ok ? "healthy" : `not healthy: ${health.reasons.join("; ")}`}. ` +
  `Version: ${version}. Connections: ${connections}.`

/**
 * The HTML that loads the dashboard. Without JavaScript it shows the state of the node to those who have sent a key, or
 * whom a proxy names. The browser runs and loads only files of this origin, and no script can turn text into HTML.
 * A download needs the header Origin, which a stricter referrer policy of a proxy would hide.
 */
const startPage = (status: Status | undefined, fallback: Html, frameAncestors: ReadonlyArray<string>): Response => {
  const state = status === undefined ? `"emqttd ctl status" shows the state of the broker.` : stateOf(status)
  const page = html`
    <!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <meta name="referrer" content="same-origin">
        <title>emqttd</title>
        <link rel="icon" href="dashboard/icon.svg">
        <link rel="stylesheet" href="dashboard/page.css">
        <script type="module" src="dashboard/page.js"></script>
      </head>
      <body>
        <div id="page">${fallback}</div>
        <noscript>
          <main class="login card">
            <h1>emqttd</h1>
            <p>${state}</p>
            <p>The dashboard needs JavaScript. <a href="docs">The API</a> has the same data.</p>
          </main>
        </noscript>
      </body>
    </html>
  `
  return new Response(page.text, {
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": policyFor(frameAncestors),
      "cross-origin-opener-policy": "same-origin",
      "x-content-type-options": "nosniff",
      "referrer-policy": "same-origin",
      "cache-control": "no-store"
    }
  })
}
