// Logs browsers in and out. A login needs a one-time link or an API key.
import type { Settings } from "../../config/Settings.ts"
import type { Principal, PrincipalRole } from "../../manage/Principal.ts"
import { showsPayloads } from "../../manage/server/ManagedNode.ts"
import { html, htmlPage } from "../htmlPage.ts"
import { cookieHeader, cookieOf, tokenOf } from "../loginLinksCookie.ts"
import { errorResponse } from "../responses.ts"
import type { SiteRequest, SiteServices } from "../SiteRequest.ts"

/** The information that the page needs before it asks the API. */
export interface Login {
  readonly name: string
  readonly role: PrincipalRole
  /** The page sends it with each request that changes something. */
  readonly token: string
  readonly payloads: boolean
  /** Says from where clients may connect without a password. */
  readonly anonymous: Settings["access"]["anonymous"] | null
  /** The path of each listener, for those with WebSocket. */
  readonly paths: Readonly<Record<string, string>>
}

export const openLink = ({ log, loginLinks }: SiteServices, asked: SiteRequest): Response => {
  const secret = loginLinks.open(asked.url.searchParams.get("token") ?? "")
  if (secret === undefined) {
    return htmlPage(
      "emqttd: the link does not work",
      html`
        <h1>This link does not work</h1>
        <p>It was used before, or it has expired. <code>emqttd ctl dashboard</code> prints another one.</p>
        <p><a href="./">Go to the dashboard</a></p>
      `,
      { status: 403 }
    )
  }
  log.info("login by link", { peer: asked.remote.address })
  // A redirect would not work: if the link was on a page of another site, the browser would not send the cookie.
  return htmlPage("emqttd", html`<p>You are logged in. <a href="./">Go on</a></p>`, {
    head: html`<meta http-equiv="refresh" content="0;url=./">`,
    headers: { "set-cookie": cookieHeader(loginLinks, secret, asked) }
  })
}

export const logInWithKey = ({ keys, log, loginLinks }: SiteServices, asked: SiteRequest, principal: Principal) => {
  // A cookie or a token must not be able to prolong itself.
  const hasSecret = /^basic /i.test(asked.request.headers.get("authorization") ?? "")
  const key = hasSecret ? keys.find(principal.keyName ?? "") : undefined
  if (key === undefined) return errorResponse(403, "Forbidden", "A login needs the name and the secret of an API key.")
  log.info("login with a key", { key: key.name, peer: asked.remote.address })
  const cookie = cookieHeader(loginLinks, loginLinks.openWithKey(key), asked)
  return new Response(null, { status: 204, headers: { "set-cookie": cookie } })
}

export const logOut = ({ loginLinks }: SiteServices, asked: SiteRequest): Response => {
  loginLinks.endSession(cookieOf(loginLinks, asked.request) ?? "")
  return new Response(null, { status: 204, headers: { "set-cookie": cookieHeader(loginLinks, undefined, asked) } })
}

export const describeLogin = (
  { loginLinks, node, settings }: SiteServices,
  { request }: SiteRequest,
  { name, role }: Principal
): Response => {
  const { access, authentication: { links }, listeners } = settings()
  const login: Login = {
    name,
    role,
    token: tokenOf(cookieOf(loginLinks, request) ?? ""),
    payloads: showsPayloads(node, role),
    anonymous: links.includes("anonymous") ? access.anonymous : null,
    paths: Object.fromEntries(listeners.map(({ name, path }) => [name, [path].flat()[0] ?? ""]))
  }
  return Response.json(login, { headers: { "cache-control": "no-store" } })
}
