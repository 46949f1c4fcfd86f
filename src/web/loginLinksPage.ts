// Answers the pages for people: /login opens a one-time link, / shows the state of the node, and /logout ends the login.
import type { AdminNode } from "../admin/AdminNode.ts"
import type { CallerFacts } from "../admin/Caller.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import { errorAnswer } from "./answers.ts"
import { html, htmlPage } from "./htmlPage.ts"
import type { LoginLinks } from "./loginLinks.ts"
import { cookieHeader, cookieOf } from "./loginLinksCookie.ts"
import type { SitePart, SiteRequest } from "./SiteRequest.ts"

export interface PageParts {
  readonly links: LoginLinks
  readonly log: EventLog
  readonly node: AdminNode
}

/** The method that each page answers. */
const pages: ReadonlyMap<string, string> = new Map([["/", "GET"], ["/login", "GET"], ["/logout", "POST"]])

export const loginLinksPart = (parts: PageParts): SitePart => (asked) => {
  const { request: { method }, url: { pathname } } = asked
  const expected = pages.get(pathname)
  if (expected === undefined) return undefined
  if (method !== expected) {
    const message = `${pathname} does not answer ${method}, only ${expected}`
    return Promise.resolve(errorAnswer(405, "MethodNotAllowed", message, { allow: expected }))
  }
  if (pathname === "/login") return Promise.resolve(openLink(parts, asked))
  return asked.caller().then((caller) => {
    if (caller instanceof Response) return notLoggedIn(caller.status)
    return pathname === "/" ? statePage(parts.node, caller) : logOut(parts, asked)
  })
}

const openLink = ({ links, log }: PageParts, { peer, url }: SiteRequest): Response => {
  const secret = links.open(url.searchParams.get("token") ?? "")
  if (secret === undefined) {
    return htmlPage(
      "emqttd: the link does not work",
      html`
        <h1>This link does not work</h1>
        <p>It was used before, or it has expired. <code>emqttd ctl dashboard</code> prints another one.</p>
      `,
      { status: 403 }
    )
  }
  log.info("login by link", { peer: peer.address })
  // A redirect would not do: if the link was on a page of another site, the browser would not send the cookie.
  return htmlPage("emqttd", html`<p>You are logged in. <a href="./">Go on</a></p>`, {
    head: html`<meta http-equiv="refresh" content="0;url=./">`,
    headers: { "set-cookie": cookieHeader(links, secret, peer) }
  })
}

const logOut = ({ links }: PageParts, { peer, request }: SiteRequest): Response => {
  const secret = cookieOf(links, request)
  if (secret !== undefined) links.endSession(secret)
  return htmlPage("emqttd", html`<h1>You are logged out</h1>`, {
    headers: { "set-cookie": cookieHeader(links, undefined, peer) }
  })
}

const notLoggedIn = (status: number): Response =>
  htmlPage(
    "emqttd",
    html`<h1>emqttd</h1>
<p>You are not logged in. <code>emqttd ctl dashboard</code> prints a link that logs you in.</p>
<p><a href="docs">Documentation of the API</a></p>`,
    { status }
  )

const statePage = (node: AdminNode, { name, role }: CallerFacts): Response => {
  if (role !== "administrator" && role !== "viewer") {
    return htmlPage(
      "emqttd",
      html`
        <h1>emqttd</h1>
        <p>${name} may not see the state of the node.</p>
      `,
      { status: 403 }
    )
  }
  const { connections, health, node: nodeName, uptime_seconds: uptime, version } = node.status()
  return htmlPage(
    `${nodeName} · emqttd`,
    html`
      <h1>${nodeName}</h1>
      <table>
        <tr>
          <th>Health</th>
          <td>${health.ok ? "ok" : html`<span class="bad">${health.reasons.join("; ")}</span>`}</td>
        </tr>
        <tr>
          <th>Connected clients</th>
          <td>${connections}</td>
        </tr>
        <tr>
          <th>Version</th>
          <td>${version}</td>
        </tr>
        <tr>
          <th>Started</th>
          <td>${new Date(Date.now() - uptime * 1000).toISOString()}</td>
        </tr>
      </table>
      <p><a href="docs">Documentation of the API</a></p>
      <form method="post" action="logout">
        <p>You are logged in as ${role} (${name}). <button>Log out</button></p>
      </form>
    `
  )
}
